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
    /// The promotions that the operator has ordered, without those of a copy.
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
    /// Restarts a broker with other flags. It becomes the second broker, so the first one keeps the right flags.
    | Restart of index: int * Flags

let private command, private brokers = 2, [ 0; 1 ]
let production = [ Place.A; Place.B ]
let private places = Place.C :: production
let private newProcess flags phase = { Flags = flags; Phase = phase; Nonce = 0; Stale = [] }
let private put index changed (world: World) = { world with Processes = List.updateAt index changed world.Processes }

let private crashed index (one: Process) =
    newProcess one.Flags (if index = command then Exited else Starting)

/// A cluster in A, with brokers that are about to start with the empty store B as their standby.
let private unpaired (bounds: Bounds) =
    let flags = { First = Place.A; Second = Some Place.B }
    let log = append (guid 1 Place.A) (create Guid.Empty StoreRole.Open Place.A).Metadata

    {
        View = { Stores = [ Some(Store(Guid.Empty, log, log, None)); None; None ]; Unreachable = None }
        Processes = List.map (newProcess flags) [ Starting; Starting; Exited ]
        Running = None
        Left = bounds
        Ids = 1
        Past = { Original = None; IsOriginalLost = false; IsRewound = false; Promotions = []; Acknowledgements = [] }
    }

let private viewOf (world: World) (one: Process) =
    one.Stale |> List.fold (fun (view: View) (place, store) -> view.With(place, store)) world.View

let nextStep rules (world: World) (one: Process) = step rules (viewOf world one) one.Flags one.Phase

let private appendBy index place name (log: Log) (world: World) =
    let one = world.Processes[index]
    let nonce = if one.Nonce = 0 then world.Ids + 1 else one.Nonce
    let store = (world.View.At place).Value.With(name, append (guid nonce place) log)
    put index { one with Nonce = nonce } { world with View = world.View.With(place, Some store); Ids = max world.Ids nonce }

let private run rules index (world: World) =
    let one = world.Processes[index]
    let write, phase = defaultArg (nextStep rules world one) (Nothing, one.Phase)
    let endIn (view: View) place name = view.At place |> Option.map (fun store -> store.Id, (store.Log name).Last)

    let after, phase =
        match write with
        | Append(place, name, log) when endIn world.View place name = endIn (viewOf world one) place name ->
            appendBy index place name log world, phase
        | Append _ -> world, one.Phase
        | Record known ->
            let record (store: Store) = Store(store.Id, store.Metadata, store.Shard, Some known)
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
    let isDone = (phase.IsServing && one.Phase.IsStarting) || (nextStep rules after next).IsNone
    put index next { after with Running = if isDone then None else Some index }

let private write index name (own: Place) (world: World) =
    let log, past = (world.View.At own).Value.Log name, world.Past
    let fact = Acknowledged(world.Left.Writes, log.Last.AtMs + 1L)

    appendBy index own name { log with Facts = fact :: log.Facts; Followed = None } {
        world with
            Left.Writes = world.Left.Writes - 1
            Past.Acknowledgements = [ if own <> Place.C then fact ] @ past.Acknowledgements
    }

/// Replaces the content of a location. No broker that has the store open as its own survives that, nor a command.
let private replace (place: Place) (content: Store option) (world: World) =
    let isStandby = Option.forall (fun (store: Store) -> store.Role = StoreRole.Following)

    let isHarmless =
        isStandby content && isStandby (world.View.At place) && Option.exists (fun (other: Store) -> other.IsOpen) (world.View.At(opposite place))
        && not (world.Processes |> List.exists _.Phase.IsClosing)

    let restart index (one: Process) =
        match one.Phase with
        | Serving(own, _, _) | Closing(own, _) when own <> place -> { one with Nonce = 0 }
        | _ -> crashed index one

    {
        world with
            View = world.View.With(place, content)
            Processes = List.mapi restart world.Processes
            Past.IsRewound = world.Past.IsRewound || not isHarmless
            Past.IsOriginalLost = world.Past.IsOriginalLost || (content.IsNone && world.Past.Original = Some place)
    }

let private servedBy (world: World) index =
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
        let ordered = [ if place <> Place.C then Promoted number ]

        { acted () with Running = Some command; Ids = number; Past.Promotions = ordered @ world.Past.Promotions }
        |> put command (newProcess { First = place; Second = None } (Planning number))
    | RestoreCopy -> replace world.Past.Original.Value (world.View.At Place.C) (acted ())
    | Empty place -> replace place None (acted ())
    | Restart(index, flags) ->
        { acted () with Running = Some 1 } |> put 0 world.Processes[1 - index] |> put 1 (newProcess flags Starting)

/// Both brokers serve A, and B is current.
let initial rules (bounds: Bounds) =
    1 :: List.replicate 6 0 |> List.map Steps |> List.fold (apply rules) (unpaired bounds)

let private areAlike (world: World) = world.Processes[0].Flags = world.Processes[1].Flags

let private actions rules (world: World) = [
    let restarts flags = [ for index in (if areAlike world then brokers else [ 1 ]) -> Restart(index, flags) ]

    for index in brokers do
        match servedBy world index with
        | Some(own, _) when world.Processes[index].Flags.Beside own |> Option.exists (mayClose rules world.View own) ->
            SwitchOver index
        | _ -> ()

    for place in places do
        if world.Processes[command].Phase.IsExited && world.View.Read place |> Option.exists (_.IsOpen >> not) then
            Promote place

    for place in production do
        if (world.View.At place).IsSome then
            Empty place
            yield! restarts { First = place; Second = None }

    for original in Option.toList world.Past.Original do
        // A copy that was promoted is no snapshot of its original.
        if (world.View.At Place.C).Value.Metadata.Home = original then
            RestoreCopy

        yield! restarts { First = Place.C; Second = Some(opposite original) }
]

/// A start reads its stores in any order, and a round reads the standby first.
let private suspensions index (one: Process) = [
    IsSuspended(index, places)

    match one.Phase, one.Flags.Second with
    | Starting, Some second -> yield! [ IsSuspended(index, [ one.Flags.First ]); IsSuspended(index, [ second ]) ]
    | Serving(own, _, _), Some _ -> IsSuspended(index, [ (one.Flags.Beside own).Value ])
    | _ -> ()
]

let private ofProcess rules (world: World) index = [
    let one = world.Processes[index]

    if not one.Stale.IsEmpty || world.Running.IsSome || (nextStep rules world one).IsSome then
        Steps index

        if world.Left.Faults > 0 && one.Stale.IsEmpty then
            yield! suspensions index one

    if world.Left.Faults > 0 && one <> crashed index one then
        Crashes index
]

let private writes (world: World) = [
    for index in brokers do
        for own, notedAt in Option.toList (servedBy world index) do
            for name in logNames do
                if ((world.View.At own).Value.Log name).NotedAt = notedAt[int name] then
                    ClientWrites(index, name)
]

/// Returns all events that can happen next.
let events rules (world: World) = [
    for index in 0..command do
        if world.Running |> Option.forall (fun running -> running = index) then
            yield! ofProcess rules world index

    // A store without a record of its pair has no entries yet, so its copy would be just an empty store.
    if world.Left.Actions > 0 && world.Past.Original.IsNone then
        yield! production |> List.filter (world.View.At >> Option.exists _.Locations.IsSome) |> List.map TakeCopy

    if world.Left.Faults > 0 && world.View.Unreachable.IsNone then
        yield! List.map (Some >> Outage) production

    if world.Running.IsNone then
        if world.View.Unreachable.IsSome then
            Outage None

        if world.Left.Writes > 0 then
            yield! writes world

        if world.Left.Actions > 0 then
            yield! actions rules world
]

/// Drops everything that can no longer matter, and sorts brokers with equal flags, so that equivalent states are equal.
let normalize (world: World) =
    let usesCopy (one: Process) = one.Flags.First = Place.C && not one.Phase.IsExited
    let keepsCopy = world.Left.Actions > 0 || world.Past.IsOriginalLost || List.exists usesCopy world.Processes

    let forget (one: Process) =
        let stale = one.Stale |> List.filter (fun (place, _) -> keepsCopy || place <> Place.C)

        match one.Phase with
        | Exited -> newProcess world.Processes.Head.Flags Exited
        // Only a broker whose store is unreachable uses the state of its start.
        | Serving(own, _, notedAt) when world.Left.Faults = 0 && world.View.Reaches own ->
            { one with Phase = Serving(own, None, notedAt); Stale = stale }
        | _ -> { one with Stale = stale }

    let processes =
        match List.map forget world.Processes with
        | first :: second :: rest when world.Running.IsNone && areAlike world && hash first > hash second -> second :: first :: rest
        | all -> all

    if keepsCopy then
        { world with Processes = processes }
    else
        { world with View = world.View.With(Place.C, None); Past.Original = None; Processes = processes }
