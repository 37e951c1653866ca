/// Writes whole stores with several brokers, one after another and each with other settings, until the last one is
/// killed.
module Tansu.PropertyTests.StoredData.Scenes

open System
open System.Diagnostics
open System.Text.Json
open System.Threading
open System.Threading.Tasks
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.StoredData.Asking
open Tansu.PropertyTests.StoredData.Brokers
open Tansu.PropertyTests.StoredData.GroupActs
open Tansu.PropertyTests.StoredData.Members
open Tansu.PropertyTests.StoredData.TopicActs
open Tansu.PropertyTests.StoredData.TransactionActs

/// Hundred years in milliseconds, so that tombstones are still there whenever the store is opened.
let private forEver = "3153600000000"

/// Writes topics, records and groups. The broker compacts ten times a second, and soon forgets transactional ids and
/// objects.
let private first (program: Program) =
    task {
        use real =
            program.Start [
                "--compaction-interval"
                "100"
                "--compaction-memory"
                "1MiB"
                "--gc-grace"
                "500"
                "--transactional-id-expiration-ms"
                "1000"
                "--group-min-session-timeout-ms"
                "300"
                "--node-lease-ms"
                "1000"
            ]

        use client = new DistantBroker(real.Bootstrap)
        let broker = client :> IBroker
        do! admin real "config set --broker default log.retention.ms=-1 log.cleaner.min.compaction.lag.ms=0"
        do! admin real "topic create records --partitions 6 --config retention.ms=-1"
        do! admin real "topic create paged --partitions 10 --config retention.ms=-1"

        do!
            admin
                real
                "topic create cut large --partitions 3 --config retention.ms=-1 --config max.message.bytes=20000000"

        do! admin real "topic create stamped --partitions 1 --config message.timestamp.type=LogAppendTime"

        do!
            admin
                real
                "topic create latest --partitions 1 --config cleanup.policy=compact --config segment.ms=1 --config min.cleanable.dirty.ratio=0 --config delete.retention.ms=0"

        do! admin real "topic create doomed --partitions 3"
        do! records broker
        do! compacted real broker
        // Keep tombstones from now on.
        do! admin real $"config set --topic latest delete.retention.ms={forEver}"
        do! admin real "topic alter records --partitions 7"

        for partition in 0..2 do
            let! _ = produce broker null (place "doomed" partition) (plain "doomed")
            let many = RecordBatchBuilder()

            for _ in 1..300 do
                many.Append(firstTimeMs, nothing, utf8 "to be cut", ReadOnlySpan.Empty)

            let! _ = produce broker null (place "cut" partition) (many.Build())
            ()

        do! passingGroups real broker
        // With three shards these partitions are on the same one.
        do! pages real broker [ 0; 3; 6; 9 ] 106
        do! deleteRecords broker (place "paged" 3) -1L
        do! deleteRecords broker (place "paged" 6) -1L
        do! admin real "topic delete doomed"
        do! Task.Delay 2000
        real.Terminate() |> ignore
    }

/// Lets a second node come and go, if the store admits one.
let private second (program: Program) =
    task {
        let quick = [ "--node-lease-ms"; "1000"; "--compaction-interval"; "86400000" ]
        use one = program.Start quick
        use other = program.Start(quick, Machine.freePort ())
        do! Task.Delay 3000
        other.Terminate() |> ignore
        do! Task.Delay 500
        one.Terminate() |> ignore
    }

/// Writes groups and transactions that last, runs compaction passes that save snapshots with all of them, and adds a
/// record after these.
let private third (program: Program) =
    task {
        use real =
            program.Start [ "--compaction-interval"; "300"; "--gc-grace"; "604800000" ]

        use client = new DistantBroker(real.Bootstrap)
        let broker = client :> IBroker
        do! lastingGroups real broker
        do! lastingTransactions real broker
        // The batch is too large for an entry, so it becomes a data object.
        let! _ = produce broker null (place "large" 0) (large 8_500_000)
        do! deleteRecords broker (place "cut" 0) 10L

        for text in [ "again"; "and again" ] do
            let before = passes "" real

            for partition in 0..2 do
                let! _ = produce broker null (place "records" partition) (plain text)
                ()

            let tombstone = RecordBatchBuilder()
            tombstone.Append(firstTimeMs, utf8 "c", nothing, ReadOnlySpan.Empty)
            let! _ = produce broker null (place "latest" 0) (tombstone.Build())
            let! _ = produce broker null (place "latest" 0) (plain "a")
            do! atLast "all shards are compacted" (fun () -> passes "" real >= before + 3)
            do! Task.Delay 1000

        // No compaction pass follows, so this record stays in its entry.
        let! _ = produce broker null (place "stamped" 0) (plain "stamped")
        real.Terminate() |> ignore
    }

/// Appends enough entries for a snapshot of each log, without a compaction pass. The snapshots hold dead index pages,
/// a rebalance under way and a topic that is being removed.
let private crowded (program: Program) =
    task {
        use real = program.Start [ "--compaction-interval"; "86400000" ]
        use client = new DistantBroker(real.Bootstrap)
        let broker = client :> IBroker
        do! deleteRecords broker (place "paged" 9) -1L
        // The second member's join waits for the first one, which does not rejoin.
        use slow = new Member(real.Bootstrap, "rebalancing", null, 1_800_000, 1_800_000)
        do! slow.Join()
        do! slow.Sync()
        use waiting = new Member(real.Bootstrap, "rebalancing", null, 1_800_000, 1_800_000)
        let joining = waiting.Join()

        for offset in 11L .. 275L do
            for partition in 0..2 do
                do! deleteRecords broker (place "cut" partition) offset

        do! admin real "topic create unlucky --partitions 4"
        let! events = program.Events "catalog"
        let last = events |> List.map fst |> List.max

        // The 256th entry leads to a snapshot. Make it the one that deletes the topic.
        for number in last + 1L .. 255L do
            do! admin real $"config set --topic stamped max.compaction.lag.ms={number}"

        do! admin real "topic delete unlucky"
        real.Terminate() |> ignore

        try
            do! joining
        with _ ->
            // The broker has ended, so the join may fail.
            ()
    }

/// Returns whether both are half done: the topic is deleted but not yet removed, and the transaction is decided but
/// lacks markers in some partitions.
let private isHalfDone (program: Program) (transactionalId: string) (producerId: int64) =
    task {
        let! catalog = program.Events "catalog"

        let ofKind events kind = [
            for _, event: JsonElement in events do
                if event.GetProperty("event").GetString() = kind then
                    event
        ]

        let removed = ofKind catalog "TopicRemovalConfirmed" |> List.length
        let isRemoving = List.length (ofKind catalog "TopicDeleted") > removed
        let mutable isDecided = false
        let mutable markers = 0

        for shard in 0..2 do
            let! events = program.Events $"shard-{shard}"

            isDecided <-
                isDecided
                || ofKind events "TransactionPrepared"
                   |> List.exists (fun event -> event.GetProperty("transactionalId").GetString() = transactionalId)

            markers <-
                markers
                + (ofKind events "TransactionMarkerAppended"
                   |> List.filter (fun event -> event.GetProperty("producerId").GetInt64() = producerId)
                   |> List.length)

        return isRemoving && isDecided && markers < 3
    }

/// Kills brokers while they end a transaction and remove a topic, until one leaves both half done. Returns the time
/// of the last kill, in milliseconds since 1970.
let private killed (program: Program) =
    task {
        let random = Random 1
        // Time that both take if the broker is not killed.
        let mutable longest = TimeSpan.Zero
        let mutable killedAtMs = 0L
        let mutable isDone = false
        let mutable attempt = 0

        while not isDone do
            use real = program.Start [ "--compaction-interval"; "86400000" ]
            use client = new DistantBroker(real.Bootstrap)
            use other = new DistantBroker(real.Bootstrap)
            let broker = client :> IBroker
            let topic = $"retired-{attempt}"
            let transactionalId = $"half-{attempt}"
            do! admin real $"topic create {topic} --partitions 3"

            for partition in 0..2 do
                let! _ = produce broker null (place topic partition) (plain "retired")
                ()

            let! id, epoch = beginTransaction broker transactionalId 60_000
            let watch = Stopwatch.StartNew()
            let ending = endTransaction broker transactionalId id epoch true

            let deleting =
                (other :> IBroker)
                    .Ask<_, DeleteTopicsResponse>(DeleteTopicsRequest(TopicNames = [| topic |], TimeoutMs = 30_000), 5)

            if attempt = 0 then
                do! ending
                let! _ = deleting
                longest <- watch.Elapsed
                real.Kill()
            else
                let moment = longest * random.NextDouble()
                SpinWait.SpinUntil((fun () -> watch.Elapsed >= moment), patience) |> ignore
                real.Kill()
                killedAtMs <- DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()
                let! halfDone = isHalfDone program transactionalId id
                isDone <- halfDone

                try
                    do! ending
                    let! _ = deleting
                    ()
                with _ ->
                    // The broker was killed during the request.
                    ()

            attempt <- attempt + 1

            if attempt > 500 then
                failwith "a broker cannot be killed at the right moment"

        return killedAtMs
    }

/// Writes a store with something of everything. Returns the time at which its last broker was killed, in milliseconds
/// since 1970.
let everything (program: Program) (isShared: bool) (isCrowded: bool) =
    task {
        do! first program

        if isShared then
            do! second program

        do! third program

        if isCrowded then
            do! crowded program

        return! killed program
    }
