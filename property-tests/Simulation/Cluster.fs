// The world around the simulated brokers: buckets, network and judges. Each broker is the runtime that ships.
namespace Tansu.PropertyTests.Simulation

open System
open System.Collections.Generic
open System.Threading
open System.Threading.Tasks
open Tansu.Lake.Storage
open Tansu.Adapters.Stores
open Tansu.Broker.Runtime
open Tansu.CommandLine
open Tansu.Domain
open Tansu.Engine
open Tansu.Log

type Engine = Tansu.Engine.Cluster

/// Buckets of the cluster, and the judges that see everything.
type World(scheduler: Scheduler, settings: Settings) =
    let findings = Findings((fun () -> scheduler.Now), settings.IsTold)

    let bucket name =
        Bucket($"s3://{name}", scheduler, findings.Count)

    let first, data, lake, copy =
        bucket "first", bucket "data", bucket "lake", bucket "copy"

    let tryGetObject (name: string) =
        match first.Find $"blobs/{name}" |> Option.orElse (data.Find $"blobs/{name}") with
        | Some found -> found.Content
        | None -> null

    let topics = TopicFacts(Controls.cleanupAsked settings.Control)

    let judge =
        Judge(findings, topics, settings.Shards, settings.FirstShards, settings.FirstLevel, tryGetObject)

    let catalog = CatalogJudge(settings.FirstShards, settings.FirstLevel, judge)
    let wires = Wires(scheduler, findings, settings.Links.LinkFaults)
    let ports = Dictionary<string, LinkPort>()
    let linkChecks = LinkChecks judge

    let logOf (name: string) =
        judge.Logs |> Array.find (fun log -> log.LogName = name)

    let deleted = HashSet<string>()

    /// Checks that a repeated write changes no object, and gives the log no deleted one back. A deleted object that is
    /// written again is a stray, and the end of the run checks that it has left.
    let onObjectWritten log (name: string) (content: byte[]) =
        match tryGetObject name with
        | null when deleted.Contains name ->
            findings.Count "deleted objects written again in vain"

            if (logOf log).Storage.Needed.Contains name then
                findings.Violation $"the deleted object {name} comes back"
        | null -> ()
        | stored when stored <> content -> findings.Violation $"{name} is written again with other bytes"
        | _ -> ()

    let onWritten key content =
        match key with
        | EntryKey("catalog", number) -> catalog.OnEntryCreated(number, content)
        | SnapshotKey("catalog", _) -> catalog.OnSnapshot(headOf content)
        | EntryKey(log, number) when log <> "schemas" -> (logOf log).OnEntryCreated(number, content)
        | SnapshotKey(log, number) when log <> "schemas" -> (logOf log).OnSnapshot(number, headOf content)
        | ObjectKey(log, name) -> onObjectWritten log name content
        | _ -> ()

    let onDeleted key =
        match key with
        | EntryKey(("catalog" | "schemas"), _) -> ()
        | EntryKey(log, number) -> (logOf log).OnEntryDeleted number
        | ObjectKey(log, name) ->
            deleted.Add name |> ignore
            (logOf log).OnObjectDeleted name
        | _ -> ()

    do
        for log in judge.Logs do
            log.OnEntry <-
                fun writer events ->
                    linkChecks.OnEntry(log.LogName, writer, events)

                    for event in events do
                        match event with
                        | BatchAppended batch when (data.Find $"blobs/{batch.DataObject}").IsSome ->
                            findings.Count "payloads for the data store"
                        | _ -> ()

        first.OnWritten <- onWritten
        data.OnWritten <- onWritten
        data.OnDeleted <- onDeleted

        first.OnDeleted <-
            fun key ->
                match data.Find key with
                | None -> onDeleted key
                | Some moved when moved.Content = (first.Find key).Value.Content ->
                    findings.Count "objects moved to the data store"
                | Some _ -> findings.Violation $"{key} has other bytes in the data store"

    member _.Scheduler = scheduler
    member _.Settings = settings
    member _.First = first
    member _.Data = data
    member _.Lake = lake
    member _.Copy = copy
    member _.Judge = judge
    member _.CatalogJudge = catalog
    member _.Wires = wires
    member val Tcp = Tcp scheduler
    member _.LinkChecks = linkChecks

    /// Returns the content of an object in either store; null if there is none.
    member _.TryGetObject name = tryGetObject name

    /// True once the trouble has ended.
    member val IsHealed = false with get, set

    /// Faults that requests to a bucket meet at present. The data store is away for 20 s of each minute.
    member this.FaultsOf(bucket: Bucket) =
        if this.IsHealed then
            Faults.none
        elif bucket.Url = first.Url then
            settings.Faults
        elif bucket.Url = data.Url && int scheduler.Now.TotalSeconds % 60 / 20 = 1 then
            Faults.away
        else
            settings.OtherFaults

    /// Makes a process for the product's code, which has no synchronization context.
    member _.NewProgram(name: string, clockSkew: TimeSpan) =
        let made = scheduler.NewProcess(name, clockSkew)
        made.HasContext <- false
        made

    /// Makes the port for the links of a broker's process.
    member _.NewPort(broker: int, owner: Process) =
        new LinkPort(wires, ports, broker, owner, LinkControls.tamper settings.Control)

    /// Opens the real S3 store on a bucket, with limits that the few records of a run reach.
    member _.OpenStore(bucket: Bucket, line: Line, options: StoreOptions, token) : Task<IStore> =
        task {
            let options =
                Determinism.set (options.``<Clone>$`` ()) [
                    nameof options.RequestTimeout, box settings.RequestTimeout
                    nameof options.Hedges, settings.Has Feature.Hedging
                    nameof options.S3TrimGrace, TimeSpan.FromSeconds 30.0
                ]

            let! store = S3Store.OpenAsync(BucketPlace(bucket, line), options, null, token)
            let limits = store.Limits

            Determinism.set limits [
                nameof limits.NeedsVerification, box false
                nameof limits.LargePayloadBytes, 300
                nameof limits.InlinePayloadBytes, settings.InlinePayloadBytes
                nameof limits.DataObjectBytes, settings.DataObjectBytes
                nameof limits.ReadAheadBytes, settings.ReadAheadBytes
                nameof limits.SnapshotEveryEntries, settings.SnapshotEveryEntries
            ]
            |> ignore

            return store :> IStore
        }

    /// Lists the options of a broker that differ from the product's.
    member internal _.OptionsOf(number: int, tuning: Tuning) : (string * obj) list =
        let has, options = settings.Has, Unchecked.defaultof<ClusterOptions>

        // After a hold, the ledger's garbage rests for a part of this time, which must not outlast the run.
        let eraseMinutes =
            if has Feature.Erasure || has Feature.Copies then
                3.0
            else
                1440.0

        [
            nameof options.ClusterId, "simulated"
            nameof options.ShardCount, settings.FirstShards
            nameof options.NewClusterLevel, settings.FirstLevel
            if has Feature.OneAddress then
                nameof options.AdvertisedHost, "brokers"
            if has Feature.Zones then
                nameof options.Rack, $"zone-{number / 3}"
            nameof options.NodeLease, settings.NodeLease
            nameof options.CommitInterval, settings.CommitInterval
            nameof options.CacheBytes, (if has Feature.Zones then 50_000L else 2000L)
            nameof options.UnmergedBytes, (if has Feature.MergingElsewhere then 1_000_000L else 0L)
            nameof options.ReadAheadBytes, 3000L
            nameof options.GroupDefaults, settings.ShareConfigs
            nameof options.GroupInitialRebalanceDelay, TimeSpan.FromMilliseconds 200.0
            nameof options.ProducerIdBlockSize, settings.ProducerIdBlockSize
            nameof options.CompactionInterval, settings.CompactionInterval
            nameof options.CompactionMemoryBytes, settings.CompactionMemoryBytes
            nameof options.GarbageGrace, settings.ObjectGrace
            nameof options.EraseWithin, TimeSpan.FromMinutes eraseMinutes
            nameof options.DefaultHistory, TimeSpan.FromSeconds(if has Feature.History then 90.0 else 0.0)
            nameof options.StoreTimeout, settings.BrokerPatience
            nameof options.Tuning, tuning
        ]

    /// Binds a broker's address. An error in the broker's log fails the run.
    member internal this.NewStack(host: string, owner: Process, flags: BrokerOptions, note: string -> unit) =
        let onError text = judge.Violation $"{host}: {text}"

        let stack =
            BrokerStack(this.Tcp, owner, host, flags, 1L <<< 30, note, onError, Controls.network settings.Control)

        stack.SetPatience settings.BrokerPatience
        stack

    /// Opens the real lake.
    member _.OpenLake(line: Line, time: TimeProvider) =
        let files =
            new BucketLake(BucketPlace(lake, line), StoreOptions(TimeProvider = time))

        new LakeConnection(files, null, time)

/// Shrinks the limits that no flag sets, takes a control's safeguard away, and shows commits to the judge.
type internal SimulatedTuning(world: World, onCommitted: int -> int64 -> IReadOnlyList<ShardEvent> -> bool -> unit) =
    inherit Tuning()

    let settings = world.Settings

    override _.MinSlicedChunkBytes = 256

    override _.Replicas options =
        Determinism.set options [
            nameof options.SnapshotLeastShareOfState, 0.0
            nameof options.SmallEntryBytes, 150
            nameof options.ForwardedBytes, settings.Links.ForwardedBytes
            nameof options.WriterPatience, settings.Links.WriterPatience
        ]

    override _.Compactor options =
        Determinism.set options [
            nameof options.Limits, box settings.CompactionLimits
            nameof options.Shelving, settings.Shelving
            nameof options.ClaimLease, settings.ClaimLease

            if settings.Has Feature.MergingElsewhere then
                nameof options.MostRest, box TimeSpan.Zero

            if settings.Control = OldPlansDestroy then
                nameof options.CatchUpSettingsAsync, box (Func<Task>(fun () -> Task.CompletedTask))
        ]

    override _.Shares options =
        let bury = options.BuryAsync

        let watched =
            Func<_, _, _, Task>(fun groupId key letters ->
                world.Judge.DeadLetters.AddRange letters
                bury.Invoke(groupId, key, letters))

        Determinism.set options [
            nameof options.BuryAsync, box watched
            "ProvesHolding", settings.Control <> HolderUnproven
        ]

    override _.Catalog rules =
        Controls.catalogRules settings.Control rules

    override _.Rules rules =
        Controls.shardRules settings.Control rules

    override _.Observer(shard, inner) = {
        new ICommitObserver<ShardEvent> with
            member _.OnAppending(number, events, written) =
                inner.OnAppending(number, events, written)

            member _.OnCommitted(number, events, isPrepared) =
                onCommitted shard number events isPrepared
                inner.OnCommitted(number, events, isPrepared)

            member _.OnPublished(events, isOwn) = inner.OnPublished(events, isOwn)
            member _.OnSkipped() = inner.OnSkipped()
            member _.OnRestored(state, timeMs) = inner.OnRestored(state, timeMs)
    }

/// Broker through its crashes and restarts.
[<Sealed; AllowNullLiteral>]
type Broker(number: int, world: World) =
    let scheduler, settings, judge = world.Scheduler, world.Settings, world.Judge
    let name = $"broker {number}"
    let note text = judge.Note $"{name}: {text}"
    let mutable incarnation = 0
    let mutable port: LinkPort = null
    let mutable stack: BrokerStack = null
    let mutable isStopping = false
    let mutable touchedObjectsAt = TimeSpan.MinValue
    let mutable checkedCatalog: Published<CatalogState> = null

    /// State of each shard at the last check, and the number of entries that its replica has applied since.
    let checkedShards = Array.zeroCreate<Published<ShardState>> settings.Shards
    let taken = Array.zeroCreate<int64> settings.Shards

    member _.Name = name
    member _.Number = number
    member val Process: Process = null with get, set

    /// The open cluster; null while the broker is down or starting.
    member val Engine: Engine = null with get, set

    /// Faults of this broker alone, in place of those of the buckets. Its links are not affected.
    member val OwnFaults: Faults option = None with get, set

    /// Whether the broker has just written, listed or deleted objects, as a pass does.
    member _.IsCompacting =
        touchedObjectsAt > scheduler.Now - TimeSpan.FromMilliseconds 100.0

    /// Id of the broker's process on its links; empty for a broker without links.
    member this.Id =
        if isNull this.Engine || isNull this.Engine.Peers then
            Guid.Empty
        else
            this.Engine.Peers.Self.Id

    /// Whether the broker's own catalog has a partition.
    member this.Knows(key: TopicPartition) =
        not (isNull this.Engine)
        && match this.Engine.Catalog.TopicsById.TryGetValue key.TopicId with
           | true, topic -> topic.Has key.Partition
           | _ -> false

    /// Counts a request that is about to meet an added shard which the broker has not opened or read.
    member this.CountRequestFor(key: TopicPartition) =
        match judge.Topics.ShardOf key with
        | Some index when not (isNull this.Engine) ->
            if index >= this.Engine.Shards.Count then
                judge.Findings.Count "requests for a shard that the broker has not opened"
            elif not this.Engine.Shards[index].Replica.IsRead then
                judge.Findings.Count "added shards that are read at their first use"
        | _ -> ()

    /// Returns the shard of a partition, which the broker must have opened.
    member this.ShardOf(key: TopicPartition) : ClusterShard =
        this.Engine.Shards[(judge.Topics.ShardOf key).Value]

    /// Runs work that has no Kafka API inside the broker. Fails with `TimeoutException` or `NotThereException`.
    member this.Run(client: Process, timeout: TimeSpan, work: Broker -> Task<'Reply>) : Task<'Reply> =
        let start () =
            task {
                if isNull this.Engine || isStopping then
                    raise (NotThereException())

                try
                    return! work this
                with failure when isStopping && (failure.GetBaseException() :? ObjectDisposedException) ->
                    // A shutdown closes the store, and the client sees a broken connection.
                    return raise (TimeoutException())
            }

        scheduler.Spawn(this.Process, start).WaitAsync(timeout, client.Time)

    /// Checks the published states, after every step of the broker.
    member this.Check() =
        let engine = this.Engine

        if settings.Control = NoChains then
            Controls.forgetChains stack.Listeners

        if not (isNull engine) then
            for index in 0 .. engine.Shards.Count - 1 do
                let last, current = checkedShards[index], engine.Shards[index].Replica.Current

                if not (obj.ReferenceEquals(current, last)) then
                    let isReload = isNull last || current.EntryNumber - last.EntryNumber > taken[index]
                    judge.Logs[index].OnPublished(name, last, current, isReload || current.EntryNumber % 16L = 0L)
                    checkedShards[index] <- current
                    taken[index] <- 0L

            if not (obj.ReferenceEquals(engine.CatalogLog.Replica.Current, checkedCatalog)) then
                checkedCatalog <- engine.CatalogLog.Replica.Current
                world.CatalogJudge.OnPublished(name, checkedCatalog)

            if settings.FirstShards + engine.Catalog.AddedShards > engine.Shards.Count then
                judge.Violation $"{name} serves a catalog whose shards it has not opened"

    member private this.OnCommitted (shard: int) (entry: int64) (events: IReadOnlyList<ShardEvent>) isPrepared =
        let engine = this.Engine
        taken[shard] <- taken[shard] + 1L
        judge.Logs[shard].OnCommitted(name, entry, events)

        if isPrepared && not (isNull engine) && not engine.Shards[shard].Replica.IsWriter then
            judge.Findings.Count "entries pushed"

    /// Returns the way of the broker's process to a bucket.
    member this.LineTo(bucket: Bucket) =
        let faultsFor (key: string) =
            if key.StartsWith("blobs/", StringComparison.Ordinal) then
                touchedObjectsAt <- scheduler.Now

            match this.OwnFaults with
            | Some own when not world.IsHealed -> own
            | _ -> world.FaultsOf bucket

        { Line.Of(this.Process, (fun () -> Faults.none)) with FaultsFor = faultsFor }

    member private this.OpenStore (url: string) (options: StoreOptions) token =
        if url = world.Data.Url then
            world.OpenStore(world.Data, this.LineTo world.Data, options, token)
        else
            let line, options =
                Controls.line settings.Control scheduler (this.LineTo world.First) options

            world.OpenStore(world.First, line, options, token)

    member private this.Observer = {
        new BrokerObserver() with
            member _.OnServing(broker, _) =
                Array.Clear checkedShards
                this.Engine <- broker.Cluster
                world.LinkChecks.OnLinked(this.Id, number)

                for shard in broker.Cluster.Shards do
                    if settings.Follows then
                        shard.Replica.Follow() |> ignore

            member _.OnLeaving isStopping =
                if not isStopping then
                    judge.Violation $"{name} reopens the cluster, although its store has not changed"
    }

    member this.Start() =
        incarnation <- incarnation + 1
        let skew = TimeSpan.FromMilliseconds(float (scheduler.Random.Next(-5000, 5000)))
        let own = world.NewProgram($"{name}.{incarnation}", skew)

        let flags =
            BrokerOptions.Defaults
                .With(BrokerFlags.StorageEngine, world.First.Url)
                .With(
                    BrokerFlags.DataStore,
                    (if settings.Has Feature.DataStore then
                         world.Data.Url
                     else
                         null)
                )

        this.Process <- own
        stack <- world.NewStack(name, own, flags, note)
        isStopping <- false

        if number > settings.Brokers - settings.Links.Linked then
            port <- world.NewPort(number, own)
            stack.OpenLinks <- fun () -> port

        if settings.Has Feature.Tables then
            stack.OpenLake <- fun () -> world.OpenLake(this.LineTo world.Lake, own.Time)

        let tuned () =
            world.OptionsOf(number, SimulatedTuning(world, this.OnCommitted))

        let run () =
            task {
                try
                    do!
                        stack.Run(
                            StoreOpener(fun url options token -> this.OpenStore url options token),
                            tuned,
                            this.Observer
                        )

                    judge.Findings.Count "brokers stopped in order"
                    this.Crash()
                    this.StartLater()
                with
                | :? StoreUnavailableException when isNull this.Engine ->
                    this.Crash()
                    this.Start()
                | failure -> judge.Violation $"{name} ends: {failure}"
            }

        scheduler.Spawn(own, run) |> ignore

    member this.Crash() =
        scheduler.Kill this.Process
        this.Engine <- null
        let withMachine = not isStopping && scheduler.Random.Next 3 = 0
        stack.Crash withMachine

        if not (isNull port) then
            port.Crash withMachine

    /// Starts the broker within ten seconds, if it is down then.
    member this.StartLater() =
        let start () =
            if this.Process.IsDead then
                this.Start()

        scheduler.After(world.First.Process, TimeSpan.FromSeconds(scheduler.Random.NextDouble() * 10.0), start)

    /// Stops the broker as SIGTERM does, and starts it later.
    member this.StopInOrder() =
        if not (isNull this.Engine) && not isStopping then
            judge.Note $"{name} stops in order"
            isStopping <- true
            this.Process.Post((fun _ -> stack.Stop()), null)

/// Brokers with their world.
[<Sealed>]
type Cluster(scheduler: Scheduler, settings: Settings) as this =
    inherit World(scheduler, settings)

    let brokers = [| for number in 1 .. settings.Brokers -> Broker(number, this) |]

    member _.Brokers = brokers

    member _.AnyBroker() =
        brokers[scheduler.Random.Next brokers.Length]

    member _.Partition number = Topics.partition number
