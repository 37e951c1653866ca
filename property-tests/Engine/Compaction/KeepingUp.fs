/// Merging under load: jobs side by side and on other brokers, chunks that need no second merge, and records that
/// expire too soon to be rewritten. Tests Tansu.Engine/Compaction/Merging.
module Tansu.PropertyTests.Replica.KeepingUp

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Engine.Compaction
open Tansu.Log
open Tansu.Adapters.Stores
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Clocks
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Replica.Compacting
open Tansu.PropertyTests.Waiting

let private none = CancellationToken.None

let private pass (compactor: Compactor) =
    compactor.Maintain(none).WaitAsync patience

/// Without time to rest, each job after the first is in a hurry. A job has room for one batch of `fill`.
let private hurried memory =
    CompactorOptions(
        MemoryBytes = 2400L,
        MostRest = TimeSpan.Zero,
        MergeMemory = memory,
        Limits = { CompactionLimits.Default with MergeWidth = 100 }
    )

/// Appends a batch of about 1,100 bytes to each of twelve partitions.
let private fill (one: Member) =
    task {
        for number in 0..11 do
            do! appendLarge one (partition number) 1000
    }

let private readEach (one: Member) =
    Task.WhenAll [ for number in 0..11 -> readAll one (partition number) ]

/// Lets the first upload through, and holds the later ones until this many are under way.
type private Uploads(together: int) =
    let gate = TaskCompletionSource TaskCreationOptions.RunContinuationsAsynchronously
    let counting = obj ()
    let mutable begun = 0
    let mutable running = 0
    let mutable most = 0
    member _.Most = most

    member _.Wrap =
        beforePuts (fun _ ->
            task {
                let isFirst =
                    lock counting (fun () ->
                        begun <- begun + 1
                        running <- running + 1
                        most <- max most running

                        if running >= together then
                            gate.TrySetResult() |> ignore

                        begun = 1)

                if not isFirst then
                    do! gate.Task
                    do! Task.Delay 5

                lock counting (fun () -> running <- running - 1)
            })

let private helperBy (merge: ReadOnlyMemory<byte> -> Task<ReadOnlyMemory<byte>>) = {
    new IMergeHelper with
        member _.Id = Guid.Empty
        member _.MergeAsync job = merge job
        member _.CleanAsync(job, _) = merge job
}

/// Runs a pass with these helpers, and checks that it has moved all records and changed none.
let private passWith (one: Member) options (helpers: IMergeHelper list) =
    task {
        do! fill one
        let! before = readEach one
        let others = Func<_>(fun () -> helpers :> Collections.Generic.IReadOnlyList<_>)

        let compactor =
            Compactor(one.replica, one.reader, one.log, one.blobs, (fun _ -> ValueSome kept), options, others)

        let! counts = pass compactor
        let! after = readEach one
        Expect.equal after before "the records"
        Expect.equal (compactor.FreshBytes, counts.ChunksReplaced) (0L, 12L) "each chunk has moved once"
        return counts
    }

let private sharing =
    testList "jobs" [
        for memoryBytes, expected in [ 1_000_000L, 3; 3200L, 2; 1L, 1 ] do
            testCaseTask $"with {memoryBytes} bytes of memory a pass in a hurry runs {expected} at a time" (fun () ->
                task {
                    let uploads = Uploads expected
                    let! one = openThrough uploads.Wrap options 0L (MemorySpace())
                    let! _ = passWith one (hurried (MergeMemory memoryBytes)) []
                    Expect.equal uploads.Most expected "uploads at a time"
                })

        testCaseTask "while producers saturate a database, a pass runs one job at a time" (fun () ->
            task {
                let uploads, slowWrites = Uploads 1, ref 0L
                let! one = openThrough uploads.Wrap options 0L (MemorySpace())

                let yielding =
                    CompactorOptions(
                        MemoryBytes = 2400L,
                        MostRest = TimeSpan.Zero,
                        MergeMemory = MergeMemory 1_000_000L,
                        Limits = { CompactionLimits.Default with MergeWidth = 100 },
                        SlowWrites = Func<int64>(fun () -> Interlocked.Increment slowWrites)
                    )

                let! _ = passWith one yielding []
                Expect.equal uploads.Most 1 "uploads at a time"
            })

        testCaseTask "each other broker takes a share, without reading the log" (fun () ->
            task {
                let space = MemorySpace()
                let! one = openWith options 0L space
                let! others = Task.WhenAll [ for _ in 1..2 -> openWith options 0L space ]
                let compactors = [ for other in others -> compactorWith (CompactorOptions()) kept other ]
                let helpers = [ for other in compactors -> helperBy (fun job -> other.HelpAsync(job, none)) ]
                let! counts = passWith one (hurried null) helpers
                let shares = [ for other in compactors -> other.Counts.JobsForOthers ]
                Expect.all shares (fun jobs -> jobs >= 3L) "jobs of each"
                Expect.equal (counts.ObjectsWritten + List.sum shares) 12L "no job is done twice"
                Expect.all others (fun other -> other.replica.Current.EntryNumber = 0L) "their states"
            })

        for name, answer in
            [
                "fails",
                (fun (_: Compactor) (_: ReadOnlyMemory<byte>) ->
                    Task.FromException<ReadOnlyMemory<byte>>(TimeoutException()))
                "answers nonsense", (fun _ job -> Task.FromResult job)
                "has too little memory", (fun small job -> small.HelpAsync(job, none))
            ] do
            testCaseTask $"a broker that {name} gets no more jobs, and the pass does them" (fun () ->
                task {
                    let space = MemorySpace()
                    let! one = openWith options 0L space
                    let! other = openWith options 0L space
                    let small = compactorWith (CompactorOptions(MemoryBytes = 100L)) kept other
                    let asked = ref 0

                    let helper =
                        helperBy (fun job ->
                            Interlocked.Increment &asked.contents |> ignore
                            answer small job)

                    let! counts = passWith one (hurried null) [ helper ]
                    Expect.equal (counts.ObjectsWritten, asked.Value) (12L, 3) "segments, and jobs that were offered"
                })

        for seconds, expected in [ 0L, 12L; 2L, 1L ] do
            testCaseTask $"the broker with the records gets {expected} jobs if each takes {seconds} s" (fun () ->
                task {
                    let space, passed = MemorySpace(), ref 0L
                    let! one = openWith options 0L space
                    let! other = openWith options 0L space
                    let uploader = compactorWith (CompactorOptions()) kept other
                    do! fill one

                    let helper = {
                        new IMergeHelper with
                            member _.Id = one.replica.WriterId
                            member _.CleanAsync(_, _) = failtest "no job cleans"

                            member _.MergeAsync job =
                                Interlocked.Add(&passed.contents, seconds) |> ignore
                                uploader.HelpAsync(job, none)
                    }

                    let clock = {
                        new TimeProvider() with
                            override _.TimestampFrequency = 1L
                            override _.GetTimestamp() = Interlocked.Read &passed.contents
                    }

                    let leisurely =
                        CompactorOptions(
                            MemoryBytes = 2400L,
                            MostRest = TimeSpan.FromHours 1.0,
                            ClaimLease = TimeSpan.FromSeconds 1.0,
                            RetainsUnmerged = true,
                            TimeProvider = clock,
                            Limits = { CompactionLimits.Default with MergeWidth = 100 }
                        )

                    let others = Func<Collections.Generic.IReadOnlyList<_>>(fun () -> [| helper |])
                    let cleanupOf = Func<_, _>(fun _ -> ValueSome kept)

                    let! counts =
                        pass (Compactor(one.replica, one.reader, one.log, one.blobs, cleanupOf, leisurely, others))

                    Expect.equal
                        (uploader.Counts.JobsForOthers, counts.ChunksReplaced)
                        (expected, 12L)
                        "jobs and chunks"
                })

        testCaseTask "a broker whose clock is behind names its segments so that the shard takes them" (fun () ->
            task {
                let space = MemorySpace()
                let! one = openWith options 0L space
                let! other = openWith options 0L space
                let collected = DateTimeOffset.UtcNow.AddYears(10).ToUnixTimeMilliseconds()
                let! _ = one.replica.SubmitAsync(CollectObjects collected, Payload.None, patience)
                let late = compactorWith (CompactorOptions()) kept other

                let! _ =
                    passWith one (hurried null) [ helperBy (fun job -> late.HelpAsync(job, none)) ]

                Expect.isGreaterThan late.Counts.JobsForOthers 0L "it has helped"
            })
    ]

/// State with 1,000 partitions whose batches of 16 KiB lie in sources of 2 MiB. Entries and data objects take turns.
let private loaded (sources: int) =
    let chunks = Array.init 1000 (fun _ -> ResizeArray<Chunk>())

    for number in 0 .. sources * 128 - 1 do
        let source = number / 128
        let own = chunks[number % 1000]

        own.Add {
            BaseOffset = int64 own.Count
            LastOffset = int64 own.Count
            Source =
                if source % 2 = 0 then
                    InlineEntry(int64 source + 1L)
                else
                    DataObject $"d{source:D5}"
            Position = number % 128 * 16384
            Length = 16384
            MaxTimestampMs = 1L
        }

    let partitions =
        (Shard.initial.Partitions, Array.indexed chunks)
        ||> Array.fold (fun all (number, own) ->
            all.SetItem(partition number, { Partition.empty with Chunks = ChunkList.CreateRange own }))

    { Shard.initial with Partitions = partitions }

let private planning =
    testList "plans" [
        testCase
            "jobs share large sources by partition, so that a busy pass need not merge their chunks again"
            (fun () ->
                let budget = 8L <<< 20
                let jobs = CompactionPlan.freshJobs CompactionLimits.Default budget (loaded 300)
                let ranges = Array.concat jobs

                let planned = [|
                    for range in ranges do
                        for chunk in range.ToArray() -> range.Partition, chunk.BaseOffset
                |]

                Expect.equal (planned.Length, (Array.distinct planned).Length) (300 * 128, 300 * 128) "each chunk once"
                Expect.all jobs (fun job -> Array.sumBy CompactionPlan.lengthOf job <= budget) "within the budget"
                let large = int64 CompactionLimits.Default.Busy.LargeChunkBytes

                let small =
                    ranges
                    |> Array.map CompactionPlan.lengthOf
                    |> Array.filter (fun bytes -> bytes < large)

                Expect.isLessThan (Array.sum small) (6L <<< 20) "at most a hundredth is left for a second merge")

        Check.property "payloads have the order of jobs" (fun (one: Guid) (other: Guid) (number: uint16) ->
            let place id number =
                CompactionPlan.placeInPayload { TopicId = TopicId id; Partition = number }

            Expect.equal (place one (int number + 1)) (place one (int number) + 1) "partitions"

            if place one 0 <> place other 0 then
                Expect.equal (place one 0 < place other 0) (one.CompareTo other < 0) "topics")

        for name, busyAfter, retains, expected in
            [
                "with time merges", TimeSpan.FromMilliseconds 1.0, false, 1
                "that is busy leaves", TimeSpan.MinValue, false, 8
                "that would be busy without its memory leaves", TimeSpan.FromMilliseconds 1.0, true, 8
            ] do
            testCaseTask $"a pass {name} chunks of 64 KiB" (fun () ->
                task {
                    let! one = openMember (MemorySpace())

                    let stopped = {
                        new TimeProvider() with
                            override _.GetTimestamp() = 0L
                    }

                    let timed =
                        CompactorOptions(
                            BusyAfter = busyAfter,
                            MostRest = TimeSpan.Zero,
                            RetainsUnmerged = retains,
                            TimeProvider = stopped
                        )

                    let compactor = compactorWith timed kept one

                    for _ in 1..8 do
                        do! appendLarge one (partition 0) 65_536
                        let! _ = pass compactor
                        ()

                    Expect.equal
                        (Shard.partition (partition 0) one.replica.Current.State).Chunks.Count
                        expected
                        "chunks"
                })
    ]

/// Clock that shows one second after the timestamps of the tests' records.
let private early = Calendar(DateTimeOffset.FromUnixTimeMilliseconds 1000L)

let private expiring =
    let brief = { kept with Deletes = true; RetentionMs = 60_000L }
    let small = { kept with Deletes = true; RetentionBytes = 2000L }

    testList "expiry" [
        for name, cleanup, isMoved in
            [
                "expire before the next pass stay where they are", brief, false
                "expire after it move", { brief with RetentionMs = 600_000L }, true
                "retention.bytes replaces before the next pass stay where they are", small, false
                "are far from retention.bytes move", { small with RetentionBytes = 1_000_000L }, true
                "compaction by key has to read move", { brief with Compacts = true }, true
            ] do
            testCaseTask $"records that {name}" (fun () ->
                task {
                    let! one = openMember (MemorySpace())

                    for _ in 1..5 do
                        do! appendLarge one (partition 0) 1000

                    let options =
                        CompactorOptions(
                            NoGainWithin = TimeSpan.FromMinutes 5.0,
                            MostRest = TimeSpan.Zero,
                            TimeProvider = early
                        )

                    let compactor = compactorWith options cleanup one
                    let! counts = pass compactor
                    Expect.equal (counts.WrittenBytes > 0L, compactor.FreshBytes = 0L) (isMoved, isMoved) "moved"
                    let! _ = compactor.ShortenIndexAsync none
                    Expect.equal compactor.FreshBytes 0L "all move when memory is short"
                })
    ]

let private uploading =
    testCaseTask "large segments take turns on a full link, and go side by side on a free one" (fun () ->
        task {
            let time, uploads = ManualTime(), SegmentUploads()
            use running = new Collections.Concurrent.BlockingCollection<TaskCompletionSource>()

            let upload bytes =
                let put () =
                    let stored = TaskCompletionSource()
                    running.Add stored
                    ValueTask stored.Task

                uploads.RunAsync(bytes, CompactorOptions(TimeProvider = time), Func<_> put)

            let all = Array.init 7 (fun _ -> upload (8 <<< 20))

            let endAfter (seconds: float) (number: int) (expected: int) =
                task {
                    time.Advance(TimeSpan.FromSeconds seconds)
                    running.Take().SetResult()
                    do! all[number].WaitAsync patience

                    untilWithin patience $"{expected} run" (fun () -> running.Count = expected)
                }

            do! endAfter 2.0 0 1
            do! endAfter 0.2 1 3
            do! endAfter 5.0 2 2
            do! endAfter 0.0 3 1
            running.Take().SetException(TimeoutException())
            do! Stores.Helpers.failsWith<TimeoutException> "a failed upload" (fun () -> all[4])
            untilWithin patience "gives up its turn" (fun () -> running.Count = 1)
            upload 1000 |> ignore
            Expect.equal running.Count 2 "a small segment does not wait"
        })

let tests = testList "keeping up" [ sharing; uploading; planning; expiring ]
