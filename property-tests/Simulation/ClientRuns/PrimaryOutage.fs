/// Checks which store a broker blames while one store of a pair is unavailable.
module Tansu.PropertyTests.Simulation.ClientRuns.PrimaryOutage

open System
open System.Threading.Tasks
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.Simulation
open Tansu.PropertyTests.Simulation.Clients

let private standbyUrl, primaryUrl = "s3://standby", "s3://cluster"

let private produce (bed: Testbed) (endMs: int) (context: ClientContext) =
    let next () =
        task {
            do! bed.Sleep 200
            return bed.NowMs < endMs
        }

    Workloads.produce { context with Continue = next } {
        Delivery = Idempotent
        Partitions = Applications.partitionsOf bed
        DeliveryTimeout = TimeSpan.FromMinutes 5.0
        MaxBatchesPerRound = 2
        MaxValueBytes = 200
        RestartChance = 0.0
    }

/// Makes these stores fail for two minutes. Returns the run's violations, and the broker's warnings and problems.
let private run (seed: int) (faults: Faults) (failing: string list) =
    let scheduler = Scheduler(Random seed, 5_000_000)
    let findings = Findings((fun () -> scheduler.Now), false)
    let plan = { BrokerCount = 1; PartitionCount = 1; Enabled = set [ Links ]; Clients = []; Injected = [] }
    let bed = Testbed(scheduler, findings, plan, None, false)
    let isOutage = ref false

    let lineTo (bucket: Bucket) owner =
        Line.Of(
            owner,
            fun () ->
                if isOutage.Value && List.contains bucket.Url failing then
                    faults
                else
                    Faults.none
        )

    let live () =
        task {
            let broker =
                MonitoredBroker(bed, Bucket(standbyUrl, scheduler, ignore), 1, BrokerSetup.Of lineTo)

            do! broker.Serving
            do! Applications.setUp bed
            bed.StartTimeline()
            let producing = Applications.start bed "producer" None (produce bed 180_000)

            for atMs in 15_000..15_000..180_000 do
                do! bed.Until atMs
                isOutage.Value <- atMs < 135_000
                do! broker.Scrape() :> Task

            do! producing
        }

    let outcome =
        Harness.run (Trial.ofSeed "Sound" seed) Map.empty scheduler findings Harness.isBug ignore (fun _ ->
            task { do! bed.Spawn(bed.Director, live) })

    outcome.Violations,
    outcome.Counts.Keys
    |> Seq.filter _.StartsWith(MonitoredBroker.Alarm)
    |> List.ofSeq

/// A run takes over its process, so the test starts this command.
let command = "primary-outage"

let check (_: string list) =
    let hanging = { Faults.none with Delay = TimeSpan.FromHours 1.0 }

    let failures = [
        for seed, faults in List.indexed [ Faults.away; hanging ] do
            for failing in [ [ primaryUrl ]; [ standbyUrl ]; [ primaryUrl; standbyUrl ] ] do
                let violations, alarms = run seed faults failing
                let blames = alarms |> List.filter _.Contains("standby")
                yield! violations

                if not (List.contains standbyUrl failing) then
                    yield! blames
                elif not (blames |> List.exists _.Contains("Problem detected (standby)")) then
                    $"seed {seed}: no problem of the standby while {failing} fail"

                if
                    alarms |> List.exists _.Contains("Problem detected (store)")
                    <> List.contains primaryUrl failing
                then
                    $"seed {seed}: the wrong verdict on the primary while {failing} fail"
    ]

    failures |> List.iter Console.Out.WriteLine
    min 1 failures.Length

let tests =
    testList "simulation" [
        testCase "an outage is blamed on the standby only if the standby fails" (fun () ->
            Machine.expectSuccess [ "chrt"; "--idle"; "0"; "dotnet"; Machine.runner; command ]
            |> ignore)
    ]
