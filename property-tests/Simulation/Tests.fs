/// Tests of the simulated cluster, and the command `./test simulate`. docs/internals/simulation.md explains it.
module Tansu.PropertyTests.Simulation.Tests

open System
open System.Collections.Concurrent
open System.Diagnostics
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Engine.Compaction
open Tansu.PropertyTests

/// First seed of this run.
let private firstSeed = int (Check.seed % 1_000_000_000UL)

/// Things that must happen in any hundred runs, or the runs would prove less than they claim (`Findings.Count`).
let private covered = [
    "blocks of producer ids"
    "partitions that a consumer group has moved"
    "running groups that became classic"
    "share records delivered again"
    "share records locked at another broker"
    "share locks lost"
    "standby and warm-up tasks that became active"
    "objects moved to the data store"
    "payloads for the data store"
    "partitions on added shards"
    "added shards that are read at their first use"
    "requests for a shard that the broker has not opened"
    "deleted topics with records"
    "branches in branches"
    "garbage in the ledger"
    "parts of the ledger split"
    "parts of the ledger that an erasure has marked"
    "batches refused for a deleted topic"
    "forwarded batches in entries"
    "forwarded batches in data objects"
    "entries pushed"
    "writers that are fenced"
    "logs that a linked broker takes from another one"
    "logs that a broker without links takes from a linked one"
    "writers killed between append and reply"
    "writers paused between append and reply"
    "writers cut off between append and reply"
    "linked brokers stopped in order"
    "links cut in one direction"
    "links reset"
    "dials refused"
    "messages lost"
    "messages late"
    "messages doubled"
    "messages overtaken"
]

/// Adds up the counts of runs.
let private total (counts: Map<string, int> seq) =
    counts
    |> Seq.collect Map.toSeq
    |> Seq.groupBy fst
    |> Seq.map (fun (name, found) -> name, Seq.sumBy snd found)
    |> Map.ofSeq

let private expectSound first count =
    let failed = ConcurrentBag<Run.Outcome>()
    let counts = ConcurrentBag<Map<string, int>>()
    let watch = Stopwatch.StartNew()

    Run.many Sound first count (fun outcome ->
        counts.Add outcome.Counts

        if not outcome.Violations.IsEmpty then
            failed.Add outcome)

    let some =
        failed
        |> Seq.sortBy _.Seed
        |> Seq.truncate 3
        |> Seq.map Run.describe
        |> String.concat "\n"

    Expect.equal failed.Count 0 $"{failed.Count} of {count} seeds failed in {watch.Elapsed}:\n{some}"
    Expect.isEmpty (List.except (total counts).Keys covered) $"things that never happened in {count} seeds"

let private controlled = [
    UnknownIsSuccess
    AnyEntryIsOurs
    NoLookBefore
    NoLookAfter
    AnswersBeforeAppend
    EntryBeforeData
    OldObjects
    NoChains
    NoSequences
    AnybodyCommits
    LateCommits
    OffsetsAsKnown
    NoRevocation
    TasksNotRevoked
    UpgradeForgetsOwners
    HolderUnproven
    ReturnsFinished
    ChunksAnyhow
    OldSegments
    LedgerAnyhow
    CarelessCollector
    RefusalsIgnored
    PayloadsTrimmed
    TrimBeforeSnapshot
    TombstonesAtOnce
    NumbersIgnored
    MarkersFirst
    StableOffsetIgnored
    AnyTransactionEnds
    RepeatsAccepted
    GapsIgnored
    SessionsNeverEnd
    RepliesLeftOut
    EndFromMemory
]

let private controls =
    testList "control" [
        for control in controlled do
            testCase $"{control} is noticed"
            <| fun () ->
                let most = 1000

                // Always the same seeds: from a random one, a rare fault can take minutes to show, or not show at all.
                if not (Run.notices control 0 most) then
                    failtest $"nothing was noticed in {most} seeds"
    ]

/// Tables have seeds of their own, so that the runs of the other controls stay the same.
let private tables =
    testList "with a table" [
        testCase "30 seeds: each committed record is one row"
        <| fun () ->
            let outcomes = List.map (Tables.run Tables.SoundTable) [ 0..29 ]

            for outcome in outcomes do
                Expect.isEmpty outcome.Violations $"seed {outcome.Seed}: {outcome.Violations}"

            Expect.containsAll
                (total (List.map (fun (outcome: Run.Outcome) -> outcome.Counts) outcomes)).Keys
                [
                    "table commits"
                    "table commits that lost a race"
                    "table commits that failed"
                ]
                "things that happened"

        for control, finding in
            [
                Tables.UndecidedRows, "dirty read: the table"
                Tables.OwnOffsets, "duplicate row"
            ] do
            testCase $"control {control} is noticed"
            <| fun () ->
                let isNoticed seed =
                    (Tables.run control seed).Violations |> List.exists _.Contains(finding: string)

                Expect.isTrue (List.exists isNoticed [ 0..99 ]) finding
    ]

/// Adds the hash of an outcome to the history. The order of the outcomes does not matter.
let private together (history: uint64) (outcome: Run.Outcome) =
    history + outcome.Hash * (uint64 outcome.Seed * 2UL + 1UL)

/// Beginning of the line that prints the hash.
let private historyIs = "hash of all that happened: "

/// Runs these seeds in another process, where strings have other hash codes. Returns the hash of their history.
let private historyElsewhere (first: int) (count: int) =
    let start =
        ProcessStartInfo(
            "dotnet",
            [ Machine.runner; "simulate"; "--seeds"; string count; "--first"; string first ],
            RedirectStandardOutput = true
        )

    use elsewhere = Process.Start start
    let said = elsewhere.StandardOutput.ReadToEnd()
    elsewhere.WaitForExit()
    Expect.equal elsewhere.ExitCode 0 said

    said.Split '\n'
    |> Array.pick (fun line ->
        if line.StartsWith(historyIs, StringComparison.Ordinal) then
            Some(UInt64.Parse(line.AsSpan historyIs.Length))
        else
            None)

let private replaysElsewhere =
    testCase "a seed replays identically in another process"
    <| fun () ->
        let count = 60
        let gate = obj ()
        let mutable history = 0UL

        Run.many Sound firstSeed count (fun outcome -> lock gate (fun () -> history <- together history outcome))

        Expect.equal (historyElsewhere firstSeed count) history $"the same histories, {count} seeds from {firstSeed}"

let tests =
    testList "simulation" [
        testCase "a seed replays identically"
        <| fun () ->
            for seed in firstSeed .. firstSeed + 20 do
                Expect.equal (Run.seed seed) (Run.seed seed) "the same history"

        Layer.slow replaysElsewhere
        testCase "100 seeds: every promise holds" <| fun () -> expectSound firstSeed 100
        Layer.slow (
            testCase "400 more seeds: every promise holds"
            <| fun () -> expectSound (firstSeed + 100) 400
        )

        testCase "what leaves the scheduler's thread is noticed"
        <| fun () ->
            let scheduler = Scheduler(Random 1, 1000)
            let main = scheduler.NewProcess("main", TimeSpan.Zero)
            let ended = TaskCompletionSource()

            let endElsewhere () =
                let other = Thread(fun () -> ended.SetResult())
                other.Start()
                other.Join()

            Expect.throwsT<StuckException>
                (fun () ->
                    scheduler.Run(
                        main,
                        (fun () ->
                            task {
                                main.Post((fun _ -> endElsewhere ()), null)
                                do! ended.Task
                            })
                    ))
                "another thread"

        testCase "a run that nothing can end is noticed"
        <| fun () ->
            let scheduler = Scheduler(Random 1, 1000)
            let main = scheduler.NewProcess("main", TimeSpan.Zero)

            Expect.throwsT<StuckException>
                (fun () -> scheduler.Run(main, (fun () -> task { do! TaskCompletionSource().Task })))
                "a deadlock"

            Expect.throwsT<StuckException>
                (fun () ->
                    scheduler.Run(
                        main,
                        (fun () ->
                            task {
                                while true do
                                    do! Task.Yield()
                            })
                    ))
                "a livelock"

        Layer.slow controls
        Layer.slow tables
    ]

/// Command `./test simulate --seeds N [--first SEED] [--control NAME]`. With `--tell SEED` it writes out what happens
/// in one run.
let simulate (arguments: string list) =
    let rec number name (fallback: int) (rest: string list) =
        match rest with
        | flag :: value :: _ when flag = name -> int value
        | _ :: tail -> number name fallback tail
        | [] -> fallback

    let told = number "--tell" -1 arguments

    if told >= 0 then
        let outcome = Run.tell told
        Console.Out.WriteLine $"{outcome.Settings}"
        Console.Out.WriteLine(Run.describe outcome)

    let count = if told >= 0 then 0 else number "--seeds" 2000 arguments
    let first = number "--first" firstSeed arguments

    let control =
        List.pairwise arguments
        |> List.tryPick (fun (flag, name) ->
            if flag = "--control" then
                controlled |> List.tryFind (fun control -> $"{control}" = name)
            else
                None)
        |> Option.defaultValue Sound

    let mutable replacements = { Merges = 0; Paged = 0; PagesCleaned = 0; PagesFreed = 0 }
    let watch = Stopwatch.StartNew()
    let mutable finished = 0
    let mutable failed = 0
    let mutable steps = 0L
    let mutable entries = 0L
    let mutable ghosts = 0
    let mutable compaction = CompactionCounts()
    let mutable stops = 0
    let counts = ResizeArray<Map<string, int>>()
    let mutable history = 0UL
    let gate = obj ()

    Console.Out.WriteLine $"{count} seeds from {first}"

    Run.many control first count (fun outcome ->
        lock gate (fun () ->
            finished <- finished + 1
            steps <- steps + int64 outcome.Steps
            entries <- entries + outcome.Entries
            ghosts <- ghosts + outcome.Ghosts
            compaction <- compaction + outcome.Compaction
            replacements <- replacements + outcome.Replacements
            stops <- stops + outcome.StopsWhileCompacting
            counts.Add outcome.Counts
            history <- together history outcome

            if not outcome.Violations.IsEmpty then
                failed <- failed + 1

                if failed <= 20 then
                    Console.Out.WriteLine(Run.describe outcome)

            if finished % 500 = 0 || finished = count then
                Console.Out.WriteLine
                    $"{finished} of {count} seeds, {failed} failed, {steps} steps, {entries} entries, {ghosts} created again in vain, {watch.Elapsed.TotalSeconds:F1} s"))

    Console.Out.WriteLine $"compaction, {stops} stops in the middle of it: {compaction}"
    Console.Out.WriteLine $"{replacements}"

    for KeyValue(name, times) in total counts do
        Console.Out.WriteLine $"{times} {name}"

    Console.Out.WriteLine $"{historyIs}{history}"
    if failed = 0 then 0 else 1
