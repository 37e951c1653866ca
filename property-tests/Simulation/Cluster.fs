// Brokers of the simulated cluster through crashes and restarts, their store, and the connections of clients.
namespace Tansu.PropertyTests.Simulation

open System
open System.Collections.Generic
open System.Threading
open System.Threading.Tasks
open Tansu.Adapters.Compaction
open Tansu.Adapters.Groups
open Tansu.Adapters.Log
open Tansu.Adapters.Reading
open Tansu.Adapters.Stores
open Tansu.Adapters.Transactions
open Tansu.Domain

/// Settings of a run, drawn from its seed.
type Settings = {
    Brokers: int
    /// Number of shards. Partition p is on shard p modulo this.
    Shards: int
    Partitions: int
    IdempotentProducers: int
    PlainProducers: int
    Readers: int
    /// Number of members in the consumer group.
    Members: int
    /// Number of transactional ids.
    TransactionalIds: int
    /// Number of producers that take each transactional id, one after another.
    Takeovers: int
    TransactionsPerProducer: int
    TransactionTimeout: TimeSpan
    BatchesPerProducer: int
    /// Longest time that a producer waits between batches.
    LongestThought: TimeSpan
    InlinePayloadBytes: int
    /// Size of data objects that bundle batches; 0 for no bundles.
    DataObjectBytes: int
    ReadAheadBytes: int
    /// Age, by the collecting broker's clock, from which unreferenced data objects are deleted. Any value has to be
    /// safe.
    ObjectGrace: TimeSpan
    /// Retention and compaction of each partition. None stands for a topic that the brokers do not know.
    Cleanups: Cleanup voption[]
    CompactionLimits: CompactionLimits
    CompactionMemoryBytes: int64
    /// Time for which a broker claims compaction. With zero all brokers compact at any time.
    ClaimLease: TimeSpan
    /// Longest time between two compactions at a broker.
    LongestCompactionRest: TimeSpan
    /// True if brokers read each other's entries all the time.
    Follows: bool
    SnapshotEveryEntries: int
    CommitInterval: TimeSpan
    /// Time after which a broker answers a request with a timeout.
    BrokerPatience: TimeSpan
    Faults: Faults
    /// Mean time between crashes, pauses and disconnections; zero for none.
    MeanPeace: TimeSpan
    /// Longest pause of a broker.
    LongestPause: TimeSpan
    Control: Control
    /// True if the run writes out everything that happens.
    IsTold: bool
}

/// Partitions of a run. Each belongs to a topic of its own.
[<RequireQualifiedAccess>]
module Topics =
    let partition number : TopicPartition = {
        TopicId = TopicId(Guid(number + 1, 0s, 0s, 0uy, 0uy, 0uy, 0uy, 0uy, 0uy, 0uy, 0uy))
        Partition = number
    }

    let cleanup (settings: Settings) (topicId: TopicId) =
        Seq.tryFindIndex
            (fun number -> (partition number).TopicId = topicId)
            (seq { 0 .. settings.Cleanups.Length - 1 })
        |> function
            | Some number -> settings.Cleanups[number]
            | None -> ValueNone

/// Store of the cluster, and the judge that sees everything.
type World(scheduler: Scheduler, settings: Settings) =
    let space = ObjectSpace()
    let store = scheduler.NewProcess("store", TimeSpan.Zero)
    // Producers without transactions use smaller ids.
    let mutable producerIds = 1000L

    let logNames = Array.init settings.Shards (fun index -> $"shard-{index}")

    let judge =
        Judge(
            logNames,
            (fun () -> scheduler.Now),
            (fun name -> space.TryGet name),
            Topics.cleanup settings,
            settings.IsTold
        )

    do
        space.OnCreated <-
            fun name content ->
                for log in judge.Logs do
                    if name.StartsWith(ObjectLayout.entryPrefix log.LogName, StringComparison.Ordinal) then
                        log.OnEntryCreated(ObjectLayout.number name, content)
                    elif name.StartsWith(ObjectLayout.snapshotPrefix log.LogName, StringComparison.Ordinal) then
                        log.OnSnapshot(ObjectLayout.number name, content)

        space.OnDeleted <-
            fun name ->
                for log in judge.Logs do
                    if name.StartsWith(ObjectLayout.entryPrefix log.LogName, StringComparison.Ordinal) then
                        log.OnEntryDeleted(ObjectLayout.number name)
                    elif name.StartsWith(DataObjectName.Prefix log.LogName, StringComparison.Ordinal) then
                        log.OnObjectDeleted name

    member _.Scheduler = scheduler
    member _.Settings = settings
    member _.Space = space
    member _.Store = store
    member _.Judge = judge

    /// Sum of the work of all compactors.
    member val Compaction = CompactionCounts() with get, set

    /// Number of times that a broker was stopped while it compacted.
    member val StopsWhileCompacting = 0 with get, set

    /// Returns a new producer id. It stands for the catalog, which is not simulated and always available.
    member _.NextProducerId(asking: Process, _timeout: TimeSpan) : Task<int64> =
        task {
            do! Task.Delay(TimeSpan.FromMilliseconds(scheduler.Random.NextDouble() * 20.0), asking.Time)
            producerIds <- producerIds + 1L
            return producerIds
        }

    /// Faults that requests to the store meet at present.
    member val Faults = settings.Faults with get, set

/// Raised if no broker is there to answer.
exception NotThereException of unit

/// Shard of a broker between one start and the next crash.
[<Sealed; AllowNullLiteral>]
type BrokerShard(replica: ShardReplica, reader: RecordsReader, groups: GroupCoordinator, compactor: Compactor) =
    let mutable last: Published<ShardState> = null
    let mutable changes = 0

    member _.Replica = replica
    member _.Reader = reader
    member _.Groups = groups
    member _.Compactor = compactor

    /// Number of entries that the replica has applied since the last check.
    member val Taken = 0 with get, set

    /// Checks the published state if it has changed.
    member this.Check(judge: LogJudge, broker: string) =
        let current = replica.Current

        if not (obj.ReferenceEquals(current, last)) then
            changes <- changes + 1

            let isReload =
                isNull last || current.EntryNumber - last.EntryNumber > int64 this.Taken

            judge.OnPublished(broker, last, current, isReload || changes % 16 = 0)
            last <- current
            this.Taken <- 0

/// Broker through its crashes and restarts. It has real replicas and a faulty connection to the store.
[<Sealed; AllowNullLiteral>]
type Broker(number: int, cluster: World) =
    let scheduler = cluster.Scheduler
    let settings = cluster.Settings
    let mutable incarnation = 0

    member val Name = $"broker {number}" with get, set
    member val Process: Process = null with get, set

    /// Shards by number; null while the broker is down or starting.
    member val Shards: BrokerShard[] = null with get, set
    member val Transactions: TransactionCoordinator = null with get, set
    member val IsCut = false with get, set

    /// True while the broker compacts.
    member val IsCompacting = false with get, set

    member _.Incarnation = incarnation

    /// Returns the shard of a partition.
    member this.ShardOf(key: TopicPartition) =
        this.Shards[key.Partition % settings.Shards]

    /// Returns the shard of a group or a transactional id.
    member this.ShardOfName(key: string) =
        this.Shards[Placement.shardOfKey settings.Shards key]

    member private this.Watch(replica: ShardReplica, itsProcess: Process) =
        task {
            try
                do! replica.Completion
            with failure ->
                cluster.Judge.Violation $"{this.Name} ended: {failure.GetType().Name}: {failure.Message}"

            if obj.ReferenceEquals(itsProcess, this.Process) then
                this.Crash()
                this.Start()
        }

    /// Reports a violation if the group coordinator ends, which it must never do.
    member private this.WatchGroups(groups: GroupCoordinator) =
        task {
            try
                do! groups.Completion
            with failure ->
                cluster.Judge.Violation $"groups of {this.Name} ended: {failure.GetType().Name}: {failure.Message}"
        }

    /// Checks the published states, after every step of the broker.
    member this.Check() =
        if not (isNull this.Shards) then
            for index in 0 .. this.Shards.Length - 1 do
                this.Shards[index].Check(cluster.Judge.Logs[index], this.Name)

    member private this.OpenShard(index: int, itsProcess: Process, objects: IObjects) : Task<BrokerShard> =
        let random = scheduler.Random
        let judge = cluster.Judge.Logs[index]

        let note text =
            cluster.Judge.Note $"{this.Name}: {text}"

        let log =
            ObjectLog(judge.LogName, objects, itsProcess.Time, Controls.safeguard settings.Control)
            |> Controls.log settings.Control

        let blobs = ObjectBlobs objects |> Controls.blobs settings.Control

        let reader =
            RecordsReader(index, log, blobs, RecordCache 2000L, settings.ReadAheadBytes)

        let shardObserver = ShardObserver(reader, PartitionWaiters())
        let inner = shardObserver :> ICommitObserver<ShardEvent>
        let opened: BrokerShard ref = ref null

        let observer = {
            new ICommitObserver<ShardEvent> with
                member _.OnAppending(number, events, written) =
                    inner.OnAppending(number, events, written)

                member _.OnCommitted(number, events, isOwn) =
                    if not (isNull opened.Value) then
                        opened.Value.Taken <- opened.Value.Taken + 1

                    judge.OnCommitted(this.Name, number, events)
                    inner.OnCommitted(number, events, isOwn)

                member _.OnPublished events = inner.OnPublished events
                member _.OnSkipped() = inner.OnSkipped()
        }

        let options =
            ReplicaOptions(
                CommitInterval = settings.CommitInterval,
                InlinePayloadBytes = settings.InlinePayloadBytes,
                DataObjectBytes = settings.DataObjectBytes,
                SnapshotEveryEntries = settings.SnapshotEveryEntries,
                SnapshotLeastShareOfState = 0.0,
                TimeProvider = itsProcess.Time,
                Random = Random(random.Next()),
                OnNotice = note
            )

        let decider =
            let rules = {
                ProducerIdExpirationMs = 86_400_000L
                Groups = GroupSettings.Default
                Transactions = TransactionSettings.Default
            }

            ShardDecider(rules, FormatLevel.Lowest) |> Controls.decider settings.Control

        task {
            while isNull opened.Value do
                try
                    let! replica =
                        ShardReplica.OpenAsync(
                            log,
                            blobs,
                            decider,
                            ShardCodec(),
                            observer,
                            options,
                            CancellationToken.None
                        )

                    let groups =
                        GroupCoordinator(
                            replica,
                            GroupCoordinatorOptions(
                                InitialRebalanceDelay = TimeSpan.FromMilliseconds 200.0,
                                StoreTimeout = settings.BrokerPatience,
                                Random = Random(random.Next()),
                                TimeProvider = itsProcess.Time,
                                OnNotice = note
                            )
                        )

                    shardObserver.Groups <- groups

                    // Controls are there to show that the checks notice a fault, which needs no erasures.
                    let erasePeriod =
                        match settings.Control with
                        | Sound -> Nullable(TimeSpan.FromSeconds 60.0)
                        | _ -> Nullable()

                    let compactor =
                        Compactor(
                            replica,
                            reader,
                            log,
                            blobs,
                            Controls.cleanup settings.Control (Topics.cleanup settings),
                            CompactorOptions(
                                MemoryBytes = settings.CompactionMemoryBytes,
                                Limits = settings.CompactionLimits,
                                Grace = settings.ObjectGrace,
                                TrimGrace = ObjectLayout.grace,
                                ErasePeriod = erasePeriod,
                                ClaimLease = settings.ClaimLease,
                                StoreTimeout = settings.BrokerPatience,
                                TimeProvider = itsProcess.Time,
                                Random = Random(random.Next()),
                                OnNotice = note
                            )
                        )

                    shardObserver.Compactor <- compactor
                    opened.Value <- BrokerShard(replica, reader, groups, compactor)
                    this.WatchGroups groups |> ignore

                    if settings.Follows then
                        replica.Follow() |> ignore

                    this.Watch(replica, itsProcess) |> ignore
                with
                | :? StoreUnavailableException -> do! Task.Delay(TimeSpan.FromMilliseconds 300.0, itsProcess.Time)
                | failure ->
                    cluster.Judge.Violation $"{this.Name} cannot start: {failure.GetType().Name}: {failure.Message}"
                    do! Task.Delay(TimeSpan.FromSeconds 5.0, itsProcess.Time)

            return opened.Value
        }

    member this.Start() =
        incarnation <- incarnation + 1
        let random = scheduler.Random
        let skew = TimeSpan.FromMilliseconds(float (random.Next(-5000, 5000)))
        let itsProcess = scheduler.NewProcess($"{this.Name}.{incarnation}", skew)
        this.Process <- itsProcess

        let objects =
            FaultyObjects(
                scheduler,
                cluster.Space,
                cluster.Store,
                itsProcess,
                (fun () -> cluster.Faults),
                (fun () -> this.IsCut)
            )

        let start () =
            task {
                let opening = [|
                    for index in 0 .. settings.Shards - 1 -> this.OpenShard(index, itsProcess, objects)
                |]

                let shards = Array.zeroCreate opening.Length

                for index in 0 .. opening.Length - 1 do
                    let! shard = opening[index]
                    shards[index] <- shard

                let leaders = Placement.leaders shards.Length [| 1 .. settings.Brokers |]

                let coordinator =
                    new TransactionCoordinator(
                        Array.map (fun (shard: BrokerShard) -> shard.Replica) shards,
                        (fun timeout -> cluster.NextProducerId(itsProcess, timeout) |> ValueTask<int64>),
                        TransactionCoordinatorOptions(
                            IsLeaderOf = (fun shard -> leaders[shard] = number),
                            StoreTimeout = settings.BrokerPatience,
                            TimeProvider = itsProcess.Time,
                            OnNotice = (fun text -> cluster.Judge.Note $"{this.Name}: {text}")
                        )
                    )

                if obj.ReferenceEquals(itsProcess, this.Process) then
                    this.Transactions <- coordinator
                    this.Shards <- shards
            }

        scheduler.Spawn(itsProcess, start) |> ignore

        scheduler.Spawn(itsProcess, (fun () -> this.CompactNowAndThen itsProcess))
        |> ignore

    member this.Crash() =
        if not (isNull this.Process) then
            scheduler.Kill this.Process

        this.Shards <- null
        this.Transactions <- null
        this.IsCompacting <- false

    /// Deletes unreferenced objects by a list from before the log said how far collection goes. Only for the control
    /// CarelessCollector.
    member private this.CollectCarelessly(shard: BrokerShard, logName: string, itsProcess: Process) =
        task {
            let prefix = DataObjectName.Prefix logName
            let state = shard.Replica.Current.State

            let beforeMs =
                (itsProcess.Time.GetUtcNow() - settings.ObjectGrace).ToUnixTimeMilliseconds()

            let doomed = [|
                for found in cluster.Space.List(scheduler.NowTicks, prefix) do
                    match DataObjectName.TryGetTime(logName, found.Name) with
                    | true, namedAtMs when namedAtMs < beforeMs && not (state.Objects.ContainsKey found.Name) ->
                        found.Name
                    | _ -> ()
            |]

            if doomed.Length > 0 then
                let! _ =
                    shard.Replica.SubmitAsync(CollectObjects beforeMs, Payload.None, settings.BrokerPatience)

                Array.iter cluster.Space.Delete doomed
        }

    /// Compacts, and deletes old unreferenced objects, as housekeeping does.
    member private this.CompactNowAndThen(itsProcess: Process) =
        task {
            while true do
                do! Task.Delay(settings.LongestCompactionRest * scheduler.Random.NextDouble(), itsProcess.Time)
                let shards = this.Shards

                if not (isNull shards) then
                    this.IsCompacting <- true

                    for index in 0 .. shards.Length - 1 do
                        try
                            if settings.Control = CarelessCollector then
                                do! this.CollectCarelessly(shards[index], cluster.Judge.Logs[index].LogName, itsProcess)

                            let! counts = shards[index].Compactor.PassAsync CancellationToken.None
                            cluster.Compaction <- cluster.Compaction + counts
                        with
                        | :? StoreUnavailableException
                        | :? TimeoutException -> ()
                        | failure ->
                            cluster.Judge.Violation
                                $"compaction at {this.Name} fails: {failure.GetType().Name}: {failure.Message}"

                    if obj.ReferenceEquals(itsProcess, this.Process) then
                        this.IsCompacting <- false
        }

/// Brokers with their store and judge.
[<Sealed>]
type Cluster(scheduler: Scheduler, settings: Settings) as this =
    inherit World(scheduler, settings)

    let brokers = [| for number in 1 .. settings.Brokers -> Broker(number, this) |]

    do
        scheduler.AfterStep <-
            fun owner ->
                for broker in brokers do
                    if obj.ReferenceEquals(broker.Process, owner) then
                        broker.Check()

    member _.Brokers = brokers

    member _.AnyBroker() =
        brokers[scheduler.Random.Next brokers.Length]

    member _.Partition number = Topics.partition number

/// Connection of a client to one incarnation of a broker. Requests arrive in order or never. After a timeout the
/// client opens another connection.
[<Sealed>]
type Connection(cluster: Cluster, client: Process, broker: Broker) =
    let scheduler = cluster.Scheduler
    let target = broker.Process
    let requests = Queue<unit -> unit>()
    let mutable latest = 0L
    let mutable isRefused = false
    let mutable isClosed = false

    let chain =
        if cluster.Settings.Control = NoChains then
            null
        else
            CommandChain()

    let latency () =
        TimeSpan.FromMilliseconds(0.1 + scheduler.Random.NextDouble() * 3.0)

    /// Chain that keeps this connection's appends in their order.
    member _.Chain = chain

    /// True if the client has closed the connection. A handler asks this before it acts, because the client may have
    /// sent the request to another broker since.
    member _.IsClientGone = isClosed

    /// Closes the connection. The broker ignores requests that it has not read by then.
    member _.Close() = isClosed <- true

    /// Runs a request at the broker. Fails with `TimeoutException` if there is no answer in time.
    member _.Call(timeout: TimeSpan, request: Broker -> Task<'Reply>) : Task<'Reply> =
        let reply = TaskCompletionSource<'Reply>()

        let run () =
            task {
                try
                    // A broker listens only when it is ready, so it refuses a whole connection or nothing of it.
                    isRefused <- isRefused || isNull broker.Shards

                    if isRefused || isClosed then
                        raise (NotThereException())

                    let! answer = request broker
                    scheduler.After(client, latency (), (fun () -> reply.TrySetResult answer |> ignore))
                with failure ->
                    scheduler.After(client, latency (), (fun () -> reply.TrySetException failure |> ignore))
            }

        requests.Enqueue(fun () -> run () |> ignore)
        latest <- max latest (scheduler.NowTicks + latency().Ticks)

        scheduler.After(target, TimeSpan.FromTicks(latest - scheduler.NowTicks), fun () -> requests.Dequeue () ())

        scheduler.After(client, timeout, (fun () -> reply.TrySetException(TimeoutException()) |> ignore))
        reply.Task
