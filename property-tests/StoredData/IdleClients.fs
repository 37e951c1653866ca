/// Writes, inspects and continues stores with what format level 4 has added: archived clients, the marks of idle
/// commits, manual replica assignments and several timelines.
module Tansu.PropertyTests.StoredData.IdleClients

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Codec.Storage
open Tansu.Log
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.StoredData.Archives
open Tansu.PropertyTests.StoredData.Asking
open Tansu.PropertyTests.StoredData.Brokers
open Tansu.PropertyTests.StoredData.Members
open Tansu.PropertyTests.StoredData.TopicActs
open Tansu.PropertyTests.Stores

/// Returns whether `play` has written the store of this name.
let isScene (name: string) =
    name.EndsWith("-idle", StringComparison.Ordinal)

/// The stored form of a log: its newest snapshot, and its events with the numbers of their entries.
type private LogContent = { SnapshotEntry: int64; Snapshot: ReadOnlyMemory<byte>; Events: (int64 * obj) list }

let private readLog (home: Home) (name: string) =
    task {
        use! store = home.Open(StoreOptions(IsReadOnly = true))
        use! log = store.OpenLogAsync(name, CancellationToken.None)
        let! snapshot = log.LoadSnapshotAsync(Int64.MaxValue, CancellationToken.None)

        let entries = StoredLog(log).EntriesAsync(0L, CancellationToken.None)

        return {
            SnapshotEntry = if isNull snapshot then 0L else snapshot.Number
            Snapshot =
                if isNull snapshot then
                    ReadOnlyMemory()
                else
                    snapshot.Content
            Events = [
                for entry in entries.ToBlockingEnumerable() do
                    for event in entry.Events -> entry.Number, box event.Fields
            ]
        }
    }

/// Reads the first shard beside a running broker. That broker locks a directory, so a copy is read instead.
let private readRunning (home: Home) =
    task {
        if home.Engine.StartsWith("file:", StringComparison.Ordinal) then
            let! copy = fresh "file"
            do! shell "cp" [ "-r"; Uri(home.Engine).LocalPath; Uri(copy.Engine).LocalPath ] "" :> Task
            return! readLog copy "shard-0"
        else
            return! readLog home "shard-0"
    }

let private eventsAfter<'Event> (entry: int64) (log: LogContent) = [
    for number, event in log.Events do
        match event with
        | :? 'Event as found when number > entry -> found
        | _ -> ()
]

/// The partitions of a topic that only lifts each kind of state above the archive's threshold, and is then deleted.
let private ballast = [ for partition in 0..79 -> place "ballast" partition ]

let private withAborts = [ place "aborted" 0; place "aborted" 1 ]

/// The partitions with one idempotent producer each.
let private idempotent = [ for partition in 0..2 -> place "idempotent" partition ]

/// The partition for which groups commit offsets.
let private consumed = place "idempotent" 0

let private standalone (group: string) = { Group = group; Member = ""; Instance = null; Generation = -1 }

let private batchOf (producerId: int64) (sequence: int) =
    oneRecord (Some(producerId, 0s, sequence)) false firstTimeMs $"batch {sequence}"

/// Returns the producer of a partition's first batch, since DescribeProducers omits archived producers.
let private producerOf (broker: IBroker) (where: Place) =
    task {
        let! fetched = fetchPartition broker 0y where 0L
        return (snd (RecordBatchHeader.TryRead(fetched.Records.Joined().Span))).ProducerId
    }

let private createAssigned (broker: IBroker) =
    task {
        let assignments = [|
            for partition in 0..1 ->
                CreateTopicsRequest.CreatableReplicaAssignment(PartitionIndex = partition, BrokerIds = [| 1 |])
        |]

        let topic =
            CreateTopicsRequest.CreatableTopic(
                Name = "assigned",
                NumPartitions = -1,
                ReplicationFactor = -1s,
                Assignments = assignments
            )

        let! response =
            broker.Ask<_, CreateTopicsResponse>(CreateTopicsRequest(Topics = [| topic |], TimeoutMs = 30_000), 7)

        Expect.equal response.Topics[0].ErrorCode ErrorCode.None "a topic with an assignment"
    }

/// Aborts as many transactions as a partition needs for a page of the archive.
let private abortEight (broker: IBroker) (nameOf: int -> string) =
    task {
        for number in 1..8 do
            let! id, epoch = initialize broker (nameOf number) 60_000
            let batch = oneRecord (Some(id, epoch, 0)) true firstTimeMs "aborted"

            let topics = [|
                for places in [ withAborts; ballast ] ->
                    ProduceRequest.TopicProduceData(
                        Name = places.Head.Topic,
                        PartitionData = [|
                            for one in places ->
                                ProduceRequest.PartitionProduceData(
                                    Index = one.Partition,
                                    Records = RecordBytes(ReadOnlyMemory batch)
                                )
                        |]
                    )
            |]

            let request =
                ProduceRequest(TransactionalId = nameOf number, Acks = -1s, TimeoutMs = 30_000, TopicData = topics)

            let! response = broker.Ask<_, ProduceResponse>(request, 12)
            let results = response.Responses |> Array.collect _.PartitionResponses
            Expect.all results (fun one -> one.ErrorCode = ErrorCode.None) "every partition accepts the batch"
            do! endTransaction broker (nameOf number) id epoch false
    }

/// Writes the clients that will be archived.
let private writeClients (real: RealBroker) (broker: IBroker) =
    task {
        do! admin real "topic create idempotent aborted ticks --partitions 3 --config retention.ms=-1"
        do! admin real $"topic create ballast --partitions {ballast.Length}"
        do! createAssigned broker
        // The thresholds are shares of a shard's memory, so empty shards lower them.
        do! admin real "cluster add-shards 15"

        for where in idempotent do
            let! id, _ = initialize broker null 60_000

            for sequence in 0..1 do
                do! produce broker null where (batchOf id sequence) :> Task

        let! id, epoch = initialize broker "committed" 60_000
        let batch = oneRecord (Some(id, epoch, 0)) true firstTimeMs "committed"
        do! produce broker "committed" (place "aborted" 2) batch :> Task
        do! endTransaction broker "committed" id epoch true
        do! abortEight broker (fun number -> $"aborted-{number}")

        for number in 1..20 do
            do! initialize broker ($"long-{number}-".PadRight(1000, 'x')) 60_000 :> Task

        for group in [ "stays-archived"; "returns" ] do
            do! commit broker (standalone group) consumed 1L group

        for where in ballast do
            do! commit broker (standalone "ballast") where 1L (String('x', 4096))
    }

/// Joins a group and commits an offset twice, which marks the member and the offset as idle.
let private becomeIdle (real: RealBroker) (group: string) (leaves: bool) =
    task {
        use one = new Member(real.Bootstrap, group, null, 1_800_000)
        do! one.Join()
        do! one.Sync()

        for _ in 1..2 do
            do! one.Commit(consumed, 1L, "idle")

        if leaves then
            do! one.Leave()
    }

/// Has the only member of a group repeat its commit.
let private repeatCommit (broker: IBroker) (group: string) =
    task {
        let! described = describeGroup broker group
        let committer = { standalone group with Member = described.Members[0].MemberId; Generation = 1 }
        do! commit broker committer consumed 1L "idle"
    }

/// Waits for the archive, brings one client of each kind back, and waits for a snapshot with idle marks.
let private archiveClients (home: Home) (real: RealBroker) (broker: IBroker) =
    // Idle times end at the log's last entry, and only a maintenance run with new records saves a snapshot.
    let tickUntil (what: string) (isSo: LogContent -> bool) =
        atLast what (fun () ->
            (produce broker null (place "ticks" 0) (plain "tick")).Wait()
            Thread.Sleep 1000
            isSo (readRunning home).Result)

    task {
        do! tickUntil "the clients are archived" (fun log -> (eventsAfter<ArchiveChangedEvent> 0L log).Length >= 3)
        do! deleteRecords broker withAborts.Head 3L
        do! abortEight broker (fun _ -> "aborted-1")

        do!
            tickUntil "pages of aborted transactions are extended" (fun log ->
                eventsAfter<AbortedArchivedEvent> 0L log
                |> List.exists (fun move -> move.Replaced.Length > 0))

        do! deleteRecords broker withAborts.Head 5L
        do! admin real "group delete ballast"
        do! admin real "topic delete ballast"
        let! id = producerOf broker idempotent[2]
        do! produce broker null idempotent[2] (batchOf id 2) :> Task
        do! commit broker (standalone "returns") consumed 2L "returned"
        do! becomeIdle real "idle-in-snapshot" false
        do! becomeIdle real "idle-moved" false
        do! becomeIdle real "idle-left" true
        let! log = readRunning home
        let last = fst (List.last log.Events)
        do! tickUntil "a snapshot has the marks" (fun log -> log.SnapshotEntry >= last)
    }

/// Replaces the PostgreSQL server by its promoted standby, which begins a new timeline.
let private failOver () =
    let server = PostgresServer.shared.Value
    let standby = server.StartStandby()
    standby.Stop()
    server.ReplaceBy(standby, true)

/// Writes the store, which takes over five minutes. Returns the time at which its last broker was killed, in
/// milliseconds since 1970.
let play (isPostgres: bool) (program: Program) =
    let start (intervalMs: int) =
        program.Start [ "--memory-limit"; "192MiB"; "--compaction-interval"; string intervalMs ]

    let session (intervalMs: int) (body: RealBroker -> IBroker -> Task<unit>) =
        task {
            use real = start intervalMs
            use client = new DistantBroker(real.Bootstrap)
            do! body real client
            real.Terminate() |> ignore
        }

    task {
        do! session 86_400_000 writeClients
        do! Task.Delay(TimeSpan.FromSeconds 301.0)
        do! session 500 (archiveClients program.Home)

        if isPostgres then
            do! failOver ()

        use real = start 86_400_000
        use client = new DistantBroker(real.Bootstrap)
        do! repeatCommit client "idle-moved"
        do! becomeIdle real "idle-in-entries" false
        real.Kill()
        return DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()
    }

/// Restores a copy of a directory that `play` has written. A restore renews the retention of archived groups.
let restore (archive: string) (program: Program) =
    task {
        let! source = fresh "file"
        do! source.Fill archive
        let! ran = program.Run [ "restore"; source.Engine; program.Home.Engine; "--yes" ]
        Expect.equal ran.exitCode 0 ran.error
        use real = program.Start [ "--compaction-interval"; "86400000" ]
        real.Kill()
        return DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()
    }

let private decodeSnapshot (log: LogContent) =
    let mutable reader = KafkaReader(log.Snapshot, 100_000_000)
    let header = LevelMark.ReadHeader<SnapshotHeader> &reader
    header, EventFrame.Read<ShardSnapshot> &reader

let private expectArchive (log: LogContent) (state: ShardSnapshot) =
    let kinds = set [ 0y; 1y; 2y ]
    Expect.equal (set [ for run in state.Archive -> run.Kind ]) kinds "runs of producers, transactional ids and groups"
    Expect.equal (set [ for row in eventsAfter<RecalledEvent> 0L log -> row.Kind ]) kinds "clients that have returned"
    Expect.exists state.Partitions (fun one -> one.AbortedPages.Length > 0) "pages of aborted transactions"
    Expect.all state.Groups (fun one -> one.GroupId <> "stays-archived") "a group is only in the archive"
    Expect.all state.Transactions (fun one -> one.TransactionalId <> "committed") "so is a transactional id"

    Expect.exists
        state.Partitions
        (fun one -> one.HighWatermark = 2L && one.PartitionIndex = 1 && one.Producers.Length = 0)
        "so is the producer of idempotent-1"

/// A mark is a complemented broker id, and a retention time of -1.
let private expectIdleMarks (log: LogContent) (state: ShardSnapshot) =
    let group name =
        state.Groups |> Seq.find (fun one -> one.GroupId = name)

    Expect.isLessThan ((group "idle-in-snapshot").Members[0].CommitBroker) 0L "an idle member in the snapshot"

    for name in [ "idle-in-snapshot"; "idle-left" ] do
        Expect.equal ((group name).Offsets[0].RetentionSeconds) -1 $"an idle offset of {name} in the snapshot"

    let commits = eventsAfter<OffsetsCommittedEvent> log.SnapshotEntry log
    let retentions = eventsAfter<OffsetRetentionSetEvent> log.SnapshotEntry log
    Expect.exists commits (fun one -> one.GroupId = "idle-in-entries" && one.Broker < 0L) "an idle member in an entry"
    Expect.exists commits (fun one -> one.GroupId = "idle-moved" && one.Broker = 0L) "a member that has moved"
    Expect.exists retentions (fun one -> one.Seconds = -1) "an idle offset in an entry"

/// Checks the stored form of an unused copy, since the responses of a broker do not show it.
let expectStored (isPostgres: bool) (home: Home) =
    task {
        let! log = readLog home "shard-0"
        let header, state = decodeSnapshot log
        expectArchive log state
        expectIdleMarks log state
        Expect.isGreaterThan (LineageCodec.Decode header.Lineage).Timelines.Length 1 "timelines of the log"

        if isPostgres then
            let! catalog = readLog home StoredLog.CatalogName
            let timelines = eventsAfter<StoreTimelineNotedEvent> 0L catalog
            Expect.equal [ for one in timelines -> one.Timeline ] [ 1L; 2L ] "timelines of the database"
            Expect.exists (eventsAfter<EpochStartedEvent> 0L catalog) _.IsRollback "the epoch of the failover"
    }

/// Brings the archived and the idle clients back.
let resume (desk: Desk) =
    task {
        let broker = HereBroker desk :> IBroker
        do! desk.Broker.Cluster.HousekeepAsync()

        for where in idempotent do
            let! id = producerOf broker where
            let! endOffset = listOffset broker 0y where -1L
            let! retried = produce broker null where (batchOf id 0)
            Expect.equal retried 0L "a retry of the first batch is a duplicate"
            let! next = produce broker null where (batchOf id (int endOffset))
            Expect.equal next endOffset "the next batch is appended"

        let! known = transactions broker
        let before = known |> Array.find (fun one -> one.TransactionalId = "committed")
        let! after = initialize broker "committed" 60_000
        Expect.equal after (before.ProducerId, before.ProducerEpoch + 1s) "the transactional id keeps its producer"

        for group in [ "stays-archived"; "idle-left"; "idle-in-snapshot"; "idle-in-entries" ] do
            let! committed = committedOffsets broker true group
            Expect.equal [ for _, (offset, _, _, _) in committed -> offset ] [ 1L ] $"{group} has not expired"

        // The other idle member commits a new offset next, in `GoingOn`.
        do! repeatCommit broker "idle-in-entries"
    }
