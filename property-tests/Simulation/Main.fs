module Tansu.Tests.Simulation.Main

open Tansu.PropertyTests

let tests () = [ Simulation.Tests.tests; Simulation.ClientRuns.Tests.tests ]

let commands () =
    Map [
        "simulate", Simulation.Tests.simulate
        Simulation.Workers.command, Simulation.Workers.serve
    ]

[<EntryPoint>]
let main argv = Invariants.run tests (commands ()) argv
