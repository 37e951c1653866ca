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
                        " step", cell (line latencyMs bandwidth) (line 1 bandwidth)

                for bandwidth in [ 0.25; 1.0; 4.0 ] do
                    for latencyMs in [ 1; 300 ] do
                        " step", cell (line latencyMs bandwidth) (line latencyMs 200.0)

                " buffered", { cell (line 30 1.0) (line 30 4.0) with IsBuffered = true }
                " buffered", { cell (line 700 4.0) (line 30 4.0) with IsBuffered = true }
                " merging", { cell (line 1 0.25) (line 1 1.0) with Merges = true }
                " merging", { cell (line 300 1.0) (line 1 1.0) with Merges = true }
                " merging", { cell (line 700 200.0) (line 1 200.0) with Merges = true; OfferedMegabytesPerSecond = 1.0 }
            ]

            for suffix, one in steps -> $"{storeName}x{brokers} {nameOf one.Slow} {nameOf one.Fast}{suffix}", one
]

/// Laws that some cells miss, because of the limits that the manual describes.
let private missedGoals (phase: Phase) = [
    if phase.Share < 0.7 then
        "throughput"

    if phase.Failures > 0 then
        "failures"

    if phase.SmallSeconds > 15.0 then
        "small client"
]

/// Laws that hold in every cell.
let private brokenLaws (phase: Phase) = [
    let roundTrip = float phase.Line.LatencyMs / 1e3
    let sending = 8.0 / phase.Line.MegabytesPerSecond

    if phase.Share < 0.2 then
        "COLLAPSE"

    match phase.Diagnosis with
    | null -> ()
    | text when sending < roundTrip / 4.0 && text.Contains "bandwidth" -> "DIAGNOSIS"
    | text when sending > roundTrip * 20.0 && text.Contains "latency" -> "DIAGNOSIS"
    | _ -> ()
]

/// Runs a cell, and prints its row: for each phase the share, the failures and the small client's wait, and then the
/// merged megabytes. Returns the missed goals and the broken laws.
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
    let missed = List.distinct (List.collect missedGoals phases)

    let broken = [
        yield! outcome.Violations
        yield! List.distinct (List.collect brokenLaws phases)
        if cell.Merges && mergedBytes = 0L then
            "MERGING"
    ]

    let figures = [
        for phase in phases -> $"{phase.Share * 100.0, 4:F0}%% {phase.Failures, 2} {phase.SmallSeconds, 4:F1}s"
    ]

    let verdict = String.concat ", " (missed @ broken)
    Console.Out.WriteLine $"""{name, -50} {String.concat " |" figures} | {mergedBytes / 1_000_000L, 5} | {verdict}"""
    missed, broken

/// A run takes over its process, so the test starts this command.
let command = "pacing-grid"

/// The most cells of the whole grid that may miss a goal. Which ones do changes with every seed.
let private mostMisses = 40

/// The arguments are a seed, and parts of the names of cells, all of which must then reach the goals. A single cell
/// also prints its writes and warnings.
let checkAll (arguments: string list) =
    let isChosen (name: string, _) =
        arguments.Tail.IsEmpty
        || List.exists (fun (part: string) -> name.Contains part) arguments.Tail

    let chosen = List.filter isChosen cells

    let missed, broken =
        List.map (check (int arguments.Head) (chosen.Length = 1)) chosen |> List.unzip

    let misses = missed |> List.filter (not << List.isEmpty) |> List.length
    Console.Out.WriteLine $"{chosen.Length - misses} of {chosen.Length} cells reach all goals"

    let isGood =
        List.forall List.isEmpty broken
        && misses <= (if arguments.Tail.IsEmpty then mostMisses else 0)

    if isGood && not chosen.IsEmpty then 0 else 1

let private grid name (parts: string list) =
    testCase name (fun () ->
        Machine.expectSuccess ([ "dotnet"; Machine.runner; command; "1" ] @ parts)
        |> ignore)

let private shortGrid = [
    "postgresx1 1500ms,200MB/s"
    "postgresx3 700ms,200MB/s 1ms,200MB/s step"
    "postgresx1 1ms,1MB/s"
    "postgresx1 700ms,0.25MB/s"
    "s3x1 700ms,1MB/s"
    "s3x3 100ms,1MB/s"
]

let tests =
    testList "simulation" [
        Tier.ci (grid "pacing tells a late store from a thin line" shortGrid)
        Tier.all (grid "pacing keeps its laws on all lines" [])
    ]
