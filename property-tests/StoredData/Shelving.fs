/// The index pages and counts that a released version has left move into branches and a ledger, and no object is lost.
module Tansu.PropertyTests.StoredData.Shelving

open System
open System.IO
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Engine.Checking
open Tansu.Engine.Compaction
open Tansu.Log
open Tansu.Engine.Reading
open Tansu.Adapters.Stores
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.StoredData.Archives
open Tansu.PropertyTests.StoredData.Writing

let private none = CancellationToken.None

/// Reads all records of all partitions, each with its offset.
let private recordsOf (reader: RecordsReader) (state: ShardState) = [
    for KeyValue(key, partition) in
        state.Partitions
        |> Seq.sortBy (fun item -> item.Key.TopicId.Value, item.Key.Partition) do
        let mutable offset = partition.LogStartOffset

        while offset < partition.HighWatermark do
            let batch =
                reader.ReadAsync(partition, offset, 1, true, none).AsTask().Result.Joined()

            for at, record in Codec.RecordsSamples.readWithOffsets (batch.ToArray()) do
                if at >= offset then
                    key, at, record

            offset <- (snd (RecordBatchHeader.TryRead batch.Span)).LastOffset + 1L
]

let private upgrade (archive: string) =
    task {
        let! home = fresh (kindOf (Path.GetFileNameWithoutExtension archive))
        do! home.Fill archive
        let! store = home.Open StoreOptions.Default
        let opened = CheckedStore(store)
        let! struct (replica, reader) = opened.OpenShardAsync("shard-0", none)
        let! log = store.OpenLogAsync("shard-0", none)
        let released = replica.Current.State
        Expect.exists released.Partitions.Values (fun one -> not one.Pages.IsEmpty) "pages of the released version"
        let before = recordsOf reader released

        let options =
            CompactorOptions(
                Limits = { CompactionLimits.Default.Tight with LargeChunkBytes = 1; PagedAtChunks = 1; PageChunks = 1 },
                Shelving = { BranchedAtPages = 3; BranchPages = 3; FiledAtObjects = 1; PartRows = 16 },
                Grace = TimeSpan.Zero,
                ClaimLease = TimeSpan.Zero,
                MostRest = TimeSpan.Zero,
                OnNotice = (fun text -> failtest text)
            )

        let compactor =
            Compactor(replica, reader, log, store.Blobs, (fun _ -> ValueNone), options)

        for _ in 1..4 do
            let! _ = compactor.Maintain none
            do! Task.Delay 2

        let state = replica.Current.State
        let pages = state.Partitions.Values |> Seq.collect _.Pages
        Expect.exists pages (fun page -> page.Depth > 0) "branches"
        Expect.isGreaterThan state.Ledger.Parts.Length 1 "parts of the ledger"
        Expect.isGreaterThan compactor.Counts.ObjectsDeleted 0L "garbage was deleted"
        Expect.equal (recordsOf reader state) before "the records"

        // The ledger has the right counts if all objects go with the last records.
        let topics =
            state.Partitions |> Seq.map _.Key.TopicId |> Seq.distinct |> Seq.toArray

        let! _ = replica.SubmitAsync(RemoveTopics topics, Payload.None, CheckedStore.Timeout)

        for _ in 1..6 do
            let! _ = compactor.Maintain none
            do! Task.Delay 2

        let! left = Stores.Helpers.namesOf store.Blobs (DataObjectName.Prefix "shard-0")
        Expect.isEmpty left "objects after all topics have gone"
        do! opened.DisposeAsync()
        home.Clear()
    }

let tests =
    testCaseTask "a store of 0.1.0 gets branches and a ledger with its upgrade, and keeps every record" (fun () ->
        upgrade (Path.Combine(folder, "7994bac", "file.gz")))
