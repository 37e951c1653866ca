module Tansu.Tests.Simulation.Main

open Tansu.PropertyTests

let tests () = [
    JobQueue.background Simulation.Tests.tests
    JobQueue.background Simulation.ClientRuns.Tests.tests
    Tier.all Simulation.ClientRuns.HealthyHour.tests
    JobQueue.background (Tier.ci Simulation.ClientRuns.EverydayErrors.tests)
    JobQueue.background (Tier.ci Simulation.ClientRuns.PrimaryOutage.tests)
    Tier.ci Simulation.ScaleToZero.tests
    JobQueue.background (Tier.ci Simulation.LeaseRaceTests.tests)
    JobQueue.background Simulation.FullQueues.tests
    Tier.ci Simulation.Handovers.tests
    Tier.ci Simulation.RemoteCoordinators.tests
    JobQueue.background (Tier.ci Simulation.Elasticity.tests)
    JobQueue.background Simulation.Pacing.Grid.tests
    JobQueue.background Simulation.Sweeps.Sweep.tests
    JobQueue.background (Tier.ci Simulation.Regions.tests)
]

let commands () =
    Map [
        "simulate", Simulation.Tests.simulate
        Simulation.Workers.command, Simulation.Workers.serve
        Simulation.ClientRuns.HealthyHour.command, Simulation.ClientRuns.HealthyHour.record
        Simulation.ClientRuns.EverydayErrors.command, Simulation.ClientRuns.EverydayErrors.check
        Simulation.ClientRuns.PrimaryOutage.command, Simulation.ClientRuns.PrimaryOutage.check
        Simulation.ScaleToZero.command, Simulation.ScaleToZero.check
        Simulation.ScaleToZero.yearCommand, Simulation.ScaleToZero.checkYear
        Simulation.FullQueues.command, Simulation.FullQueues.check
        Simulation.Handovers.command, Simulation.Handovers.check
        Simulation.RemoteCoordinators.command, Simulation.RemoteCoordinators.check
        Simulation.Elasticity.command, Simulation.Elasticity.check
        Simulation.Pacing.Grid.command, Simulation.Pacing.Grid.checkAll
        Simulation.Sweeps.Sweep.command, Simulation.Sweeps.Sweep.main
        Simulation.Regions.command, Simulation.Regions.check
    ]

[<EntryPoint>]
let main argv = Invariants.run tests (commands ()) argv
