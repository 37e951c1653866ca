/// The events that a state of the pair's model allows, and the states that count as equal.
module Tansu.PropertyTests.Domain.Standby.Choices

open Tansu.PropertyTests.Domain.Standby.Stores
open Tansu.PropertyTests.Domain.Standby.Drivers
open Tansu.PropertyTests.Domain.Standby.Worlds

let private areAlike (world: World) =
    world.Processes[0].Flags = world.Processes[1].Flags

let private actions rules (world: World) = [
    let restarts flags = [
        for index in (if areAlike world then brokers else [ 1 ]) -> Restart(index, flags)
    ]

    for index in brokers do
        match servedBy world index with
        | Some(own, _) when
            world.Processes[index].Flags.Beside own
            |> Option.exists (mayClose rules world.View own)
            ->
            SwitchOver index
        | _ -> ()

    for place in places do
        if
            world.Processes[command].Phase.IsExited
            && world.View.Read place |> Option.exists (_.IsOpen >> not)
        then
            Promote place

    for place in production do
        if world.Past.Detached.IsNone && world.View.Read place |> Option.exists _.IsOpen then
            Detach place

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

    if
        not one.Stale.IsEmpty
        || world.Running.IsSome
        || (nextStep rules world one).IsSome
    then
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
        yield!
            production
            |> List.filter (world.View.At >> Option.exists _.Locations.IsSome)
            |> List.map TakeCopy

    if world.Left.Faults > 0 && world.View.Unreachable.IsNone then
        yield! List.map (Some >> Outage) (if world.Past.Original.IsSome then places else production)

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
    let usesCopy (one: Process) =
        one.Flags.First = Place.C && not one.Phase.IsExited

    let keepsCopy =
        world.Left.Actions > 0
        || world.Past.IsOriginalLost
        || List.exists usesCopy world.Processes

    let forget (one: Process) =
        let stale =
            one.Stale |> List.filter (fun (place, _) -> keepsCopy || place <> Place.C)

        match one.Phase with
        | Exited -> newProcess world.Processes.Head.Flags Exited
        // Only a broker whose store is unreachable uses the state of its start.
        | Serving(own, _, notedAt) when world.Left.Faults = 0 && world.View.Reaches own -> {
            one with
                Phase = Serving(own, None, notedAt)
                Stale = stale
          }
        | _ -> { one with Stale = stale }

    let processes =
        match List.map forget world.Processes with
        | first :: second :: rest when world.Running.IsNone && areAlike world && hash first > hash second ->
            second :: first :: rest
        | all -> all

    if keepsCopy then
        { world with Processes = processes }
    else
        { world with View = world.View.With(Place.C, None); Past.Original = None; Processes = processes }
