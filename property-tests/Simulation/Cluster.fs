// Brokers of the simulated cluster through crashes and restarts, and their store.
namespace Tansu.PropertyTests.Simulation

open System
open System.Collections.Generic
open System.Threading
open System.Threading.Tasks
open Tansu.Engine.Background
open Tansu.Engine.Compaction
open Tansu.Engine.Groups
open Tansu.Adapters.Links
open Tansu.Log
open Tansu.Engine.Reading
open Tansu.Adapters.Stores
open Tansu.Engine.Transactions
open Tansu.Domain

/// Store of the cluster, and the judge that sees everything.
type World(scheduler: Scheduler, settings: Settings) =
    let space = ObjectSpace()
    let objects = StoredObjects(scheduler, settings, space)
    let store = scheduler.NewProcess("store", TimeSpan.Zero)

    let logNames = Array.init settings.Shards (fun index -> $"shard-{index}")

    let judge =
        Judge(
            logNames,
            settings.FirstShards,
            (fun () -> scheduler.Now),
            objects.TryGet,
            Topics.cleanup settings,
            settings.IsTold
        )

    let catalog = CatalogJudge(Topics.catalogSettings settings, judge)
    let wires = Wires(scheduler, judge.Findings, settings.Links.LinkFaults)
    let ports = Dictionary<string, LinkPort>()
    let linkChecks = LinkChecks judge

    do
        for log in judge.Logs do
            log.OnEntry <- fun writer events -> linkChecks.OnEntry(log.LogName, writer, events)

        space.OnCreated <-
            fun name content ->
                catalog.OnCreated(name, content)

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

        objects.Watch judge.Findings

    member _.Scheduler = scheduler
    member _.Settings = settings
    member _.Space = space
    member _.Objects = objects
    member _.Store = store
    member _.Judge = judge
    member _.CatalogJudge = catalog
    member _.Wires = wires
    member _.LinkChecks = linkChecks

    /// Makes the port for the links of a broker's process.
    member _.NewPort(broker: int, owner: Process) =
        new LinkPort(wires, ports, broker, owner, LinkControls.tamper settings.Control)

    /// Sum of the work of all compactors.
    member val Compaction = CompactionCounts() with get, set

    /// Number of times that a broker was stopped while it compacted.
    member val StopsWhileCompacting = 0 with get, set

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

    /// The objects of both stores.
    member val Blobs: IBlobStore = null with get, set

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
    let mutable shardSet = Unchecked.defaultof<Tansu.Engine.ShardSet>
    let mutable port: LinkPort = null
    let mutable peers: Peers = null
    let mutable isStopping = false
    let mutable checkedCatalog: Published<CatalogState> = null

    member val Name = $"broker {number}" with get, set
    member val Process: Process = null with get, set

    /// Shards by number; null while the broker is down or starting.
    member val Shards: BrokerShard[] = null with get, set
    member val Catalog: CatalogReplica = null with get, set
    member val ProducerIds: ProducerIdSource = null with get, set
    member val Transactions: TransactionCoordinator = null with get, set
    member val IsCut = false with get, set

    /// True while the broker compacts.
    member val IsCompacting = false with get, set

    member _.Number = number
    member _.Incarnation = incarnation

    /// Returns a shard. If the broker has not opened it, it reads the catalog, and the client has to ask again.
    member this.ShardAt(index: int) : BrokerShard =
        if index >= this.Shards.Length then
            cluster.Judge.Findings.Count "requests for a shard that the broker has not opened"
            this.Catalog.CatchUpAsync settings.BrokerPatience |> ignore
            raise (NotThereException())

        this.Shards[index]

    /// Links of the broker's process; null for a broker without links.
    member _.Peers = peers

    /// Id of the broker's process on its links; empty for a broker without links.
    member _.Id = if isNull peers then Guid.Empty else peers.Self.Id

    /// Returns the shard of a partition.
    member this.ShardOf(key: TopicPartition) =
        this.ShardAt(key.Partition % settings.Shards)

    /// Returns the number of a partition's shard, if the broker has opened it.
    member this.ShardNumberOf(key: TopicPartition) =
        Array.IndexOf(this.Shards, this.ShardOf key)

    /// Returns the shard of a group or a transactional id.
    member this.ShardOfName(key: string) =
        this.Shards[Placement.shardOfKey settings.FirstShards key]

    /// Takes a producer id, as InitProducerId does.
    member this.NextProducerId(timeout: TimeSpan) : Task<int64> =
        task {
            let! producerId = this.ProducerIds.NextAsync timeout
            cluster.CatalogJudge.OnProducerId(this.Name, producerId)
            return producerId
        }

    /// Drops deleted topics from the shards.
    member this.FinishRemovals(topics: Topic seq) : Task =
        task {
            do! shardSet.KeepUpAsync settings.BrokerPatience
            do! Tansu.Adapters.TopicRemoval.FinishAsync(this.Catalog, shardSet, topics, settings.BrokerPatience)
        }

    member private this.Watch(completion: Task, itsProcess: Process) =
        task {
            try
                do! completion
            with failure ->
                cluster.Judge.Violation $"{this.Name} ended: {failure.GetType().Name}: {failure.Message}"

            if obj.ReferenceEquals(itsProcess, this.Process) && not isStopping then
                this.Crash()
                this.Start()
        }

    /// Reports a violation if the group coordinator ends, which it must never do.
    member private this.WatchGroups(runner: JobRunner) =
        task {
            try
                do! runner.Completion
            with failure ->
                cluster.Judge.Violation $"groups of {this.Name} ended: {failure.GetType().Name}: {failure.Message}"
        }

    /// Checks the published states, after every step of the broker.
    member this.Check() =
        if not (isNull this.Shards) then
            for index in 0 .. this.Shards.Length - 1 do
                this.Shards[index].Check(cluster.Judge.Logs[index], this.Name)

            if not (obj.ReferenceEquals(this.Catalog.Current, checkedCatalog)) then
                checkedCatalog <- this.Catalog.Current
                cluster.CatalogJudge.OnPublished(this.Name, checkedCatalog)

            if settings.FirstShards + shardSet.Catalog.AddedShards > this.Shards.Length then
                cluster.Judge.Violation $"{this.Name} serves a catalog whose shards it has not opened"

    member private this.ReplicaOptions(itsProcess: Process, writerPlace: int) =
        ReplicaOptions(
            CommitInterval = settings.CommitInterval,
            InlinePayloadBytes = settings.InlinePayloadBytes,
            DataObjectBytes = settings.DataObjectBytes,
            SnapshotEveryEntries = settings.SnapshotEveryEntries,
            SnapshotLeastShareOfState = 0.0,
            Peers = peers,
            WriterPlace = writerPlace,
            ForwardedBytes = settings.Links.ForwardedBytes,
            WriterPatience = settings.Links.WriterPatience,
            TimeProvider = itsProcess.Time,
            Random = Random(scheduler.Random.Next()),
            OnNotice = (fun text -> cluster.Judge.Note $"{this.Name}: {text}")
        )

    /// Repeats a step of the start until it succeeds.
    member private this.Insist<'Result>(itsProcess: Process, step: unit -> Task<'Result>) : Task<'Result> =
        task {
            let mutable result = ValueNone

            while result.IsNone do
                try
                    let! made = step ()
                    result <- ValueSome made
                with
                | :? StoreUnavailableException
                | :? TimeoutException -> do! Task.Delay(TimeSpan.FromMilliseconds 300.0, itsProcess.Time)
                | failure ->
                    cluster.Judge.Violation $"{this.Name} cannot start: {failure.GetType().Name}: {failure.Message}"
                    do! Task.Delay(TimeSpan.FromSeconds 5.0, itsProcess.Time)

            return result.Value
        }

    /// Opens the catalog, and creates the run's topics if it does not have them. Several brokers may try at once.
    member private this.OpenCatalog
        (itsProcess: Process, objects: IObjects, observer: Tansu.Engine.ShardSet)
        : Task<CatalogReplica> =
        let rules = Topics.catalogSettings settings
        let options = this.ReplicaOptions(itsProcess, 0)
        let topics = Topics.toCreate settings

        // Controls take safeguards only from the shards, so that the checks of the shards have to notice them.
        let log =
            ObjectLog(CatalogJudge.LogName, objects, itsProcess.Time, Controls.safeguard Sound)

        let openReplica () =
            CatalogReplica
                .OpenAsync(
                    log,
                    ObjectBlobs objects,
                    CatalogDecider(rules, FormatLevel.Lowest),
                    CatalogCodec rules,
                    observer,
                    options,
                    CancellationToken.None
                )
                .AsTask()

        let createTopics (replica: CatalogReplica) () =
            task {
                let known = replica.Current.State.TopicsById

                if topics |> Array.exists (fun topic -> not (known.ContainsKey topic.Id)) then
                    let! _ =
                        replica.SubmitAsync(CreateTopics(topics, false), Payload.None, settings.BrokerPatience)

                    Topics.expectIn settings replica.Current.State
            }

        task {
            let! replica = this.Insist(itsProcess, openReplica)
            this.Watch(replica.Completion, itsProcess) |> ignore
            do! this.Insist(itsProcess, createTopics replica)
            return replica
        }

    member private this.OpenShard
        (index: int, itsProcess: Process, objects: IObjects, catalog: Task<CatalogReplica>)
        : Task<BrokerShard> =
        let random = scheduler.Random
        let judge = cluster.Judge.Logs[index]

        let note text =
            cluster.Judge.Note $"{this.Name}: {text}"

        let log =
            ObjectLog(judge.LogName, objects, itsProcess.Time, Controls.safeguard settings.Control)
            |> Controls.log settings.Control

        let firstBlobs = ObjectBlobs objects |> Controls.blobs settings.Control

        let blobs, payloadBlobs =
            let isHealed () = cluster.Faults = Faults.none
            cluster.Objects.Connect(firstBlobs, cluster.Store, itsProcess, isHealed, cluster.Judge.Findings)

        let reader =
            let cache = RecordCache(2000L, Ahead = ReadAheadBuffer(3000L, itsProcess.Time))
            RecordsReader(index, log, blobs, cache, settings.ReadAheadBytes)

        let shardObserver = Tansu.Engine.ShardObserver(reader, PartitionWaiters())
        let inner = shardObserver :> ICommitObserver<ShardEvent>
        let opened: BrokerShard ref = ref null

        let observer = {
            new ICommitObserver<ShardEvent> with
                member _.OnAppending(number, events, written) =
                    inner.OnAppending(number, events, written)

                member _.OnCommitted(number, events, isPrepared) =
                    if not (isNull opened.Value) then
                        opened.Value.Taken <- opened.Value.Taken + 1

                        if isPrepared && not opened.Value.Replica.IsWriter then
                            cluster.Judge.Findings.Count "entries pushed"

                    judge.OnCommitted(this.Name, number, events)
                    inner.OnCommitted(number, events, isPrepared)

                member _.OnPublished(events, isOwn) = inner.OnPublished(events, isOwn)
                member _.OnSkipped() = inner.OnSkipped()
        }

        let options = this.ReplicaOptions(itsProcess, index)

        let cleanup (topicId: TopicId) =
            if catalog.IsCompletedSuccessfully then
                Topics.cleanupIn catalog.Result.Current.State topicId
            else
                ValueNone

        let decider =
            let rules = {
                ProducerIdExpirationMs = 86_400_000L
                Groups = GroupSettings.Default
                Transactions = TransactionSettings.Default
            }

            ShardDecider(rules, FormatLevel.Lowest) |> Controls.decider settings.Control

        let onRead (_: Func<Task>) (_: CancellationToken) =
            cluster.Judge.Findings.Count "added shards that are read at their first use"
            opened.Value.Compactor.OnLogRead()
            Task.CompletedTask

        let openReplica () =
            let codec = ShardCodec()

            if index < settings.FirstShards then
                ShardReplica.OpenAsync(log, payloadBlobs, decider, codec, observer, options, CancellationToken.None)
            else
                ShardReplica.OpenUnread(log, payloadBlobs, decider, codec, observer, options, Func<_, _, _> onRead)
                |> ValueTask<ShardReplica>

        let openOnce () =
            task {
                let! replica = openReplica ()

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
                let runner = new JobRunner(Tansu.Engine.CommonOptions(TimeProvider = itsProcess.Time))
                runner.Start(Stage.Coordination, ReadOnlySpan [| groups.Job |])

                // Controls are there to show that the checks notice a fault, which needs no erasures.
                let erasePeriod =
                    match settings.Control with
                    | Sound -> Nullable(TimeSpan.FromSeconds 60.0)
                    | _ -> Nullable()

                // Without time to rest, a pass runs its jobs side by side.
                let isHurried = settings.Control = Sound && settings.SnapshotEveryEntries % 2 = 0

                let newCompactor () =
                    Compactor(
                        replica,
                        reader,
                        log,
                        blobs,
                        Controls.cleanup settings.Control cleanup,
                        CompactorOptions(
                            MemoryBytes = settings.CompactionMemoryBytes,
                            Limits = settings.CompactionLimits,
                            Shelving = settings.Shelving,
                            Grace = settings.ObjectGrace,
                            TrimGrace = ObjectLayout.grace,
                            ErasePeriod = erasePeriod,
                            ClaimLease = settings.ClaimLease,
                            MostRest =
                                (if isHurried then
                                     TimeSpan.Zero
                                 else
                                     CompactorOptions().MostRest),
                            StoreTimeout = settings.BrokerPatience,
                            TimeProvider = itsProcess.Time,
                            Random = Random(random.Next()),
                            OnNotice = note
                        )
                    )

                let compactor = newCompactor ()

                if isHurried then
                    let other = newCompactor ()

                    let helper = {
                        new IMergeHelper with
                            member _.MergeAsync job =
                                other.HelpAsync(job, CancellationToken.None)
                    }

                    compactor.Helpers <- fun () -> [| helper |]

                shardObserver.Compactor <- compactor
                opened.Value <- BrokerShard(replica, reader, groups, compactor, Blobs = blobs)
                this.WatchGroups runner |> ignore

                if settings.Follows then
                    replica.Follow() |> ignore

                this.Watch(replica.Completion, itsProcess) |> ignore
                return opened.Value
            }

        this.Insist(itsProcess, openOnce)

    member this.Start() =
        incarnation <- incarnation + 1
        let random = scheduler.Random
        let skew = TimeSpan.FromMilliseconds(float (random.Next(-5000, 5000)))
        let itsProcess = scheduler.NewProcess($"{this.Name}.{incarnation}", skew)
        this.Process <- itsProcess
        isStopping <- false

        if number > settings.Brokers - settings.Links.Linked then
            let id = Array.zeroCreate<byte> 16
            random.NextBytes id
            port <- cluster.NewPort(number, itsProcess)
            peers <- new Peers(port, Guid id, "", itsProcess.Time, (fun text -> cluster.Judge.Note $"{this.Name}: {text}"))
            cluster.LinkChecks.OnLinked this.Id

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
                let opened = Dictionary<int, BrokerShard>()
                let openingCatalog: Task<CatalogReplica> ref = ref null

                let openShard index (_: int) (_: CancellationToken) =
                    task {
                        let! shard = this.OpenShard(index, itsProcess, objects, openingCatalog.Value)
                        opened[index] <- shard

                        return
                            Tansu.Engine.ClusterShard(
                                index,
                                shard.Replica,
                                shard.Reader,
                                shard.Groups,
                                shard.Compactor,
                                GroupRecords = null
                            )
                    }

                let options =
                    Tansu.Engine.ClusterOptions(
                        AdvertisedHost = this.Name,
                        AdvertisedPort = 0,
                        TimeProvider = itsProcess.Time
                    )

                let shards =
                    new Tansu.Engine.ShardSet(
                        Topics.catalogSettings settings,
                        options,
                        Func<_, _, _, _> openShard,
                        HasDataStore = true
                    )

                openingCatalog.Value <- this.OpenCatalog(itsProcess, objects, shards)
                do! shards.StartAsync(openingCatalog.Value, CancellationToken.None)
                let! catalog = openingCatalog.Value

                let learnShards (timeout: TimeSpan) : Task =
                    task {
                        do! catalog.CatchUpAsync timeout
                        do! shards.KeepUpAsync timeout
                    }

                let leaders = Placement.leaders settings.Shards [| 1 .. settings.Brokers |]

                let coordinator =
                    TransactionCoordinator(
                        shards,
                        (fun timeout -> this.NextProducerId timeout |> ValueTask<int64>),
                        TransactionCoordinatorOptions(
                            IsLeaderOf = (fun shard -> leaders[shard] = number),
                            FirstShards = Nullable settings.FirstShards,
                            LearnShardsAsync = Func<_, _> learnShards,
                            StoreTimeout = settings.BrokerPatience,
                            TimeProvider = itsProcess.Time,
                            OnNotice = (fun text -> cluster.Judge.Note $"{this.Name}: {text}")
                        )
                    )

                (new JobRunner(options)).Start(Stage.Coordination, ReadOnlySpan [| coordinator.Job |])

                if obj.ReferenceEquals(itsProcess, this.Process) then
                    this.Catalog <- catalog
                    this.ProducerIds <- ProducerIdSource(catalog, settings.ProducerIdBlockSize)
                    this.Transactions <- coordinator
                    shardSet <- shards
                    this.Shards <- [||]
                    shards.ForEach(fun shard -> this.Shards <- Array.append this.Shards [| opened[shard.Index] |])
                    this.RemoveTopicsNowAndThen itsProcess |> ignore

                    if not (isNull peers) then
                        peers.Start(number, null)
            }

        scheduler.Spawn(itsProcess, start) |> ignore

        scheduler.Spawn(itsProcess, (fun () -> this.CompactNowAndThen itsProcess))
        |> ignore

    member this.Crash() =
        if not (isNull this.Process) then
            scheduler.Kill this.Process

        if not (isNull port) then
            port.Crash(withMachine = (not isStopping && scheduler.Random.Next 3 = 0))

        this.Shards <- null
        this.Transactions <- null
        this.IsCompacting <- false

    /// Finishes the running commands, says goodbye on the links and ends, as `Cluster.StopAsync` does.
    member this.StopInOrder(grace: TimeSpan, onEnded: unit -> unit) =
        let stop () =
            task {
                for shard in this.Shards do
                    shard.Groups.Stop()

                let stopping = [
                    this.Catalog.StopAsync grace
                    for shard in this.Shards do
                        shard.Replica.StopAsync grace
                ]

                for one in stopping do
                    do! one

                if not (isNull peers) then
                    do! peers.StopAsync(grace / 4.0)
                    cluster.Judge.Findings.Count "linked brokers stopped in order"

                this.Crash()
                onEnded ()
            }

        if not (isNull this.Shards) && not isStopping then
            cluster.Judge.Note $"{this.Name} stops in order"
            isStopping <- true
            scheduler.Spawn(this.Process, stop) |> ignore

    /// Reads the catalog, and finishes deletions of topics that other brokers have left, as housekeeping does.
    member private this.RemoveTopicsNowAndThen(itsProcess: Process) : Task<unit> =
        task {
            while true do
                do! Task.Delay(TimeSpan.FromSeconds(scheduler.Random.NextDouble() * 60.0), itsProcess.Time)

                try
                    do! this.Catalog.CatchUpAsync settings.BrokerPatience
                    do! this.FinishRemovals this.Catalog.Current.State.TopicsBeingRemoved.Values
                with
                | :? StoreUnavailableException
                | :? TimeoutException -> ()
        }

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
                            do! StoredObjects.Move(shards[index].Blobs, cluster.Judge.Logs[index].LogName)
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
