/// Checks progress: while one store request in fifty fails, no client sees an error, every duty of maintenance does its
/// work, and no broker reports a problem.
module Tansu.PropertyTests.Simulation.ClientRuns.EverydayErrors

open System
open System.Collections.Generic
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.CommandLine
open Tansu.Engine
open Tansu.PropertyTests
open Tansu.PropertyTests.Simulation
open Tansu.PropertyTests.Simulation.Clients

/// Clients work for this long. Maintenance then has the rest of the run to finish.
let private busyMs, runMs = 60_000, 120_000

let private expiring = Partition("expiring", 0)
let private compacted = Partition(ClientRecords.compactedTopic, 0)

/// Reads go to the store, and hourly work happens within seconds.
let private setupOf (bed: Testbed) (isTiered: bool) (hasRetries: bool) =
    let seconds (count: float) = TimeSpan.FromSeconds count
    let stores, limits = StoreOptions.Default, Unchecked.defaultof<StoreLimits>
    let cluster = Unchecked.defaultof<ClusterOptions>

    {
        LineTo = fun _ owner -> { Line.Of(owner, fun () -> Faults.none) with ErrorShare = 0.02 }
        Flags =
            BrokerOptions.Defaults
                .With(BrokerFlags.DataStore, (if isTiered then bed.Store.Data.Url else null))
                .With(BrokerFlags.CompactionInterval, seconds 5.0)
                .With(BrokerFlags.GcGrace, seconds 10.0)
                .With(BrokerFlags.EraseWithin, seconds 80.0)
        OfStores = [
            nameof stores.S3TrimGrace, seconds 20.0
            if not hasRetries then
                nameof stores.MaxAttempts, 1
        ]
        OfLimits = [
            nameof limits.SnapshotEveryEntries, 16
            nameof limits.InlinePayloadBytes, 100
            nameof limits.LargePayloadBytes, 300
        ]
        OfCluster = [ nameof cluster.CacheBytes, 0L; nameof cluster.Tuning, NodeTuning bed ]
    }

let private createTopics (bed: Testbed) =
    let compacting = [
        "cleanup.policy", "compact"
        "min.cleanable.dirty.ratio", "0"
        "max.compaction.lag.ms", "5000"
    ]

    Applications.administer bed [
        _.CreateTopic(expiring.Topic, 1, [ "retention.ms", "10000" ])
        _.CreateTopic(compacted.Topic, 1, compacting)
    ]

let private lookUpTimes (partitions: Partition list) (context: ClientContext) =
    task {
        let consumer = Consumer(context, partitions)

        while! context.Continue() do
            let timeMs = context.Time.GetUtcNow().ToUnixTimeMilliseconds()
            do! consumer.OffsetAt(context.Pick partitions, timeMs - context.Random.NextInt64 30_000L) :> Task

        consumer.Close()
    }

/// A client that waits three seconds for a response times out.
let private runClients (bed: Testbed) =
    let lasting = compacted :: Applications.partitionsOf bed

    let produce delivery partitions context =
        Workloads.produce context {
            Delivery = delivery
            Partitions = partitions
            DeliveryTimeout = TimeSpan.FromSeconds 30.0
            MaxBatchesPerRound = 3
            MaxValueBytes = 200
            RestartChance = 0.05
        }

    let start name pauseMs work =
        let next () =
            task {
                do! bed.Sleep pauseMs
                return bed.NowMs < busyMs
            }

        Applications.start bed name None (fun context ->
            work { context with Continue = next; RequestTimeout = TimeSpan.FromSeconds 3.0 })

    Task.WhenAll [
        start "producer" 200 (produce Idempotent (expiring :: lasting))
        start "transactions" 1000 (produce TransactionsV2 lasting)
        start "consumer" 100 (fun context -> Workloads.consume context lasting true)
        start "lookups" 300 (lookUpTimes lasting)
    ]

/// Metrics that show a duty's work, and so must have risen.
let private mustRise = [
    "tansu_compaction_chunks_replaced_total"
    "tansu_compaction_records_removed_total"
    "tansu_retention_partitions_cut_total"
    "tansu_objects_deleted_total"
    "tansu_standby_copied_bytes_total"
]

/// Metrics that show failed or unfinished work.
let private mustBeZero = [
    "tansu_background_failures_total"
    "tansu_compaction_backlog_bytes"
    "tansu_data_store_backlog_bytes"
    "tansu_objects_garbage"
    "tansu_unwell"
]

let private judgeDuties (bed: Testbed) (deleted: HashSet<string>) (samples: (string * string)[]) =
    for metric in mustRise @ mustBeZero do
        let risen =
            samples
            |> Array.filter (fun (series, value) -> series.StartsWith(metric + "{") && value <> "0")

        if List.contains metric mustRise && Array.isEmpty risen then
            bed.Findings.Violation $"duty: {metric} has not risen"
        elif List.contains metric mustBeZero then
            for series, value in risen do
                bed.Findings.Violation $"duty: {series} is {value}"

    for series, value in samples do
        if series.StartsWith "tansu_standby_lag_seconds{" && float value > 3.0 then
            bed.Findings.Violation $"duty: the standby is {value} s behind"

    if not (deleted |> Seq.exists _.StartsWith("shard-0/entries/")) then
        bed.Findings.Violation "duty: the log was never trimmed"

    if not (bed.Findings.Counts.ContainsKey "archived Producers") then
        bed.Findings.Violation "duty: no idle producer was archived"

let private live (bed: Testbed) (setup: BrokerSetup) () =
    task {
        let standby, deleted =
            Bucket("s3://standby", bed.Scheduler, ignore), HashSet<string>()

        bed.Store.Bucket.OnDeleted <- deleted.Add >> ignore

        let brokers = [
            for number in 1 .. bed.Plan.BrokerCount -> MonitoredBroker(bed, standby, number, setup)
        ]

        let scrape () =
            Task.WhenAll [| for broker in brokers -> broker.Scrape() |]

        do! Task.WhenAll(brokers |> List.map _.Serving)
        do! Applications.setUp bed
        do! createTopics bed
        bed.StartTimeline()
        let clients = runClients bed

        for atMs in 5000..5000..runMs do
            do! bed.Until atMs
            do! scrape () :> Task

        if not clients.IsCompleted then
            bed.Findings.Violation "client: a workload has not finished"

        let! samples = scrape ()
        judgeDuties bed deleted (Array.concat samples)
    }

/// Errors that are part of the protocol, and that clients also get from a perfect store.
let private routine =
    set [
        for error in [ ErrorCode.UnstableOffsetCommit; ErrorCode.ConcurrentTransactions ] -> $"response with {error}"
    ]

let private isSeenByClient (event: string) =
    (event.StartsWith "response with" && not (routine.Contains event))
    || event.EndsWith " timeout"

/// Runs a seed, and returns its failures. Odd seeds have three brokers, and every second pair has tiered storage.
let private run (hasRetries: bool) (seed: int) =
    let scheduler = Scheduler(Random seed, 5_000_000)
    let findings = Findings((fun () -> scheduler.Now), false)

    let plan = {
        BrokerCount = if seed % 2 = 1 then 3 else 1
        PartitionCount = 3
        Enabled = set [ Links; TinyState ]
        Clients = []
        Injected = []
    }

    let bed = Testbed(scheduler, findings, plan, None, false)
    let setup = setupOf bed (seed / 2 % 2 = 1) hasRetries

    let outcome =
        Harness.run (Trial.ofSeed "Sound" seed) Map.empty scheduler findings Harness.isBug ignore (fun _ ->
            task { do! bed.Spawn(bed.Director, live bed setup) })

    [
        yield! outcome.Violations
        for KeyValue(event, count) in outcome.Counts do
            if event.StartsWith MonitoredBroker.Alarm then
                event
            elif isSeenByClient event then
                $"client: {event}, {count} times"
        if outcome.Counts.GetValueOrDefault "isolated errors" < 30 then
            "too few requests have failed"
    ]

/// A run takes over its process, so the tests start this command. Its arguments are `retries|control FIRST LAST`.
let command = "everyday-errors"

let check (arguments: string list) =
    let hasRetries = arguments[0] = "retries"

    let found = [
        for seed in int arguments[1] .. int arguments[2] do
            for failure in run hasRetries seed -> $"seed {seed}: {failure}"
    ]

    let failures =
        if hasRetries then
            found
        else
            [ "client: response with"; "duty: "; MonitoredBroker.Alarm ]
            |> List.filter (fun sign -> not (found |> List.exists _.Contains(sign)))
            |> List.map (fun sign -> $"the control has no failure with '{sign}'")

    failures |> List.iter Console.Out.WriteLine
    min 1 failures.Length

let private start (arguments: string) =
    Machine.expectSuccess (
        [ "chrt"; "--idle"; "0"; "dotnet"; Machine.runner; command ]
        @ List.ofArray (arguments.Split ' ')
    )
    |> ignore

let tests =
    testList "simulation" [
        testList "everyday errors" [
            testCase "reach no client, stop no duty and raise no alarm" (fun () -> start "retries 1 4")
            testCase "reach clients, stop duties and raise alarms without retries" (fun () -> start "control 1 2")
        ]
    ]
