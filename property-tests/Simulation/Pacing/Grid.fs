/// The laws of pacing, over a grid of latencies, bandwidths, stores and brokers. See docs/internals/pacing.md.
module Tansu.PropertyTests.Simulation.Pacing.Grid

open System
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.Simulation

let private line latencyMs megabytesPerSecond = { LatencyMs = latencyMs; MegabytesPerSecond = megabytesPerSecond }

let private nameOf (shape: LineShape) =
    $"{shape.LatencyMs}ms,{shape.MegabytesPerSecond}MB/s"

let private cells = [
    for store, storeName in [ Postgres, "postgres"; S3, "s3" ] do
        for brokers in [ 1; 3 ] do
            let cell slow fast = {
                Store = store
                Brokers = brokers
                Slow = slow
                Fast = fast
                IsBuffered = false
                OfferedMegabytesPerSecond = min 8.0 (2.0 * fast.MegabytesPerSecond)
                Merges = false
            }

            let steps = [
                for bandwidth in [ 0.25; 1.0; 4.0; 200.0 ] do
                    for latencyMs in [ 100; 700; 1500 ] do
                        "", cell (line latencyMs bandwidth) (line 1 bandwidth)

                for bandwidth in [ 0.25; 1.0; 4.0 ] do
                    for latencyMs in [ 1; 300 ] do
                        "", cell (line latencyMs bandwidth) (line latencyMs 200.0)

                " buffered", { cell (line 30 1.0) (line 30 4.0) with IsBuffered = true }
                " buffered", { cell (line 700 4.0) (line 30 4.0) with IsBuffered = true }
                " merging", { cell (line 1 0.25) (line 1 1.0) with Merges = true }
                " merging", { cell (line 300 1.0) (line 1 1.0) with Merges = true }
                " merging", { cell (line 700 200.0) (line 1 200.0) with Merges = true; OfferedMegabytesPerSecond = 1.0 }
                " busy", { cell (line 30 20.0) (line 30 200.0) with OfferedMegabytesPerSecond = 40.0 }
            ]

            for suffix, one in steps -> $"{storeName}x{brokers} {nameOf one.Slow} {nameOf one.Fast}{suffix}", one
]

let private brokenLaws (phase: Phase) = [
    let roundTrip = float phase.Line.LatencyMs / 1e3
    let sending = 8.0 / phase.Line.MegabytesPerSecond

    if phase.Share < 0.7 then
        "throughput"

    if phase.Failures > 0 then
        "failures"

    if phase.SmallSeconds > 15.0 then
        "small client"

    match phase.Diagnosis with
    | null -> ()
    | text when sending < roundTrip / 4.0 && text.Contains "bandwidth" -> "diagnosis"
    | text when sending > roundTrip * 20.0 && text.Contains "latency" -> "diagnosis"
    | _ -> ()
]

/// Runs a cell, prints its row, and returns whether the laws hold.
let private check (seed: int) (isTold: bool) (name: string, cell: Cell) =
    let scheduler = Scheduler(Random seed, 200_000_000)
    let findings = Findings((fun () -> scheduler.Now), isTold)
    let result = ref ([], 0L)

    let live main =
        task {
            let! measured = Backfill(cell, scheduler, findings, main).Run()
            result.Value <- measured
        }

    let outcome =
        Harness.run (Trial.ofSeed "Sound" seed) Map.empty scheduler findings Harness.isBug ignore live

    let phases, mergedBytes = result.Value

    let broken = [
        yield! outcome.Violations
        yield! List.distinct (List.collect brokenLaws phases)
        if cell.Merges && mergedBytes = 0L then
            "merging"
    ]

    let figures = [
        for phase in phases -> $"{phase.Share * 100.0, 4:F0}%% {phase.Failures, 2} {phase.SmallSeconds, 4:F1}s"
    ]

    let verdict = String.concat ", " broken
    Console.Out.WriteLine $"""{name, -48} {String.concat " |" figures} | {mergedBytes / 100_000L, 5} | {verdict}"""
    broken.IsEmpty

/// A run takes over its process, so the test starts this command.
let command = "pacing-grid"

/// The arguments are a seed, and parts of the names of cells. A single cell also prints the brokers' warnings.
let checkAll (arguments: string list) =
    let isChosen (name: string, _) =
        arguments.Tail.IsEmpty || List.exists (fun (part: string) -> name.Contains part) arguments.Tail

    let chosen = List.filter isChosen cells
    let results = List.map (check (int arguments.Head) (chosen.Length = 1)) chosen
    if chosen.IsEmpty || List.contains false results then 1 else 0

let private grid name (parts: string list) =
    testCase name (fun () -> Machine.expectSuccess ([ "dotnet"; Machine.runner; command; "1" ] @ parts) |> ignore)

let tests =
    testList "simulation" [
        Tier.ci (grid "pacing tells a late store from a thin line" [ "700ms,200MB/s 1ms"; " 1ms,1MB/s 1ms" ])
        Tier.all (grid "pacing keeps its laws on all lines" [])
    ]
