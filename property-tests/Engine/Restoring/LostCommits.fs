/// A store that loses its last commits: the chain of entries, the leader epoch, and the report of the loss.
module Tansu.PropertyTests.Restoring.LostCommits

open System
open Expecto
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Engine
open Tansu.Engine.Schemas
open Tansu.Log
open Tansu.PropertyTests.Restoring.World
open Tansu.PropertyTests.Stores.Helpers

let private timeout = TimeSpan.FromMinutes 1.0

let private storeOf (world: World) name =
    wait (world.Open.Invoke(world.Url name, StoreOptions.Default, none))

let private logOf world store name =
    wait ((storeOf world store).OpenLogAsync(name, none).AsTask())

let private entriesOf (log: IEventLog) =
    List.ofSeq (
        Threading.Tasks.TaskAsyncEnumerableExtensions.ToBlockingEnumerable(StoredLog(log).EntriesAsync(0L, none))
    )

/// Appends to each log of one store the entries with higher numbers from another, as replication does.
let private replicate world source target =
    let cluster = wait ((storeOf world source).FindClusterAsync(none).AsTask())

    wait ((storeOf world target).GetOrCreateClusterAsync(ReadOnlyMemory cluster, none).AsTask())
    |> ignore

    for name in [ "catalog"; "shard-0"; "shard-1"; "shard-2" ] do
        let from, into = logOf world source name, logOf world target name

        for number, head, length in wait (readAllHeads from (int64 (entriesOf into).Length)) do
            let outcome =
                wait (tryAppend into number head (wait (readPayload from number 0 length)))

            Expect.equal outcome AppendOutcome.Appended "replicated"

let private produce (world: World) (broker: Broker) partition count =
    for _ in 1..count do
        world.Clock.Pass 1L
        broker.Produce(broker.Topic "orders", partition, 0uy, "tea")

/// Runs a test with a broker on `source`, which has 4 records in partition 0. The store `replica` has only 2.
let private withLaggingReplica name (body: World -> Broker -> unit) =
    testCase name (fun () ->
        use world = new World(false)
        use source = new Broker(world, "source", timeline = 1L)
        source.Create("orders", 2, [])
        produce world source 0 2
        produce world source 1 1
        replicate world "source" "replica"
        produce world source 0 2
        body world source)

/// The offset at which a consumer from before the rollback has to continue, if it has read beyond it.
let private endOfFirstEpoch (broker: Broker) partition =
    let topic = broker.Topic "orders"
    let key: TopicPartition = { TopicId = topic.Id; Partition = partition }
    RememberedIds.endOfEpoch broker.Cluster.Catalog.EpochStarts 0 key (broker.Partition(topic, partition).HighWatermark)

let private lossesIn (broker: Broker) =
    broker.Notices |> List.filter _.StartsWith("Offsets")

let private lossOfTwo = [
    "Offsets 2 to 3 of orders-0 were lost by the store; new records reuse these offsets."
]

/// Writes three other records to the replica, and appends the last one to the source's different history.
let private mixHistories (world: World) =
    use other = new Broker(world, "replica")
    produce world other 0 3
    replicate world "replica" "source"

let private chain = [
    testCase "entries and snapshots of a cluster, its standby and its backup are chained" (fun () ->
        use world = new World(false)
        use source = new Broker(world, "source")
        source.Create("orders", 1, [])

        for round in 1..2 do
            produce world source 0 5

            let schema =
                SchemaRequest("AVRO", $$"""{"type":"fixed","name":"F","size":{{round}}}""", [||])

            wait (source.Cluster.Schemas.Registrar.RegisterAsync($"s{round}", schema))
            |> ignore

            Standbys.follow world source
            world.Copy("source", "backup", None, false) |> ignore

        for store, name in List.allPairs [ "source"; "standby"; "backup" ] [ "catalog"; "shard-0"; "schemas" ] do
            let entries = entriesOf (logOf world store name)

            Expect.notEqual (List.last entries).PreviousId (CommitId()) $"a link in {name} of {store}"

            for before, entry in List.pairwise entries do
                Expect.equal entry.PreviousId before.Id $"{name} of {store}"

        let log = logOf world "source" "shard-0"
        let snapshot = wait (log.LoadSnapshotAsync(Int64.MaxValue, none).AsTask())
        let last = entriesOf log |> List.find (fun entry -> entry.Number = snapshot.Number)
        let codec = EntryCodec<ShardState, ShardEvent>(ShardCodec(), "shard-0")

        Expect.equal (codec.DecodeSnapshot snapshot.Content).CommitId last.Id "the snapshot")

    withLaggingReplica "a running broker that meets an entry of another history stops" (fun world source ->
        mixHistories world
        Expect.throwsT<TimeoutException> (fun () -> produce world source 0 1) "no acknowledgement"
        Expect.throwsT<StoreRolledBackException> (fun () -> finish source.Cluster.Completion) "the reason"
        Expect.equal (source.Partition(source.Topic "orders", 0).HighWatermark) 4L "the entry is not applied")

    withLaggingReplica "a start, a backup and a check all reject a log that mixes two histories" (fun world _ ->
        mixHistories world
        let broken = "entry 5 of log shard-0 does not continue entry 4"

        let names (error: exn) =
            Expect.stringContains error.Message broken "the message"

        Expect.throwsC (fun () -> new Broker(world, "source") |> ignore) names
        Expect.throwsC (fun () -> world.Copy("source", "backup", None, false) |> ignore) names
        Expect.exists (Backups.check world "source") _.Problem.Contains(broken) "the check")

    testCase "without the chain, a check still finds an offset that was assigned twice" (fun () ->
        let chunk entry : Chunk = {
            BaseOffset = 0L
            LastOffset = 0L
            Source = InlineEntry entry
            Position = 0
            Length = 70
            MaxTimestampMs = 0L
        }

        let partition = { Partition.empty with Chunks = ChunkList.CreateRange [ chunk 1L; chunk 2L ] }
        let key: TopicPartition = { TopicId = TopicId Guid.Empty; Partition = 0 }
        let state = { Shard.initial with Partitions = Shard.initial.Partitions.SetItem(key, partition) }
        let findings = ResizeArray<string>()
        Checking.HistoryCheck.FindReusedOffsets("shard-0", state, Action<string> findings.Add)
        Expect.stringContains (Seq.exactlyOne findings) "assigns offset 0 twice" "the finding")
]

let private epochs = [
    withLaggingReplica
        "the first broker on a new timeline begins the epoch, whatever its clock shows"
        (fun world source ->
            let before = source.Cluster.Summarize()

            do
                world.Clock.SkewMs <- -3_600_000L
                use first = new Broker(world, "replica", timeline = 2L)
                produce world first 0 3
                world.Clock.SkewMs <- 0L

            use late = new Broker(world, "replica", timeline = 2L, before = before)
            Expect.equal late.Cluster.Catalog.EpochStarts.Length 1 "epochs"
            Expect.equal (endOfFirstEpoch late 0, endOfFirstEpoch late 1) (2L, 1L) "the ends of the old epoch"
            Expect.equal (lossesIn late) lossOfTwo "the report")

    withLaggingReplica "without a new timeline, a broker that saw the lost commits reports them" (fun world source ->
        let before = source.Cluster.Summarize()

        do
            use unaware = new Broker(world, "replica", timeline = 1L)
            produce world unaware 0 3

        for _ in 1..2 do
            use late = new Broker(world, "replica", timeline = 1L, before = before)
            Expect.equal (lossesIn late) lossOfTwo "the report"
            Expect.equal late.Cluster.Catalog.EpochStarts.Length 1 "epochs"
            Expect.equal (endOfFirstEpoch late 0) 2L "the shortened partition"
            produce world late 1 1

            Expect.equal
                (endOfFirstEpoch late 1)
                (late.Partition(late.Topic "orders", 1).HighWatermark)
                "the other one")

    withLaggingReplica "a running broker reloads when another one begins an epoch" (fun world source ->
        use unaware = new Broker(world, "replica")
        use _late = new Broker(world, "replica", before = source.Cluster.Summarize())
        unaware.Create("other", 1, [])
        Expect.throwsT<StoreRolledBackException> (fun () -> finish unaware.Cluster.Completion) "the reason")

    testCase "an old cluster notes its timeline as it rises, and begins no epoch" (fun () ->
        use world = new World(false)
        use source = new Broker(world, "source", level = 3, timeline = 1L)
        Expect.equal source.Cluster.Catalog.StoreTimeline 1L "the timeline"
        Expect.isEmpty source.Cluster.Catalog.EpochStarts "epochs")

    withLaggingReplica
        "a standby and a backup keep lost records after the source has reused their offsets"
        (fun world source ->
            Standbys.follow world source
            world.Copy("source", "backup", None, false) |> ignore
            world.Clock.Pass 5000L
            use reloaded = new Broker(world, "replica", timeline = 2L)
            produce world reloaded 0 30
            reloaded.Forget 0L

            let names (error: exn) =
                Expect.stringContains error.Message "the offsets 2 to 3 of orders-0" "the reason"

            Expect.throwsC (fun () -> Standbys.follow world reloaded) names
            Expect.throwsC (fun () -> world.Copy("replica", "backup", None, false) |> ignore) names
            use _promoted = Standbys.promote world

            let lost =
                wait (Standby.LostRecords.FindAsync(world.Place "replica", world.Place "standby", none))

            Expect.equal
                [ for one in lost -> one.FirstOffset, one.LastOffset ]
                [ 2L, 31L ]
                "a promotion discards the new records")

    withLaggingReplica "a standby keeps following after a failover without loss" (fun world source ->
        Standbys.follow world source

        use reloaded =
            new Broker(world, "source", timeline = 2L, before = source.Cluster.Summarize())

        Expect.isEmpty (lossesIn reloaded) "the report"
        produce world reloaded 0 1
        Standbys.follow world reloaded
        use promoted = Standbys.promote world
        Expect.equal (promoted.Read(promoted.Topic "orders", 0)).Length 5 "the records"
        Expect.equal promoted.Cluster.Catalog.StoreTimeline 0L "the source's timeline is not copied")
]

let private transactions = [
    for lostPart in [ "nothing"; "a record"; "its beginning"; "one epoch"; "two epochs" ] do
        withLaggingReplica
            $"an open transaction is aborted only if it is incomplete: it has lost {lostPart}"
            (fun world source ->
                let replicateIf part =
                    if lostPart = part then
                        replicate world "source" "replica"

                let coordinator, topic = source.Cluster.Transactions, source.Topic "orders"

                for part in [ "two epochs"; "one epoch"; "its beginning" ] do
                    wait (coordinator.InitializeAsync("pay", 60_000, -1L, -1s, timeout)) |> ignore
                    replicateIf part

                let producer = coordinator.Find "pay"

                let addition: TransactionAddition = {
                    ProducerId = producer.ProducerId
                    ProducerEpoch = producer.ProducerEpoch
                    Partitions = [|
                        struct ({ TopicId = topic.Id; Partition = 1 }, source.Cluster.ShardOf(topic, 1).Index)
                    |]
                    Groups = [||]
                    BumpsEpoch = false
                }

                wait (coordinator.AddAsync("pay", addition, timeout)) |> ignore
                replicateIf "a record"
                source.Produce(topic, 1, 0uy, "debit", (producer.ProducerId, 0, (coordinator.Find "pay").Number))
                replicateIf "nothing"

                use reloaded =
                    new Broker(world, "replica", timeline = 2L, before = source.Cluster.Summarize())

                let reply = wait (reloaded.Cluster.Transactions.AddAsync("pay", addition, timeout))
                Expect.equal reply.IsInTransaction (lostPart = "nothing") "the producer can continue"
                let epoch = (reloaded.Cluster.Transactions.Find "pay").ProducerEpoch
                Expect.equal (epoch > producer.ProducerEpoch) (lostPart <> "nothing") "its epoch cannot return")
]

let tests = testList "lost commits" (chain @ epochs @ transactions)
