/// Index pages and counts of objects leave the state, and no needed object is deleted for that. Tests the folders
/// Index and Garbage of Tansu.Engine/Compaction.
module Tansu.PropertyTests.Replica.Shelving

open System
open System.Buffers
open System.Collections.Generic
open System.Text
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Engine.Compaction
open Tansu.Log
open Tansu.Adapters.Stores
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Clocks
open Tansu.PropertyTests.Replica.Rig

let private none = CancellationToken.None
let private wait (pending: Task<'Value>) = pending.WaitAsync(patience).Result

/// Limits at which each batch stays a chunk, and a few chunks need branches and a ledger.
let chunkLimits = {
    CompactionLimits.Default with
        LargeChunkBytes = 1
        PagedAtChunks = 2
        UnpagedChunks = 1
        PageChunks = 2
}

let shelving = { BranchedAtPages = 3; BranchPages = 3; FiledAtObjects = 3; PartRows = 6 }

/// Shard without a cache, whose store counts its reads and listed objects.
type private Scene() =
    // The date moves with each look, so that no test has to wait for garbage to age.
    let time = Calendar(DateTimeOffset.FromUnixTimeSeconds 1_790_000_000L, Ticks = true)

    let store = new MemoryStore(MemorySpace(), StoreOptions.Default) :> IStore
    let stored = store.Blobs
    let reads, listed = ref 0, ref 0

    let blobs = {
        new IBlobStore with
            member _.PutAsync(name, content, token) = stored.PutAsync(name, content, token)
            member _.DeleteAsync(names, token) = stored.DeleteAsync(names, token)

            member _.ReadAsync(name, position, destination, token) =
                Interlocked.Increment &reads.contents |> ignore
                stored.ReadAsync(name, position, destination, token)

            member _.ListAsync(prefix, token) =
                Linq.AsyncEnumerable.Where(
                    stored.ListAsync(prefix, token),
                    Func<BlobInfo, bool>(fun _ -> Interlocked.Increment &listed.contents > 0)
                )
    }

    let log = store.OpenLogAsync("shard-0", none).Result

    let reader =
        Tansu.Engine.Reading.RecordsReader(0, log, blobs, Tansu.Engine.Reading.RecordCache 0L, 0)

    let replica =
        ShardReplica.OpenAsync(
            log,
            blobs,
            ShardDecider settings,
            ShardCodec(),
            Tansu.Engine.ShardObserver(reader, Tansu.Engine.Reading.PartitionWaiters()),
            ReplicaOptions(TimeProvider = time),
            none
        )
        |> _.AsTask()
        |> wait

    let written = Dictionary<TopicPartition, List<string>>()
    let rules = ref Compacting.kept
    let notices = Collections.Concurrent.ConcurrentQueue<string>()

    let compactor () =
        let options =
            CompactorOptions(
                Limits = chunkLimits,
                Shelving = shelving,
                Grace = TimeSpan.Zero,
                TrimGrace = TimeSpan.Zero,
                MostRest = TimeSpan.Zero,
                ClaimLease = TimeSpan.Zero,
                TimeProvider = time,
                Random = Random(Random.Shared.Next()),
                OnNotice = (fun text -> notices.Enqueue text)
            )

        Compactor(replica, reader, log, blobs, (fun _ -> ValueSome rules.Value), options)

    let first = compactor ()

    let bytesAt (name: string) position length =
        let bytes = Array.zeroCreate<byte> length
        stored.ReadAsync(name, int64 (position: int), bytes, none).AsTask().Wait()
        ReadOnlyMemory bytes

    let rec referencesOf (page: IndexPage) = [
        page.ObjectName
        let content = bytesAt page.ObjectName page.Position page.Length

        if page.Depth > 0 then
            yield! Seq.collect referencesOf (CompactionCodec.DecodeBranch content)
        else
            yield! CompactionCodec.DecodePage content |> Seq.map _.Source.ObjectName
    ]

    member _.State = replica.Current.State
    member _.Rules = rules
    member _.Reads = reads
    member _.Listed = listed
    member _.Blobs = stored
    member _.NewCompactor() = compactor ()
    member _.Pass() = wait (first.Maintain none) |> ignore

    member _.Submit command =
        wait (replica.SubmitAsync(command, Payload.None, patience)) |> ignore

    member _.Objects =
        Linq.AsyncEnumerable.ToArrayAsync(stored.ListAsync("", none)).AsTask().Result

    /// Writes one batch. Each text is the key and the value of a record.
    member _.Write(key, texts: string list) =
        let builder = RecordBatchBuilder()

        for text in texts do
            let bytes = ReadOnlyMemory(Encoding.ASCII.GetBytes text)
            builder.Append(1L, bytes, bytes, ReadOnlySpan.Empty)

        let batch = builder.Build()
        let command = appendCommand key texts.Length batch

        wait (replica.SubmitAsync(command, Payload [| ReadOnlyMemory batch |], patience))
        |> ignore

        written.TryAdd(key, List()) |> ignore
        written[key].AddRange texts

    /// Writes numbered batches of two records to partitions, with a pass after each round.
    member this.Fill(partitions: int list, rounds: int) =
        for _ in 1..rounds do
            for number in partitions do
                let next = (Shard.partition (partition number) this.State).HighWatermark
                this.Write(partition number, [ $"<{number}/{next}>"; $"<{number}/{next + 1L}>" ])

            this.Pass()

    /// The offsets that a consumer gets. Checks that each has the record that was written there.
    member this.Read key = [
        let state = Shard.partition key this.State
        let mutable offset = state.LogStartOffset

        while offset < state.HighWatermark do
            let batch = reader.ReadAsync(state, offset, 1, true, none).AsTask().Result.Joined()

            for at, record in Codec.RecordsSamples.readWithOffsets (batch.ToArray()) do
                if at >= offset then
                    Expect.equal (Encoding.ASCII.GetString record.Value.Value) (written[key][int at]) "the record"
                    at

            offset <- (snd (RecordBatchHeader.TryRead batch.Span)).LastOffset + 1L
    ]

    member this.Holds(text: string) =
        this.Objects
        |> Array.exists (fun found ->
            Encoding.Latin1.GetString((bytesAt found.Name 0 (int found.Length)).Span).Contains text)

    member this.Erase() =
        let endMs = wait (first.BeginErasureAsync(ignore, none))
        Expect.isTrue endMs.HasValue "the erasure is complete"
        Expect.isTrue (wait (first.FinishErasureAsync(endMs.Value, ignore, none))) "the garbage is deleted"

    /// Checks the counts of the state and the ledger against all pages. Returns the needed objects, which are stored.
    member this.Audit() =
        let state = this.State

        let references = [
            for partition in state.Partitions.Values do
                yield! partition.Chunks |> Seq.map _.Source.ObjectName |> Seq.filter (isNull >> not)
                yield! Seq.collect referencesOf partition.Pages
            yield! Seq.collect referencesOf state.DeadPages
            yield! state.Ledger.Parts |> Seq.map _.ObjectName
        ]

        let counted =
            [
                for KeyValue(name, count) in state.Objects -> name, count
                for index, part in Seq.indexed state.Ledger.Parts do
                    for row in LedgerCodec.Decode(part, bytesAt part.ObjectName 0 part.Length) do
                        Expect.equal (Ledger.indexOf row.Key.TimeMs state.Ledger) index "the part of a row"
                        yield row.Key.ToName "shard-0", row.Count
            ]
            |> List.groupBy fst
            |> List.map (fun (name, counts) -> name, List.sumBy snd counts)
            |> List.filter (snd >> (<>) 0)

        Expect.equal (Map counted) (Map(List.countBy id references)) "the counts"
        Expect.isEmpty (set references - set (this.Objects |> Seq.map _.Name)) "needed objects that are gone"
        Expect.isEmpty notices "notices"
        set references

    member this.ExpectTidy() =
        let isTidy () =
            this.Pass()
            this.Audit() = set (this.Objects |> Seq.map _.Name)

        Expect.isTrue (Seq.exists (fun _ -> isTidy ()) [ 1..8 ]) "only needed objects are left"

let private depthOf (scene: Scene) number =
    (Shard.partition (partition number) scene.State).Pages
    |> Seq.map _.Depth
    |> Seq.max

let private deleteBefore (scene: Scene) number offset =
    scene.Submit(DeleteRecords [| { Partition = partition number; BeforeOffset = offset } |])

let private all first (scene: Scene) number =
    Expect.equal
        (scene.Read(partition number))
        [ first .. (Shard.partition (partition number) scene.State).HighWatermark - 1L ]
        "the offsets"

let private randomHistory seed =
    let random, scene = Random(seed: int), Scene()
    let others = [ scene.NewCompactor(); scene.NewCompactor() ]
    scene.Fill([ 0; 1 ], 20)

    for _ in 1..25 do
        let number = random.Next 2
        let state = Shard.partition (partition number) scene.State

        match random.Next 8 with
        | 0 -> deleteBefore scene number (random.NextInt64(state.LogStartOffset, state.HighWatermark + 1L))
        | 1 -> scene.Erase()
        | 2 -> scene.Rules.Value <- { Compacting.kept with Deletes = true; RetentionBytes = random.NextInt64 4000L }
        | _ -> scene.Fill([ number ], random.Next 4)

        scene.Write(partition number, [ "beside" ])

        others
        |> List.map (fun other -> Task.Run<CompactionCounts>(fun () -> other.Maintain none))
        |> Task.WhenAll
        |> wait
        |> ignore

        scene.Audit() |> ignore
        all (Shard.partition (partition number) scene.State).LogStartOffset scene number

    scene.Submit(RemoveTopics [| topic |])
    scene.ExpectTidy()
    Expect.isEmpty scene.Objects "objects after the topic has gone"

let tests =
    testList "shelving" [
        testCase "the state keeps few pages and objects of a long partition, and a pass lists few"
        <| fun () ->
            let scene = Scene()
            scene.Fill([ 0 ], 200)
            all 0L scene 0
            scene.ExpectTidy()
            let state = scene.State
            Expect.isLessThanOrEqual (Shard.partition (partition 0) state).Pages.Count 3 "pages"
            Expect.isLessThan (state.Objects.Count - state.Ledger.Parts.Length) 10 "objects besides the ledger's"
            Expect.equal (depthOf scene 0) 5 "three to the fifth is the first power above a hundred pages"
            Expect.equal (ShelvingPlan.objectCounts state) (struct (int64 scene.Objects.Length, 0L)) "the metrics"
            scene.Listed.Value <- 0

            for _ in 1..20 do
                scene.Pass()

            Expect.isLessThan (scene.Listed.Value / 20) (scene.Objects.Length / 2) "listed objects of a pass"

        testCase "retention.bytes deletes page by page inside branches, and the objects go"
        <| fun () ->
            let scene = Scene()
            scene.Fill([ 0 ], 60)
            let bytes = Partition.sizeBytes (Shard.partition (partition 0) scene.State)
            scene.Rules.Value <- { Compacting.kept with Deletes = true; RetentionBytes = bytes / 2L }
            scene.Pass()
            let start = (Shard.partition (partition 0) scene.State).LogStartOffset
            Expect.isTrue (start >= 56L && start <= 64L) $"the log starts at {start} of 120"
            scene.ExpectTidy()
            all start scene 0
            Expect.isFalse (scene.Holds "<0/50>") "a deleted record"

        testCase "compaction by key rewrites pages inside branches"
        <| fun () ->
            let scene = Scene()

            for round in 0..39 do
                scene.Write(partition 0, [ $"{round % 30}" ])
                scene.Pass()

            Expect.isGreaterThan (depthOf scene 0) 1 "branches"
            scene.Rules.Value <- { Compacting.kept with Compacts = true }
            scene.ExpectTidy()
            all 10L scene 0

        testCase "pages that wait for compaction by key stay out of branches"
        <| fun () ->
            let scene = Scene()
            scene.Rules.Value <- { Compacting.kept with Compacts = true; MinCleanableDirtyRatio = 1.0 }
            scene.Fill([ 0 ], 20)
            Expect.equal (depthOf scene 0) 0 "before the compaction"
            scene.Rules.Value <- { Compacting.kept with Compacts = true }
            scene.Pass()
            Expect.isGreaterThan (depthOf scene 0) 0 "after it"

        testCase "an erasure reads little of what it has seen before, and still finds a record that is deleted there"
        <| fun () ->
            let scene = Scene()
            scene.Fill([ 0; 1 ], 80)

            let readsToErase () =
                scene.Reads.Value <- 0
                wait (scene.NewCompactor().BeginErasureAsync(ignore, none)) |> ignore
                scene.Reads.Value

            let atFirst = readsToErase ()
            Expect.isLessThan (readsToErase ()) (atFirst / 2) "reads of the second erasure"
            deleteBefore scene 0 41L
            scene.Erase()
            Expect.isFalse (scene.Holds "<0/40>" || scene.Holds "<0/7>") "deleted records"
            all 41L scene 0
            all 0L scene 1
            scene.ExpectTidy()

        testCase "an object that is uploaded long after its name was made is found among the old ones"
        <| fun () ->
            let scene = Scene()
            scene.Fill([ 0 ], 50)

            let name =
                DataObjectName.Make("shard-0", scene.State.Ledger.Parts[2].FromMs, Guid.NewGuid(), 1L)

            scene.Blobs.PutAsync(name, ReadOnlySequence "late"B, none).AsTask().Wait()

            let isGone _ =
                scene.Pass()
                not (scene.Holds "late")

            Expect.isTrue (Seq.exists isGone [ 1..500 ]) "deleted"
            scene.Audit() |> ignore

        testCase "the counts stay true whatever is written and deleted, while compactors race"
        <| fun () ->
            for seed in 1..4 do
                randomHistory (int Check.seed + seed)
    ]
