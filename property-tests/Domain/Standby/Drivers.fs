/// Brokers and `tansu promote` in the pair's model. A step reads the stores, asks the rules, and writes at most once.
module Tansu.PropertyTests.Domain.Standby.Drivers

open Tansu.Domain
open Tansu.PropertyTests.Domain.Standby.Stores

/// The functions of `PairMachine`. A control replaces one of them.
[<NoComparison; NoEquality>]
type Rules = {
    Choose: StoreSight -> StoreSight -> bool -> StoreStep
    Confine: StoreStep -> Whereabouts -> Whereabouts -> StoreStep
    Follow: StoreFacts -> StoreFacts -> Ancestry -> Whereabouts -> FollowStep
    FollowClosed: StoreFacts -> StoreFacts -> Ancestry -> FollowStep
    Switchover: StoreFacts -> StoreFacts -> SwitchProgress -> SwitchStep
    Promote: StoreFacts -> bool -> Whereabouts -> StoreSight -> PromotionStep
}

let realRules = {
    Choose = PairMachine.choose
    Confine = PairMachine.confine
    Follow = PairMachine.follow
    FollowClosed = PairMachine.followClosed
    Switchover = PairMachine.switchover
    Promote = PairMachine.promote
}

type Phase =
    | Exited
    | Starting
    /// A broker serves a store that it has opened in this state, and after these notes of its logs.
    | Serving of own: Place * atStart: Store option * notedAt: int64 list
    | Closing of own: Place * standby: Place
    | Finishing of closed: Place * standby: Place * next: Phase
    | Fencing of old: Place * promoted: Place * next: Phase
    | Planning of number: int
    | Stopping of number: int * PromotionStep * LogName
    | Opening of number: int * PromotionStep * LogName

/// `--storage-engine` and `--standby-store`, or the argument of a command.
type Flags = {
    First: Place
    Second: Place option
} with

    member flags.Beside(own: Place) =
        if own = flags.First then flags.Second else Some flags.First

type Write =
    | Nothing
    | CreateCluster of Place
    | CreateStandby of Place
    | Record of Locations
    /// Takes effect only if the log has not changed since it was read.
    | Append of Place * LogName * Log

/// A write, and the phase after it.
type Step = Write * Phase

let private noted (view: View) (place: Place) name role other =
    let log = (view.At place).Value.Log name

    {
        log with
            Role = role
            Other = other
            Home = place
            NotedAt = log.Last.AtEntry + 1L
            Followed = None
    }

let private note (view: View) place name role (other: Place) =
    Append(place, name, noted view place name role ((view.At other).Value.Id, other))

/// Copies the first log that is behind.
let private copy (view: View) (source: Place) (target: Place) =
    let from = (view.At source).Value

    let copyLog name =
        let log, own =
            from.Log name, noted view target name StoreRole.Following (from.Id, source)

        let lineage = Lineages.adopt log.Lineage own.Lineage

        Append(
            target,
            name,
            {
                own with
                    Followed = Some log.Last
                    Lineage = lineage
                    Failovers = log.Failovers
                    Facts = log.Facts
            }
        )

    logNames
    |> List.tryFind (fun name -> ((view.At target).Value.Log name).Followed <> Some (from.Log name).Last)
    |> Option.map copyLog

/// Records the pair in both stores, and then copies.
let private catchUp (view: View) (source: Place) (target: Place) =
    [ source, target; target, source ]
    |> List.map (fun (own, other) -> { Own = own; Partner = Some other; PartnerId = (view.At other).Value.Id })
    |> List.tryFind (fun wanted -> (view.At wanted.Own).Value.Locations <> Some wanted)
    |> Option.map Record
    |> Option.orElseWith (fun () -> copy view source target)

let private recognize (own: Store) (other: StoreFacts) =
    PairMachine.recognize (own.Locations |> Option.map _.PartnerId |> Option.toNullable) (factsOf own) other

let private fence (view: View) (old: Place) (promoted: Place) =
    match view.Read old, view.Read promoted with
    | Some own, Some other when own.IsOpen && PairMachine.isSuperseded (factsOf own) (factsOf other) ->
        Some(note view old LogName.Metadata StoreRole.Fenced promoted)
    | Some own, Some _ when own.Role = StoreRole.Fenced && own.Shard.Role = StoreRole.Open ->
        Some(note view old LogName.Shard StoreRole.Fenced promoted)
    | _ -> None

let private start (rules: Rules) (view: View) (flags: Flags) : Step option =
    let serve place =
        match view.Read place with
        | Some own when own.IsOpen && own.Shard.Role = StoreRole.Open ->
            Some(Nothing, Serving(place, Some own, [ own.Metadata.NotedAt; own.Shard.NotedAt ]))
        | None when flags.Second.IsSome -> Some(CreateCluster place, Exited)
        | _ -> None

    match flags.Second with
    | None -> serve flags.First
    | Some second ->
        let isPaired =
            view.Read second |> Option.exists (fun store -> store.Metadata.NotedAt > 0L)

        let one = sight view flags.First

        let other =
            match view.Read flags.First, sight view second with
            | Some own, StoreSight.Seen facts -> StoreSight.Seen(recognize own facts)
            | _, found -> found

        let confine step =
            match view.Read second with
            | Some _ when one.IsSeen -> rules.Confine step (locateAtStart view flags.First) (locateAtStart view second)
            | Some store when
                one.IsAway
                && store.Locations |> Option.exists (_.Partner >> Option.exists ((<>) flags.First))
                ->
                rules.Confine step Whereabouts.Unverified Whereabouts.Here
            | _ -> step

        match confine (rules.Choose one other isPaired) with
        | StoreStep.UseFirst -> serve flags.First
        | StoreStep.UseSecond -> serve second
        | StoreStep.FinishToFirst -> Some(Nothing, Finishing(second, flags.First, Starting))
        | StoreStep.FinishToSecond -> Some(Nothing, Finishing(flags.First, second, Starting))
        | _ -> None

let private follow (rules: Rules) (view: View) (own: Place) (other: Place) =
    let decide (source: Store) (target: Store) =
        let ofSource, ofTarget =
            recognize target (factsOf source), recognize source (factsOf target)

        rules.Follow ofSource ofTarget (ancestry source target) (locateSource view own other)

    Option.map2 decide (view.Read own) (view.Read other)

let private round (rules: Rules) (view: View) (own: Place) (other: Place) (phase: Phase) =
    match follow rules view own other with
    | None when view.Reaches other -> Some(CreateStandby other, phase)
    | Some FollowStep.Copy -> catchUp view own other |> Option.map (fun write -> write, phase)
    | Some FollowStep.Leave -> Some(Nothing, Fencing(own, other, Starting))
    | Some FollowStep.FenceTarget -> fence view other own |> Option.map (fun write -> write, phase)
    | _ -> None

let private finish (rules: Rules) (view: View) (closed: Place) (standby: Place) =
    match view.Read closed, view.Read standby with
    | Some source, Some target ->
        let rest, own, other = copy view closed standby, factsOf source, factsOf target

        let mayCopy =
            rules.FollowClosed own other (ancestry source target) = FollowStep.Copy

        let opened name =
            let log = noted view standby name StoreRole.Open (source.Id, closed)
            Some(Append(standby, name, { log with Followed = (target.Log name).Followed }))

        let progress = {
            IsSourceClosed = source.Shard.Role <> StoreRole.Open
            IsTargetCurrent = mayCopy && rest.IsNone
            AreTargetLogsOpen = target.Shard.Role = StoreRole.Open
        }

        match rules.Switchover own other progress with
        | SwitchStep.CloseLogs -> Some(note view closed LogName.Shard StoreRole.Closed standby)
        | SwitchStep.CopyRest when mayCopy -> rest
        | SwitchStep.OpenLogs -> opened LogName.Shard
        | SwitchStep.OpenCatalog -> opened LogName.Metadata
        | _ -> None
    | _ -> None

let private promote (rules: Rules) (view: View) (place: Place) (own: Store) (phase: Phase) : Step =
    let oldId, old = own.Metadata.Other

    match phase with
    | Planning number ->
        match rules.Promote (factsOf own) own.HasCut (locateStandby view place) (sight view old) with
        | PromotionStep.FinishSwitch -> Nothing, Finishing(old, place, Exited)
        | PromotionStep.FenceAndOpen
        | PromotionStep.Open
        | PromotionStep.OpenCopy as step -> Nothing, Stopping(number, step, LogName.Metadata)
        | _ -> Nothing, Exited
    | Stopping(number, step, name) when not own.IsOpen && own.HasCut ->
        let other = (if step = PromotionStep.OpenCopy then own.Id else oldId), old
        let opening = Opening(number, step, LogName.Shard)

        Append(place, name, noted view place name StoreRole.Promoting other),
        (if name = LogName.Metadata then
             Stopping(number, step, LogName.Shard)
         elif step = PromotionStep.FenceAndOpen then
             Fencing(old, place, opening)
         else
             opening)
    | Opening(number, step, name) when own.Role = StoreRole.Promoting ->
        let log = noted view place name StoreRole.Open own.Metadata.Other

        let failovers =
            log.Failovers
            @ [ { FailoverEpoch = number; ReplacesSource = step <> PromotionStep.OpenCopy } ]

        if name = LogName.Shard then
            Append(place, name, log), Opening(number, step, LogName.Metadata)
        else
            Append(place, name, { log with Failovers = failovers; Facts = Promoted number :: log.Facts }), Exited
    | _ -> Nothing, Exited

/// Whether a broker's last round lets it begin a switchover.
let mayClose (rules: Rules) (view: View) (own: Place) (other: Place) =
    follow rules view own other = Some FollowStep.Copy
    && (catchUp view own other).IsNone

/// Returns the next step of a process; none while it waits for a store to change.
let step (rules: Rules) (view: View) (flags: Flags) (phase: Phase) : Step option =
    let repeatBefore next write =
        write |> Option.fold (fun _ write -> write, phase) (Nothing, next) |> Some

    match phase with
    | Exited -> None
    | Starting ->
        match start rules view flags with
        | Some(_, Finishing(closed, standby, _)) when (finish rules view closed standby).IsNone -> None
        | next -> next
    | Serving(own, atStart, notedAt) ->
        match view.Read own, flags.Beside own with
        | Some store, _ when store.Metadata.NotedAt <> notedAt.Head -> Some(Nothing, Starting)
        | Some _, Some other -> round rules view own other phase
        | None, Some other when
            view.Read other
            |> Option.exists (
                factsOf
                >> recognize atStart.Value
                >> PairMachine.hasTakenOver (factsOf atStart.Value)
            )
            ->
            Some(Nothing, Starting)
        | _ -> None
    | Closing(own, other) when mayClose rules view own other ->
        Some(note view own LogName.Metadata StoreRole.Closed other, Finishing(own, other, Starting))
    | Closing _ -> Some(Nothing, Starting)
    | Finishing(closed, standby, next) -> finish rules view closed standby |> repeatBefore next
    | Fencing(old, promoted, next) -> fence view old promoted |> repeatBefore next
    | Planning _
    | Stopping _
    | Opening _ ->
        match view.Read flags.First with
        | Some own -> Some(promote rules view flags.First own phase)
        | None -> Some(Nothing, Exited)
