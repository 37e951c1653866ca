/// Merging from memory: the records that the cache retains beyond its capacity, and the broker that gets each job.
module Tansu.PropertyTests.Replica.Retaining

open System
open System.Collections.Generic
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Memory
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.Engine.Compaction
open Tansu.Engine.Reading
open Tansu.PropertyTests
open Tansu.PropertyTests.Replica.Compacting
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Waiting

let private keyOf (number: int) =
    CacheKey(0, int64 number, null, CacheKey.Whole)

/// A cache of four regions. Each has room for one source of 1,000 bytes.
type private Retainer(limitBytes: int64) =
    let mutable limit = limitBytes
    let cache = RecordCache(4000L, 4, RetainedLimit = fun () -> limit)
    let unmerged = HashSet<int>()
    let arrays = HashSet<obj>(HashIdentity.Reference)

    let publish (block: Nullable<RecordCache.Block>) (number: int) key =
        if block.HasValue then
            block.Value.Memory.Span.Fill(byte number)
            arrays.Add block.Value.Region.Bytes |> ignore
            cache.Publish(key, block.Value)

    member _.Cache = cache

    /// The number of arrays that the cache has ever used.
    member _.Arrays = arrays.Count

    member _.Limit
        with set bytes = limit <- bytes

    /// The memory of all other uses of a heap of 40,000 bytes.
    member val OtherBytes = 0L with get, set

    /// Makes the cache follow that heap, which never collects an array.
    member this.FollowHeap() =
        cache.MeasureHeap <- fun () -> HeapUsage(40_000L, this.OtherBytes + 1000L * int64 arrays.Count, 0)

    member _.Write(numbers: int seq, ?length: int) =
        for number in numbers do
            use lease = new RecordLease()
            publish (cache.ReserveSource(defaultArg length 1000, lease)) number (keyOf number)
            unmerged.Add number |> ignore

    /// Caches chunks as a lagging consumer does.
    member _.Reread(numbers: int seq) =
        for number in numbers do
            use lease = new RecordLease()
            publish (cache.Reserve(500, lease)) number (CacheKey(0, 0L, "segment", number))

    member _.Merge(numbers: int seq) = unmerged.ExceptWith numbers

    /// Returns whether the last sweep has asked for another.
    member _.Sweep(times: int) =
        List.last [
            for _ in 1..times -> cache.Sweep(fun key -> unmerged.Contains(int key.EntryNumber))
        ]

    member _.Cached = [ 0..255 ] |> List.filter (keyOf >> cache.Has)

let private leasesKeepTheirBytes () =
    let random = Random(int Check.seed)

    for _ in 1..20 do
        let limit = int64 (random.Next 12_000)
        let one = Retainer limit
        let held = List<RecordLease * ReadOnlyMemory<byte> * int>()

        for number in 1..1000 do
            match random.Next 8 with
            | 0 ->
                let lease, wanted = new RecordLease(), number - random.Next 40
                let found, bytes = one.Cache.TryGet(keyOf wanted, lease)

                if found then
                    held.Add(lease, bytes, wanted)
            | 1 when held.Count > 0 ->
                let index = random.Next held.Count
                let lease, bytes, wanted = held[index]
                Expect.isFalse (bytes.Span.ContainsAnyExcept(byte wanted)) "as it was written"
                lease.Dispose()
                held.RemoveAt index
            | 2 -> one.Reread [ number ]
            | 3 -> one.Merge [ number - random.Next 60 .. number - random.Next 30 ]
            | 4 -> one.Sweep 1 |> ignore
            | _ -> one.Write([ number ], random.Next(1, 1500))

            Expect.isLessThanOrEqual one.Cache.Bytes 4000L "the ring"
            Expect.isLessThanOrEqual one.Cache.RetainedBytes limit "the retained bytes"

        for lease, _, _ in held do
            lease.Dispose()

        one.Merge [ 0..1000 ]
        Expect.equal (one.Sweep 40, one.Cache.RetainedBytes) (false, 0L) "nothing is left"

let private retaining =
    testList "the cache" [
        testCase "retains records until they are merged" (fun () ->
            let one = Retainer 100_000L
            one.Write [ 1..20 ]
            one.Sweep 5 |> ignore
            Expect.equal one.Cached [ 1..20 ] "before merging"
            one.Merge [ 1..10 ]
            one.Sweep 1 |> ignore
            Expect.equal (one.Cached, one.Cache.RetainedBytes) ([ 11..20 ], 6000L) "after merging")

        testCase "does not judge a commit that the state may not show yet" (fun () ->
            let one = Retainer 100_000L
            one.Write [ 1..20 ]
            one.Merge [ 1..20 ]
            one.Sweep 1 |> ignore
            Expect.equal one.Cached [ 1..20 ] "after one sweep"
            one.Sweep 1 |> ignore
            Expect.equal one.Cached [ 17..20 ] "after two")

        testCase "keeps the oldest records at its limit, and the newest for consumers" (fun () ->
            let one = Retainer 5000L
            one.Write [ 1..20 ]
            Expect.equal one.Cached ([ 1..5 ] @ [ 17..20 ]) "at the limit"
            one.Limit <- 2000L
            one.Sweep 1 |> ignore
            Expect.equal one.Cached ([ 1; 2 ] @ [ 17..20 ]) "when the state has grown")

        testCase "does not grow under a light load" (fun () ->
            let one = Retainer 100_000L

            for number in 1..100 do
                one.Write [ number ]
                one.Merge [ number - 2 ]
                Expect.isFalse (one.Sweep 1) "further sweeps"

            Expect.equal one.Arrays 4 "arrays")

        testCase "does not retain a backfill with a few new records" (fun () ->
            let one = Retainer 100_000L

            for number in 1..100 do
                one.Write([ number ], 10)
                one.Reread [ number * 10 .. number * 10 + 9 ]

            Expect.equal (one.Cached, one.Cache.RetainedBytes) ([ 1..100 ], 1000L) "one region")

        testCase "reuses its memory under load, and returns it afterwards" (fun () ->
            let one = Retainer 100_000L

            for run in 0..9 do
                one.Write [ run * 20 + 1 .. run * 20 + 20 ]
                one.Merge [ 1 .. run * 20 + 20 ]
                Expect.isTrue (one.Sweep 20) "spare memory"

            Expect.equal one.Arrays 20 "arrays"
            Expect.isFalse (one.Sweep 15) "spare memory at the end")

        testCase "leaves a quarter of the heap free, whatever else uses it" (fun () ->
            let one = Retainer 100_000L
            one.FollowHeap()
            one.Write [ 1..50 ]
            Expect.equal one.Cached ([ 1..26 ] @ [ 47..50 ]) "in an empty heap"
            one.OtherBytes <- 10_000L
            one.Sweep 5 |> ignore
            Expect.equal one.Cached ([ 1..16 ] @ [ 47..50 ]) "beside connections, although its garbage remains"
            one.OtherBytes <- 0L
            one.Write [ 51..70 ]
            Expect.equal one.Cached ([ 1..16 ] @ [ 47..56 ] @ [ 67..70 ]) "when those are closed")

        testCase "gives way before an array is allocated, with memory for its copies" (fun () ->
            let one = Retainer 100_000L
            one.FollowHeap()
            one.Write [ 1..20 ]
            one.Cache.GiveWay 3000L
            Expect.equal one.Cached [ 1..20 ] "if the array fits"
            one.Cache.GiveWay 5000L
            Expect.equal one.Cached ([ 1..11 ] @ [ 17..20 ]) "for a large array"
            one.Cache.GiveWay 10_000L
            Expect.equal (one.Cached, one.Cache.RetainedBytes) ([ 17..20 ], 0L) "for a huge array")

        // Separate tests would replace each other's watcher, of which a process has one.
        testCase "hears of the arrays of requests, and of a failed one before that ends the broker" (fun () ->
            let lengths = Collections.Concurrent.ConcurrentBag<int64>()
            use _ = Heap.Watch(fun length -> lengths.Add length)
            let array = RequestArrays(0L).Rent 900_000
            Expect.contains lengths array.LongLength "the lengths"

            let thread, endsBroker = Thread.CurrentThread, ResizeArray<bool>()

            use _ =
                AppDomain.CurrentDomain.FirstChanceException.Subscribe(fun thrown ->
                    if Thread.CurrentThread = thread then
                        endsBroker.Add(Tansu.Host.Memory.OutOfMemoryExit.IsFatal thrown.Exception))

            Expect.throwsT<OutOfMemoryException> (fun () -> Heap.Allocate(Array.MaxLength + 1) |> ignore) "too long"
            Expect.sequenceEqual (Seq.distinct endsBroker) [ false; true ] "only the second attempt is fatal"
            Expect.contains lengths (int64 Int32.MaxValue) "the cache is asked for all that it retains")

        testCase "retains few regions that slow consumers are reading" (fun () ->
            let one = Retainer 100_000L
            use lease = new RecordLease()

            for number in 1..20 do
                one.Write [ number ]
                one.Cache.TryGet(keyOf number, lease) |> ignore

            Expect.equal one.Cache.RetainedBytes 2000L "half of the capacity")

        testCaseTask "gives consumers copies of retained records" (fun () ->
            task {
                let! one = openWith options 0L (MemorySpace())
                do! appendLarge one (partition 0) 500
                let retainer = Retainer 100_000L
                let reader = RecordsReader(0, one.log, one.blobs, retainer.Cache, 0)
                let state = Shard.partition (partition 0) one.replica.Current.State
                let chunk, expected = state.Chunks[0], (readAll one (partition 0)).Result

                do
                    use writing = new RecordLease()
                    let block = retainer.Cache.ReserveSource(1000, writing).Value
                    expected.CopyTo(block.Memory.Slice chunk.Position)
                    retainer.Cache.Publish(keyOf 1, block)

                retainer.Write [ 2..10 ]
                use lease = new RecordLease()
                let! bytes = reader.ReadChunkAsync(chunk, lease, CancellationToken.None)
                retainer.Merge [ 1..10 ]
                retainer.Sweep 2 |> ignore
                Expect.equal (retainer.Cache.Hits, retainer.Cache.RetainedBytes) (1L, 0L) "hits, and retained bytes"
                retainer.Write [ 11..30 ]
                Expect.equal (bytes.ToArray()) expected "the records"
            })

        testCase "releases records that are never merged" (fun () ->
            let one = Retainer 100_000L
            one.Write [ 1..20 ]
            Expect.equal (one.Sweep 125, one.Cached) (false, [ 17..20 ]) "only the ring is left")

        testCase "never changes the bytes of a lease, and keeps its limits" leasesKeepTheirBytes
    ]

/// Partitions with 60 chunks of 16 KiB each, in data objects that are named after the number of their broker.
let private stateOf (brokerOf: int -> int -> int) =
    let chunk number index : Chunk = {
        BaseOffset = int64 index
        LastOffset = int64 index
        Source = DataObject $"{brokerOf number index}-{index:D2}"
        Position = number * 16384
        Length = 16384
        MaxTimestampMs = 1L
    }

    let partitions =
        (Shard.initial.Partitions, [ 0..89 ])
        ||> List.fold (fun all number ->
            all.SetItem(
                partition number,
                { Partition.empty with Chunks = ChunkList.CreateRange(Seq.init 60 (chunk number)) }
            ))

    { Shard.initial with Partitions = partitions }

/// Plans for brokers 0 and 1, since broker 2 is gone. Checks that each chunk is planned once.
let private route (state: ShardState) =
    let uploaderOf (source: ChunkSource) = "01".IndexOf source.ObjectName[0]

    let plan =
        MergeRouting.freshJobs CompactionLimits.Default (4L <<< 20) 2 (Func<_, _> uploaderOf) state

    let planned = [
        for range in Array.concat plan.Jobs do
            for chunk in range.ToArray() -> range.Partition, chunk.BaseOffset
    ]

    Expect.equal (planned.Length, (List.distinct planned).Length) (5400, 5400) "each chunk once"
    plan

let private routing =
    testList "plans" [
        testCase "give each partition to the broker that wrote most of it, in turns" (fun () ->
            let plan =
                route (stateOf (fun number index -> if index % 10 = 0 then 0 else number % 3))

            for job, uploader in Array.zip plan.Jobs plan.Uploaders do
                Expect.all job (fun range -> [| 0; 1; -1 |][range.Partition.Partition % 3] = uploader) "the broker"

            Expect.equal plan.Uploaders[..5] [| -1; 0; 1; -1; 0; 1 |] "the order")

        testCase "stay undivided if all brokers write all partitions" (fun () ->
            let state = stateOf (fun number index -> (number + index) % 3)
            let plan = route state

            let shape (jobs: ChunkRange[][]) =
                jobs |> Array.map (Array.map (fun range -> range.Partition, range.First))

            Expect.equal
                (shape plan.Jobs)
                (shape (CompactionPlan.freshJobs CompactionLimits.Default (4L <<< 20) state))
                "jobs"

            Expect.all plan.Uploaders ((=) -1) "brokers")

        testCase "retain neither merged chunks nor those that stay in their data object" (fun () ->
            let chunk index (source, length) : Chunk = {
                BaseOffset = int64 index
                LastOffset = int64 index
                Source = source
                Position = 0
                Length = length
                MaxTimestampMs = 1L
            }

            let chunks =
                [
                    Segment "a", 10
                    InlineEntry 1L, 5_000_000
                    DataObject "b", 5_000_000
                    DataObject "c", 10
                ]
                |> List.mapi chunk

            let one = { Partition.empty with Chunks = ChunkList.CreateRange chunks }
            let state = { Shard.initial with Partitions = Shard.initial.Partitions.SetItem(partition 0, one) }
            let found = MergeRouting.unmergedSources CompactionLimits.Default state
            Expect.isTrue (found.SetEquals [ InlineEntry 1L; DataObject "c" ]) "the sources")
    ]

/// Merges one entry that the cache has under a position, after `change` has edited that copy.
let private mergeCached (position: int) (change: byte[] -> unit) =
    task {
        let space = MemorySpace()
        let! writer = openMember space
        do! appendLarge writer (partition 0) 1000
        let! before = readAll writer (partition 0)
        let! one = openMember space
        let copy = recordBatch 1 1000
        change copy
        one.cache.Add(CacheKey(0, 1L, null, position), copy)

        let! counts =
            (compactor kept one).Maintain(CancellationToken.None).WaitAsync patience

        let! reader = openMember space
        let! after = readAll reader (partition 0)
        Expect.equal (after, counts.ChunksReplaced, one.reader.DamagedReads) (before, 1L, 0L) "the merged records"
        return counts.Reads
    }

let private merging =
    testList "merging" [
        for name, position in [ "its own", CacheKey.Whole; "the zone's", CacheKey.Unchecked ] do
            testCaseTask $"takes {name} bytes from memory, unless they are corrupt" (fun () ->
                task {
                    let! intact = mergeCached position ignore
                    let! corrupt = mergeCached position (fun bytes -> bytes[500] <- bytes[500] + 1uy)
                    Expect.equal (intact, corrupt) (0L, 1L) "reads from the store"
                })
    ]

let tests = testList "unmerged records" [ retaining; routing; merging ]
