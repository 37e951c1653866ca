/// Visits every state of the pair's model within bounds, breadth first, so that each counterexample is a shortest one.
module Tansu.PropertyTests.Domain.Standby.Explorer

open System.Collections.Generic
open Tansu.PropertyTests.Domain.Standby.Worlds
open Tansu.PropertyTests.Domain.Standby.Choices

/// Describes a counterexample, with the roles of the stores after each event.
let describe rules (bounds: Bounds) (violation: string, trace: Event list) =
    let line (event: Event) (world: World) =
        let roles =
            world.View.Stores
            |> List.map (Option.fold (fun _ one -> $"{one.Role}/{one.Shard.Role}") "-")

        $"""  {(string event).ReplaceLineEndings ""} -> {String.concat " " roles}"""

    let worlds =
        List.scan (fun world -> apply rules world >> normalize) (initial rules bounds) trace

    String.concat "\n" (violation :: List.map2 line trace worlds.Tail)

/// Returns each violation with the events that lead to it. `seen` receives the visited states.
let violations rules (bounds: Bounds) (seen: HashSet<World>) =
    seq {
        let waiting = Queue [ initial rules bounds, [] ]

        while waiting.Count > 0 do
            let world, trace = waiting.Dequeue()
            let enabled = events rules world

            if world.View.Unreachable.IsNone && not (enabled |> List.exists _.IsSteps) then
                for violation in Promises.atRest world -> violation, List.rev trace

            for event in enabled do
                let after = apply rules world event
                let next = normalize after
                let isNew = seen.Add next

                match
                    Promises.ofEvent rules world event after
                    @ (if isNew then Promises.ofState next else [])
                with
                | [] when isNew -> waiting.Enqueue(next, event :: trace)
                | found -> for violation in found -> violation, List.rev (event :: trace)
    }
