/// Tests with client runs. Their seeds are fixed, so that a commit's result is repeatable.
module Tansu.PropertyTests.Simulation.ClientRuns.Tests

open System
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.Simulation
open Tansu.PropertyTests.Simulation.Clients

/// Each fault must be injected, and must also have an effect that brokers or clients meet.
let private covered = [
    for kind in Restart :: Planner.faultKinds do
        $"fault {kind}"
    for kind in [ StalledRequests; StalledResponses; HalfClose; Reset ] do
        $"connections with {kind}"
    "bytes that arrive after their client has gone"
    "late writes after the trim"
    "late writes of objects"
    "acknowledged records in a lost tail"
    "reloads after a rollback"
    "transfers with limited bandwidth"
    "reads of corrupt objects"
    "reads of missing objects"
    "waits for memory"
    "expired producers"
    "rejected: TopicAuthorizationFailed"
    "throttled"
    "request timeout"
    "delivery timeout"
    "epoch bump"
    "pipelined in a transaction"
    "transaction committed"
    "transaction aborted"
]

let private coversEverything () =
    let situations = [
        "during a crash"
        "during a leader move"
        "during a transaction"
        "by a lone broker"
    ]

    let everyWay change = [ for situation in situations -> $"{change} {situation}" ]
    let common = covered @ everyWay AliasEvents.granted @ everyWay AliasEvents.lost
    let outcomes = runCovering common (ClientRun.firstSeed + 16) 200
    let aliased = outcomes |> List.filter _.Counts.ContainsKey(ClientRun.aliasedSeeds)
    Expect.isGreaterThan aliased.Length (outcomes.Length / 3) ClientRun.aliasedSeeds

    // Aliases shrink in few runs, so the search continues only with producers whose load narrows.
    let missing = Collections.Generic.HashSet(everyWay AliasEvents.shrunk)

    let continues (outcome: RunOutcome) =
        missing.ExceptWith outcome.Counts.Keys
        missing.Count > 0

    if List.forall continues outcomes then
        KnownBugs.seedsFrom (ClientRun.firstSeed + 2000) true Plan.narrows
        |> Seq.truncate 600
        |> Workers.runSeeds continues "Sound"
        |> expectSound

    Expect.isEmpty missing "things that never happened"

/// Stops at the first seed that shows the bug. The limit is generous, since any change of the product reshuffles runs.
let private find (bug: KnownBugs.KnownBug) =
    let isFound = KnownBugs.isFound bug

    Workers.runSeeds (isFound >> not) $"{bug.Cause}" (KnownBugs.seedsOf bug |> Seq.truncate 600)
    |> List.tryFind isFound
    |> Option.defaultWith (fun () -> failtest "none of 600 seeds shows the bug")

let private shrinks () =
    let bug = KnownBugs.refusedTimestamp

    let failed =
        find { bug with CanOccur = fun plan -> bug.CanOccur plan && plan.Injected.Length > 1 }

    let smallest = Shrinker.shrink Workers.runTrial 1_000_000 failed
    let plan, _, _ = Trial.plan Planner.draw Plan.parts smallest.Trial
    Expect.equal (plan.Injected |> List.map _.Kind) [ IdleHours ] "faults"
    Expect.isLessThanOrEqual smallest.Parts.Count 2 "the fault, and at most a producer"
    Expect.isTrue (KnownBugs.isFound bug (Workers.runTrial smallest.Trial)) "the smallest plan fails again"

/// Runs the first seeds whose plans have the ingredients of a bug that client runs have found.
let private expectFixed count (canOccur: Plan -> bool) () =
    expectSound (Workers.runSeeds _.Violations.IsEmpty "Sound" (KnownBugs.seedsWhere canOccur |> Seq.truncate count))

/// Runs seeds until a broker has appended to a lost history, and has deleted that entry.
let private withdraws () =
    let hasWithdrawn (outcome: RunOutcome) =
        outcome.Counts.ContainsKey "withdrawn entries"

    let outcomes =
        KnownBugs.seedsWhere Plan.sleepsInRestore
        |> Seq.truncate 300
        |> Workers.runSeeds (hasWithdrawn >> not) "Sound"

    expectSound outcomes
    Expect.exists outcomes hasWithdrawn "a withdrawn entry"

let private archived = [
    for kind in [ "Producers"; "Transactions"; "Groups"; "aborted transactions" ] do
        $"archived {kind}"
    "merged or expired runs"
]

let private later = [
    "retried commit"
    "asynchronous commits checked"
    "requests to a data store that is away"
    "archived Groups"
]

let private needsArchive () =
    let isFound (outcome: RunOutcome) =
        outcome.Violations |> List.exists _.Contains("Duplicate")

    let seeds =
        KnownBugs.seedsFrom ClientRun.firstTinySeed false (fun _ -> true)
        |> Seq.truncate 600

    Expect.exists (Workers.runSeeds (isFound >> not) $"{ArchiveIgnored}" seeds) isFound "a duplicate"

let private inCi name body = Tier.ci (testCase name body)

let tests =
    testList "simulation" [
        testList "clients" [
            testCase "see no anomaly in 16 seeds" (fun () ->
                expectSound (Workers.runWhile _.Violations.IsEmpty Sound ClientRun.firstSeed 16))

            Tier.ci (testCase "see no anomaly in 200 more seeds, and every fault happens" coversEverything)
            inCi
                "continue after a rollback"
                (expectFixed 40 (fun plan -> plan.Injects LostTail && plan.Injected.Length = 1))

            inCi "continue after a broker was frozen during a rollback" withdraws

            inCi
                "continue after linked brokers were frozen for hours"
                (expectFixed 40 (fun plan ->
                    plan.Injects IdleHours
                    && plan.Has Links
                    && plan.BrokerCount > 1
                    && plan.Injected.Length = 1))

            inCi
                "see no anomaly with tiered storage, skewed servers and asynchronous commits"
                (expectCovered later ClientRun.firstLaterSeed 60)

            inCi "see no anomaly with tiny memory" (expectCovered archived ClientRun.firstTinySeed 40)
            inCi "notice duplicates with tiny memory if the archive is ignored" needsArchive
            inCi "a failed seed shrinks to its cause" shrinks

            for bug in KnownBugs.all do
                inCi $"notice that {bug.Title}" (fun () -> find bug |> ignore)
        ]
    ]
