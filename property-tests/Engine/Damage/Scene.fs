/// A cluster with every kind of stored object, and a broker and a consumer on its store.
module Tansu.PropertyTests.Damage.Scene

open System
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Engine.Checking
open Tansu.Engine.Compaction
open Tansu.Log
open Tansu.Engine.Reading
open Tansu.Adapters.Stores
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Damage.Places
open Tansu.PropertyTests.Replica
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Stores.Helpers

/// The partition has this many batches of two records.
let batchCount = 24

let private batchAt (offset: int64) =
    let builder = RecordBatchBuilder()

    for index in offset .. offset + 1L do
        // A long value makes a data object.
        let value =
            Text.Encoding.ASCII.GetBytes($"value-{index:D3}".PadRight(if index = 44L then 2500 else 0))

        builder.Append(1L, Nullable(), ReadOnlyMemory value, ReadOnlySpan.Empty)

    let batch = builder.Build()
    RecordBatchEditor.SetBaseOffset(Span batch, offset)
    RecordBatchEditor.SetPartitionLeaderEpoch(Span batch, 0)
    batch

let allOffsets = [ 0L .. 2L .. 2L * int64 batchCount - 2L ]

let private runBroker savesSnapshots (place: Place) (body: IStore -> Cluster -> Task<'result>) =
    task {
        let options =
            ClusterOptions(
                AdvertisedHost = "localhost",
                AdvertisedPort = 9092,
                CommitInterval = TimeSpan.Zero,
                GarbageGrace = TimeSpan.Zero,
                CacheBytes = 0L,
                MaxEntryBytes = 2000
            )

        let mutable isOpen = false

        try
            use! store = place.Open StoreOptions.Default
            use! cluster = Cluster.OpenAsync(store, options, none)
            isOpen <- true
            let! result = body store cluster

            if savesSnapshots || store.Limits.SnapshotMinEntryBytes = 0 then
                do! cluster.StopAsync patience
            else
                do! cluster.MarkLogsAsync()

            return Ok result
        with :? StoreRefusedException as refused when not isOpen ->
            return Error refused.Message
    }

/// Runs a broker without a cache, and stops it in order. Returns the message if the broker refuses the store.
let withBroker place (body: IStore -> Cluster -> Task<'result>) = runBroker true place body

let append (cluster: Cluster) offset =
    let bytes = batchAt offset

    cluster.Shards[0]
        .Replica.SubmitAsync(appendCommand (partition 0) 2 bytes, Payload [| ReadOnlyMemory bytes |], patience)
    :> Task

/// Writes the topic `orders`. Its records end up behind index pages, in segments, in a data object and in entries.
let fill (place: Place) =
    let limits = {
        CompactionLimits.Default with
            LargeChunkBytes = 100
            MaxChunkBytes = 300
            PagedAtChunks = 3
            UnpagedChunks = 2
            PageChunks = 2
    }

    // The next start must need the last entries.
    runBroker false place (fun store cluster ->
        task {
            let orders = {
                Name = "orders"
                Id = topic
                PartitionCount = 1
                ReplicationFactor = 1
                Configs = Map [ "retention.ms", "-1" ]
            }

            let! _ = cluster.SubmitAsync(CreateTopics([| orders |], false), patience)
            let shard = cluster.Shards[0]
            let! log = store.OpenLogAsync("shard-0", none)
            let options = CompactorOptions(Limits = limits, MostRest = TimeSpan.Zero)

            let compactor =
                Compactor(shard.Replica, shard.Reader, log, store.Blobs, (fun _ -> ValueSome Compacting.kept), options)

            for offset in allOffsets do
                do! append cluster offset

                if offset = 16L || offset = 34L then
                    let! _ = compactor.Maintain none
                    do! shard.Replica.LastSave
                    shard.Replica.WantSnapshot()

            do! shard.Replica.LastSave
            let state = shard.Partition(partition 0)
            Expect.isNonEmpty state.Pages "index pages"
            Expect.exists state.Chunks _.Source.IsSegment "a segment"
            Expect.exists state.Chunks _.Source.IsDataObject "a data object"
            Expect.exists state.Chunks _.Source.IsInlineEntry "records in an entry"
        })

/// Result of a fetch of one batch.
type Fetched =
    /// The batch that was written.
    | Right
    /// An error with a name.
    | Named
    /// A filler, which consumers pass.
    | GivenUp

/// Fetches every batch by itself. Fails if the broker has forgotten anything, or serves other bytes.
let fetchAll (cluster: Cluster) =
    task {
        Expect.isTrue (cluster.Catalog.TopicsById.ContainsKey topic) "the topic is known"
        let shard = cluster.Shards[0]
        let state = shard.Partition(partition 0)
        Expect.equal (state.LogStartOffset, state.HighWatermark) (0L, 2L * int64 batchCount) "the offsets"
        let found = ResizeArray()

        for offset in allOffsets do
            try
                let! records = shard.Reader.ReadAsync(state, offset, 1, true, none)
                let bytes = records.Joined().ToArray()
                let _, header = RecordBatchHeader.TryRead(ReadOnlySpan bytes)

                if header.IsControl && header.BaseOffset <= offset && header.LastOffset > offset then
                    found.Add(offset, GivenUp)
                else
                    Expect.equal bytes (batchAt offset) $"the batch at offset {offset}"
                    found.Add(offset, Right)
            with :? Tansu.Adapters.Stores.StoreException as failure ->
                found.Add(offset, Named)

        return List.ofSeq found
    }

let offsetsThatAre wanted (fetched: (int64 * Fetched) list) =
    fetched |> List.filter (snd >> (=) wanted) |> List.map fst

/// Runs the check. A store that cannot be opened counts as a finding.
let check (place: Place) =
    task {
        try
            let! findings = StoreChecker(place.Open, StorePatience.None).CheckAsync none
            return List.ofSeq findings
        with :? StoreRefusedException as refused ->
            return [ Finding(null, refused.Message) ]
    }

let repair (place: Place) (findings: Finding list) =
    StoreRepairer(place.Open, StorePatience.None)
        .RepairAsync(findings, (fun finding isDone -> Expect.isTrue isDone finding.Problem), none)

/// Runs a test on a store that `fill` has written, with the store's parts.
let onFilled name (make: unit -> Task<Place>) (body: Place -> Parts -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            let! place = make ()

            try
                let! filled = fill place
                Expect.isOk filled "a new store opens"
                let! parts = place.Read()
                do! body place parts
            finally
                place.Close()
        })
