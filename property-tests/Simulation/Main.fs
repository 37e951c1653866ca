module Tansu.Tests.Simulation.Main

open Tansu.PropertyTests

let tests () = [
    Simulation.Tests.tests
    Simulation.ClientRuns.Tests.tests
    Simulation.ClientRuns.HealthyHour.tests
    Simulation.LeaseRaceTests.tests
]

let commands () =
    Map [
        "simulate", Simulation.Tests.simulate
        Simulation.Workers.command, Simulation.Workers.serve
        Simulation.ClientRuns.HealthyHour.command, Simulation.ClientRuns.HealthyHour.record
    ]

[<EntryPoint>]
let main argv = Invariants.run tests (commands ()) argv
