/// The states of the pair's model, and the events that lead from one to the next.
module Tansu.PropertyTests.Domain.Standby.Worlds

open System
open Tansu.Domain
open Tansu.PropertyTests.Domain.Standby.Stores
open Tansu.PropertyTests.Domain.Standby.Drivers

/// The events that may still happen. The steps of processes are unlimited.
type Bounds = {
    /// Actions of the operator, apart from taking the copy.
    Actions: int
    /// Crashes, suspensions and outages.
    Faults: int
    /// Writes of clients.
    Writes: int
}

type Process = {
    Flags: Flags
    Phase: Phase
    /// The id of the process as a writer; 0 until it writes.
    Nonce: int
    /// The stores that a suspended process has read for its next step.
    Stale: (Place * Store option) list
}

/// The truth about the past, for the invariants.
type GroundTruth = {
    /// The location from which the copy was taken.
    Original: Place option
    /// Whether the original was emptied, so that the copy may take its place.
    IsOriginalLost: bool
    /// Whether the operator has emptied or restored anything but the standby of an open store.
    IsRewound: bool
    /// The store that was detached from production.
    Detached: Place option
    /// The promotions that the operator has ordered, without those of a copy or a detached store.
    Promotions: Fact list
    /// The writes that production has acknowledged.
    Acknowledgements: Fact list
}

type World = {
    View: View
    /// Two brokers, and then the operator's command.
    Processes: Process list
    /// The process that is in the middle of its work. Only a fault interrupts it.
    Running: int option
    Left: Bounds
    /// The number of nonces, store ids and promotions so far.
    Ids: int
    Past: GroundTruth
}

type Event =
    | Steps of index: int
    | Crashes of index: int
    | IsSuspended of index: int * afterReading: Place list
    | ClientWrites of index: int * LogName
    | Outage of Place option
    | TakeCopy of Place
    | SwitchOver of index: int
    | Promote of Place
    | RestoreCopy
    | Empty of Place
    /// Restarts both brokers with only this store, and removes the partner from its record.
    | Detach of Place
    /// Restarts a broker with other flags. It becomes the second broker, so the first one keeps the right flags.
    | Restart of index: int * Flags

let command, brokers = 2, [ 0; 1 ]
let production = [ Place.A; Place.B ]
let places = Place.C :: production
let newProcess flags phase = { Flags = flags; Phase = phase; Nonce = 0; Stale = [] }
let private put index changed (world: World) = { world with Processes = List.updateAt index changed world.Processes }

let crashed index (one: Process) =
    newProcess one.Flags (if index = command then Exited else Starting)

/// A cluster in A, with brokers that are about to start with the empty store B as their standby.
let private unpaired (bounds: Bounds) =
    let flags = { First = Place.A; Second = Some Place.B }

    let log =
        append (guid 1 Place.A) (create Guid.Empty StoreRole.Open Place.A).Metadata

    {
        View = { Stores = [ Some(Store(Guid.Empty, log, log, None)); None; None ]; Unreachable = None }
        Processes = List.map (newProcess flags) [ Starting; Starting; Exited ]
        Running = None
        Left = bounds
        Ids = 1
        Past = {
            Original = None
            IsOriginalLost = false
            IsRewound = false
            Detached = None
            Promotions = []
            Acknowledgements = []
        }
    }

let private viewOf (world: World) (one: Process) =
    one.Stale
    |> List.fold (fun (view: View) (place, store) -> view.With(place, store)) world.View

let nextStep rules (world: World) (one: Process) =
    step rules (viewOf world one) one.Flags one.Phase

let private appendBy index place name (log: Log) (world: World) =
    let one = world.Processes[index]
    let nonce = if one.Nonce = 0 then world.Ids + 1 else one.Nonce
    let store = (world.View.At place).Value.With(name, append (guid nonce place) log)

    put index { one with Nonce = nonce } {
        world with
            View = world.View.With(place, Some store)
            Ids = max world.Ids nonce
    }

let private run rules index (world: World) =
    let one = world.Processes[index]
    let write, phase = defaultArg (nextStep rules world one) (Nothing, one.Phase)

    let endIn (view: View) place name =
        view.At place |> Option.map (fun store -> store.Id, (store.Log name).Last)

    let after, phase =
        match write with
        | Append(place, name, log) when endIn world.View place name = endIn (viewOf world one) place name ->
            appendBy index place name log world, phase
        | Append _ -> world, one.Phase
        | Record known ->
            let record (store: Store) =
                Store(store.Id, store.Metadata, store.Shard, Some known)

            { world with View = world.View.With(known.Own, Option.map record (world.View.At known.Own)) }, phase
        | CreateStandby place when (world.View.At place).IsNone ->
            let store = create (guid (world.Ids + 1) place) StoreRole.Following place
            { world with View = world.View.With(place, Some store); Ids = world.Ids + 1 }, phase
        | _ -> world, phase

    let next =
        if phase.IsStarting || phase.IsExited then
            newProcess one.Flags phase
        else
            { after.Processes[index] with Phase = phase; Stale = [] }

    // Clients may write before a broker's first round.
    let isDone =
        (phase.IsServing && one.Phase.IsStarting) || (nextStep rules after next).IsNone

    put index next { after with Running = if isDone then None else Some index }

let private write index name (own: Place) (world: World) =
    let log, past = (world.View.At own).Value.Log name, world.Past
    let fact = Acknowledged(world.Left.Writes, log.Last.AtMs + 1L)

    appendBy index own name { log with Facts = fact :: log.Facts; Followed = None } {
        world with
            Left.Writes = world.Left.Writes - 1
            Past.Acknowledgements =
                [
                    if own <> Place.C then
                        fact
                ]
                @ past.Acknowledgements
    }

/// Replaces the content of a location. No broker that has the store open as its own survives that, nor a command.
let private replace (place: Place) (content: Store option) (world: World) =
    let isStandby =
        Option.forall (fun (store: Store) -> store.Role = StoreRole.Following)

    let isHarmless =
        isStandby content
        && isStandby (world.View.At place)
        && Option.exists (fun (other: Store) -> other.IsOpen) (world.View.At(opposite place))
        && not (world.Processes |> List.exists _.Phase.IsClosing)

    let restart index (one: Process) =
        match one.Phase with
        | Serving(own, _, _)
        | Closing(own, _) when own <> place -> { one with Nonce = 0 }
        | _ -> crashed index one

    {
        world with
            View = world.View.With(place, content)
            Processes = List.mapi restart world.Processes
            Past.IsRewound = world.Past.IsRewound || not isHarmless
            // A snapshot brings the old record of the pair back.
            Past.Detached = world.Past.Detached |> Option.filter (fun one -> one = place || content.IsNone)
            Past.IsOriginalLost =
                world.Past.IsOriginalLost
                || (content.IsNone && world.Past.Original = Some place)
    }

let private detach (place: Place) (world: World) =
    let own, broker =
        (world.View.At place).Value, newProcess { First = place; Second = None } Starting

    let record = { Own = place; Partner = None; PartnerId = Guid.AllBitsSet }

    {
        world with
            View = world.View.With(place, Some(Store(own.Id, own.Metadata, own.Shard, Some record)))
            Processes = [ broker; broker; world.Processes[command] ]
            Past.Detached = Some(opposite place)
    }

let servedBy (world: World) index =
    match world.Processes[index] with
    | { Phase = Serving(own, _, notedAt); Stale = [] } when world.View.Reaches own -> Some(own, notedAt)
    | _ -> None

let apply rules (world: World) (event: Event) =
    let acted () = { world with Left.Actions = world.Left.Actions - 1 }
    let struck () = { world with Left.Faults = world.Left.Faults - 1; Running = None }

    match event with
    | Steps index -> run rules index world
    | Crashes index -> put index (crashed index world.Processes[index]) (struck ())
    | IsSuspended(index, read) ->
        put index { world.Processes[index] with Stale = [ for one in read -> one, world.View.At one ] } (struck ())
    | ClientWrites(index, name) -> write index name (fst (servedBy world index).Value) world
    | Outage place -> { (if place.IsSome then struck () else world) with World.View.Unreachable = place }
    | TakeCopy place -> { world with View = world.View.With(Place.C, world.View.At place); Past.Original = Some place }
    | SwitchOver index ->
        let one, own = world.Processes[index], fst (servedBy world index).Value
        put index { one with Phase = Closing(own, (one.Flags.Beside own).Value) } { acted () with Running = Some index }
    | Promote place ->
        let number = world.Ids + 1

        let ordered = [
            if place <> Place.C && world.Past.Detached <> Some place then
                Promoted number
        ]

        {
            acted () with
                Running = Some command
                Ids = number
                Past.Promotions = ordered @ world.Past.Promotions
        }
        |> put command (newProcess { First = place; Second = None } (Planning number))
    | RestoreCopy -> replace world.Past.Original.Value (world.View.At Place.C) (acted ())
    | Detach place -> detach place (acted ())
    | Empty place -> replace place None (acted ())
    | Restart(index, flags) ->
        { acted () with Running = Some 1 }
        |> put 0 world.Processes[1 - index]
        |> put 1 (newProcess flags Starting)

/// Both brokers serve A, and B is current.
let initial rules (bounds: Bounds) =
    1 :: List.replicate 6 0
    |> List.map Steps
    |> List.fold (apply rules) (unpaired bounds)
