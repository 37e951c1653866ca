/// Stores, a clock and brokers for the tests of the history. Nothing runs in the background.
module Tansu.PropertyTests.Restoring.World

open System
open System.Collections.Concurrent
open System.IO
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Engine.Copies
open Tansu.Engine
open Tansu.Engine.Compaction
open Tansu.Log
open Tansu.Engine.Restoring
open Tansu.Engine.Standby
open Tansu.Adapters.Stores
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Clocks
open Tansu.PropertyTests.Replica
open Tansu.PropertyTests.Stores.Helpers

let private patience = TimeSpan.FromMinutes 2.0

let wait (pending: Task<'Value>) =
    pending.WaitAsync(patience).GetAwaiter().GetResult()

let finish (pending: Task) =
    pending.WaitAsync(patience).GetAwaiter().GetResult()

let listed (blobs: IBlobStore) prefix =
    wait (Linq.AsyncEnumerable.ToListAsync(blobs.ListAsync(prefix, none)).AsTask())
    |> Seq.map _.Name
    |> List.ofSeq

/// A date that only the test moves. Timers of half a second or more never fire.
type Clock() =
    inherit Calendar(DateTimeOffset.FromUnixTimeSeconds 1_790_000_000L)

    /// The error of the clock of the broker that writes next.
    member val SkewMs = 0L with get, set

    override this.GetUtcNow() =
        base.GetUtcNow().AddTicks(this.SkewMs * TimeSpan.TicksPerMillisecond)

    override this.CreateTimer(callback, state, dueTime, period) =
        let isLate = dueTime.TotalMilliseconds >= 500.0 && not this.Ticks
        base.CreateTimer(callback, state, (if isLate then Timeout.InfiniteTimeSpan else dueTime), period)

/// Places for stores, in memory or in directories.
type World(isOnDisk: bool, ?isShared: bool) =
    let directory = new TemporaryDirectory(false)
    let spaces = ConcurrentDictionary<string, MemorySpace>()
    let clock = Clock()

    let limits =
        StoreLimits(2000, TimeSpan.Zero, IsShared = defaultArg isShared false, SnapshotEveryEntries = 8)

    member _.Clock = clock

    member _.Url(name: string) =
        $"file://{Path.Combine(directory.Path, name)}"

    member val Open =
        StoreOpener(fun url options token ->
            if isOnDisk then
                let small =
                    StoreOptions(
                        IsReadOnly = options.IsReadOnly,
                        IsBesideBroker = options.IsBesideBroker,
                        FileRollBytes = 2000L
                    )

                StoreUrl.OpenAsync(url, small, token)
            else
                Task.FromResult(
                    new MemoryStore(spaces.GetOrAdd(url, fun _ -> MemorySpace()), options, Limits = limits)
                ))

    member this.Place(name: string) =
        StorePlace(this.Url name, null, StoreOptions(TimeProvider = clock), this.Open)

    /// Plans a restore or a fork. `onCopied` may throw, which ends the copy as a kill would.
    member this.Plan(source: string, target: string, momentMs: int64 option, isFork: bool, ?onCopied: int64 -> unit) =
        let request =
            CopyRequest(
                this.Url source,
                this.Url target,
                MomentMs = Option.toNullable momentMs,
                IsFork = isFork,
                Open = this.Open,
                TimeProvider = clock,
                OnCopied = Action<int64>(defaultArg onCopied ignore)
            )

        wait (ClusterCopy.PlanAsync(request, none))

    /// Makes a restore or a fork, and returns its plan.
    member this.Copy(source, target, momentMs, isFork, ?onCopied) =
        let copy = this.Plan(source, target, momentMs, isFork, ?onCopied = onCopied)

        try
            wait (copy.RunAsync none) |> ignore
            copy.Plan
        finally
            finish (copy.DisposeAsync().AsTask())

    interface IDisposable with
        member _.Dispose() = (directory :> IDisposable).Dispose()

/// A batch with one record, as a reader finds it.
type Found = { Offset: int64; Producer: int64; Sequence: int; Bytes: string }

let private batchesIn (bytes: ReadOnlyMemory<byte>) =
    let found = ResizeArray()
    let mutable batches = (RecordBatches bytes).GetEnumerator()

    while batches.MoveNext() do
        let at = batches.Current

        let records =
            bytes.Slice(at.Position + RecordBatchHeader.Length, at.TotalLength - RecordBatchHeader.Length)

        let one = {
            Offset = at.Header.LastOffset
            Producer = at.Header.ProducerId
            Sequence = at.Header.BaseSequence
            Bytes = Convert.ToHexString(Security.Cryptography.SHA256.HashData records.Span, 0, 4)
        }

        found.Add(one, at.Header.IsControl || at.Header.RecordCount = 0)

    List.ofSeq found

type private EagerArchive() =
    inherit Tuning()
    override _.Archive limits = { limits with MinBytes = 1L; MinGroupBytes = 1L; MinAborted = 1 }

/// A broker without sockets and cache. To dispose it is to kill it.
type Broker
    (
        world: World,
        name: string,
        ?eraseWithin: TimeSpan,
        ?level: int,
        ?wrap: IStore -> IStore,
        ?standby: string,
        ?isLinked: bool,
        ?timeline: int64,
        ?before: Rollbacks.ViewBeforeRollback,
        ?archivesAll: bool,
        ?isReadOnly: bool
    ) =
    let store =
        wait (world.Open.Invoke(world.Url name, StoreOptions.Default, none))
        |> defaultArg wrap id

    let notices = ConcurrentQueue<string>()

    let links =
        if defaultArg isLinked false then
            let keys = Tansu.Adapters.Links.StoredKeys(store.Blobs, world.Clock)
            snd (Tansu.PropertyTests.Replica.LinkRig.listen keys)
        else
            null

    let options =
        ClusterOptions(
            Links = links,
            IsReadOnly = defaultArg isReadOnly false,
            Tuning =
                (if defaultArg archivesAll false then
                     EagerArchive() :> Tuning
                 else
                     Tuning()),
            AdvertisedHost = name,
            AdvertisedPort = 9092,
            ShardCount = 3,
            NewClusterLevel = defaultArg level FormatLevel.Highest,
            StoreTimeline = defaultArg timeline 0L,
            BeforeRollback = Option.toObj before,
            CommitInterval = TimeSpan.Zero,
            GarbageGrace = TimeSpan.Zero,
            EraseWithin = defaultArg eraseWithin (TimeSpan.FromDays 1.0),
            EraseLimitsHistory = eraseWithin.IsSome,
            CacheBytes = 0L,
            MaxEntryBytes = 2000,
            StoreTimeout = patience,
            OpenParent = world.Open,
            Stores =
                (standby
                 |> Option.map (fun other -> StorePair(world.Place name, world.Place other))
                 |> Option.toObj),
            TimeProvider = world.Clock,
            OnNotice = Action<string>(fun line -> notices.Enqueue line)
        )

    let cluster =
        try
            wait (Cluster.OpenAsync(store, options, none))
        with _ ->
            finish (store.DisposeAsync().AsTask())
            reraise ()

    /// Compactors with limits at which a few batches need pages, branches and a ledger.
    let compactors =
        let cleanup topicId =
            match cluster.Catalog.TopicsById.TryGetValue topicId with
            | true, topic -> ValueSome(Cleanup.ofConfigs topic.Configs)
            | _ -> ValueNone

        let small =
            CompactorOptions(
                Limits = Shelving.chunkLimits,
                Shelving = Shelving.shelving,
                Grace = TimeSpan.Zero,
                History = (fun () -> cluster.History.Length),
                ListHoldsAsync = (fun mayBeKnown token -> cluster.History.Holds.ListAsync(mayBeKnown, token)),
                ClaimLease = TimeSpan.Zero,
                MostRest = TimeSpan.Zero,
                StoreTimeout = patience,
                TimeProvider = world.Clock,
                OnNotice = Action<string>(fun line -> notices.Enqueue line)
            )

        lazy
            [
                for shard in cluster.Shards do
                    let log = wait (store.OpenLogAsync(ClusterShard.LogName shard.Index, none).AsTask())

                    let identity =
                        ClusterIdentity.Decode(ReadOnlyMemory(wait (store.FindClusterAsync(none).AsTask())), name)

                    let joined =
                        match wait (ForkParent.OpenAsync(store, identity, world.Open, world.Clock, none)) with
                        | null -> store
                        | parent -> parent.Join store

                    Compactor(shard.Replica, shard.Reader, log, joined.Blobs, cleanup, small), joined
            ]

    /// Waits for the snapshots and checkpoints that shards save in the background.
    let settle () =
        for shard in cluster.Shards do
            finish shard.Replica.LastSave

    member _.Cluster = cluster
    member _.Store = store
    member _.Notices = List.ofSeq notices
    member _.Topic(name: string) = cluster.Catalog.TopicsByName[name]

    member _.Submit(command: CatalogCommand) =
        wait (cluster.SubmitAsync(command, patience))

    member _.Submit(shard: ClusterShard, command: ShardCommand, ?payload: Payload) =
        let reply =
            wait (shard.Replica.SubmitAsync(command, defaultArg payload Payload.None, patience))

        finish shard.Replica.LastSave
        reply

    member this.Create(name, partitions, configs) =
        let topic: NewTopic = {
            Name = name
            Id = TopicId(Guid.NewGuid())
            PartitionCount = partitions
            ReplicationFactor = 1
            Configs = Map configs
        }

        this.Submit(CreateTopics([| topic |], false)) |> ignore

    member _.Delete(name: string) =
        wait (cluster.DeleteTopicsAsync([| ByName name |], patience)) |> ignore
        settle ()

    member this.KeepHistory(timeMs: int64) =
        Expect.equal (this.Submit(SetHistory(ValueSome timeMs))) (ChangeJudged ValueNone) "the history is set"

    /// Appends a record, if given in a transaction: producer id, sequence and number. A long one gets a data object.
    member this.Produce(topic: Topic, number: int, key: byte, value: string, ?transaction: int64 * int * int64) =
        let producerId, sequence, within = defaultArg transaction (-1L, -1, 0L)
        let epoch = if transaction.IsSome then 0s else -1s

        let builder =
            RecordBatchBuilder(
                IsTransactional = transaction.IsSome,
                ProducerId = producerId,
                ProducerEpoch = epoch,
                BaseSequence = sequence
            )

        let text =
            if isNull value then
                Nullable()
            else
                Nullable(ReadOnlyMemory(Text.Encoding.ASCII.GetBytes value))

        builder.Append(world.Clock.NowMs, ReadOnlyMemory [| key |], text, ReadOnlySpan.Empty)
        let bytes = builder.Build()

        let batch: BatchToAppend = {
            Partition = { TopicId = topic.Id; Partition = number }
            Length = bytes.Length
            LastOffsetDelta = 0
            MaxTimestampMs = world.Clock.NowMs
            ProducerId = producerId
            ProducerEpoch = epoch
            BaseSequence = sequence
            Transaction = within
            BumpsEpoch = false
        }

        match
            this.Submit(cluster.ShardOf(topic, number), AppendBatches [| batch |], Payload [| ReadOnlyMemory bytes |])
        with
        | BatchesJudged [| Appended _ |] -> ()
        | other -> failtest $"not appended: {other}"

    member _.Partition(topic: Topic, number: int) =
        cluster.ShardOf(topic, number).Partition { TopicId = topic.Id; Partition = number }

    /// Reads the records of a partition that are not known to be aborted.
    member this.Read(topic: Topic, number: int) =
        let partition, reader =
            this.Partition(topic, number), cluster.ShardOf(topic, number).Reader

        let partition =
            wait (reader.Index.WithAbortedAsync(partition, 0L, Int64.MaxValue, none).AsTask())

        let isAborted (one: Found) =
            Partition.abortedBetween one.Offset (one.Offset + 1L) partition
            |> Array.exists (fun range -> range.ProducerId = one.Producer)

        let rec from offset =
            if offset >= partition.HighWatermark then
                []
            else
                let records =
                    wait (reader.ReadAsync(partition, offset, 100_000, true, none).AsTask())

                match batchesIn (records.Joined()) with
                | [] -> []
                | batches -> batches @ from ((fst (List.last batches)).Offset + 1L)

        [
            for one, isControl in from partition.LogStartOffset do
                if not (isControl || isAborted one) then
                    one
        ]

    /// Runs retention, merging, compaction, trimming and the collection of garbage on all shards.
    member _.Pass() =
        finish (cluster.History.AbandonOverdueAsync())
        finish (cluster.CatalogLog.FinishRemovalsAsync patience)

        for compactor, _ in compactors.Value do
            compactor.OnSkipped()
            wait (compactor.Maintain none) |> ignore

        settle ()

    /// Runs passes until nothing of the time before is left.
    member this.Forget(historyMs: int64) =
        for _ in 1..6 do
            world.Clock.Pass(historyMs + 3_600_001L)
            this.Pass()

    /// Erases as `tansu erase` does.
    member _.Erase() =
        world.Clock.Ticks <- true
        let erasure = cluster.Erasures.Start()
        Expect.isTrue (wait erasure.Completion) $"erased: {String.Join('\n', notices)}"
        world.Clock.Ticks <- false
        settle ()
        erasure

    /// Makes a topic from a moment of another one, or from a deleted one.
    member _.Restore(source: string, name: string, momentMs: int64 option) =
        let submit =
            Func<_, _, _>(fun command timeout -> cluster.SubmitAsync(command, timeout))

        wait (cluster.History.RestoreTopicAsync(source, name, Option.toNullable momentMs, submit, ignore, none))

    interface IDisposable with
        member _.Dispose() =
            finish (cluster.DisposeAsync().AsTask())

            for _, joined in (if compactors.IsValueCreated then compactors.Value else []) do
                finish (joined.DisposeAsync().AsTask())

            finish (store.DisposeAsync().AsTask())
