module Tansu.Tests.Mutants.Main

open Tansu.PropertyTests
open Tansu.Tests

let private quickJobs () =
    [
        Domain.Main.tests
        Engine.Main.tests
        Handlers.Main.tests
        Simulation.Main.tests
    ]
    |> List.collect (fun tests -> Job.ofTests (tests ()))
    |> List.filter (fun job -> job.Tier = Tier.Quick)

let private commands () =
    Simulation.Main.commands ()
    |> Map.add "mutants" (fun arguments -> Campaign.run (quickJobs ()) arguments)
    |> Map.add Worker.command (fun _ -> Worker.serve (quickJobs ()))

[<EntryPoint>]
let main argv =
    Invariants.run (fun () -> []) (commands ()) argv
