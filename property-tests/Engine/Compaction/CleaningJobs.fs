/// Compaction by key in jobs: side by side, on other brokers, and beside other work. Each result is compared with a
/// model of the topic. Tests Tansu.Engine/Compaction/Cleaning.
module Tansu.PropertyTests.Replica.CleaningJobs

open System
open System.Collections.Generic
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.Engine.Compaction
open Tansu.Log
open Tansu.PropertyTests
open Tansu.PropertyTests.Replica.Compacting
open Tansu.PropertyTests.Replica.Rig

let private none = CancellationToken.None
let private compacted = { kept with Compacts = true; DeleteRetentionMs = 3_600_000L }

/// A record's offset, its key, and the first byte of its value unless it is a tombstone.
type private Record = int64 * byte * byte option

let private recordsIn (bytes: ReadOnlyMemory<byte>) : Record list =
    let found = ResizeArray()
    let mutable batches = (RecordBatches bytes).GetEnumerator()

    while batches.MoveNext() do
        use reader =
            new RecordReader(bytes.Slice(batches.Current.Position, batches.Current.TotalLength))

        let mutable each = reader.GetEnumerator()

        while each.MoveNext() do
            let record = each.Current

            found.Add(
                record.Offset,
                record.Key.Value.Span[0],
                (if record.Value.HasValue then
                     Some record.Value.Value.Span[0]
                 else
                     None)
            )

    List.ofSeq found

/// Counts the reads of objects, and runs a step before each.
type private Reads() =
    let mutable running = 0
    member val Most = 0 with get, set
    member val Before: unit -> Task = (fun () -> Task.CompletedTask) with get, set

    member this.Wrap(inner: IBlobStore) = {
        new IBlobStore with
            member _.PutAsync(name, content, token) = inner.PutAsync(name, content, token)
            member _.DeleteAsync(names, token) = inner.DeleteAsync(names, token)
            member _.ListAsync(prefix, token) = inner.ListAsync(prefix, token)

            member _.ReadAsync(name, position, destination, token) =
                task {
                    lock this (fun () ->
                        running <- running + 1
                        this.Most <- max this.Most running)

                    do! this.Before()
                    do! inner.ReadAsync(name, position, destination, token)
                    lock this (fun () -> running <- running - 1)
                }
                |> ValueTask
    }

/// A shard with random keyed records, which are merged but not compacted yet.
type private Topic(random: Random, partitions: int, memoryBytes: int64, limits: CompactionLimits) =
    let space = MemorySpace()
    let reads = Reads()
    let one = (openThrough reads.Wrap options 0L space).Result
    let written = Array.init partitions (fun _ -> List<Record>())

    let optionsWith memoryBytes =
        CompactorOptions(
            MemoryBytes = memoryBytes,
            MostRest = TimeSpan.Zero,
            ClaimLease = TimeSpan.Zero,
            Limits = limits
        )

    let writeBatch number =
        let builder = RecordBatchBuilder()

        for _ in 1..5 do
            let key = byte (random.Next 40)

            let value =
                if random.Next 8 = 0 then
                    None
                else
                    Some(byte (random.Next 256))

            let bytes =
                value
                |> Option.map (fun first -> ReadOnlyMemory(Array.create 100 first))
                |> Option.toNullable

            builder.Append(1L, ReadOnlyMemory [| key |], bytes, ReadOnlySpan.Empty)
            written[number].Add(int64 written[number].Count, key, value)

        let batch = builder.Build()
        one.replica.SubmitAsync(appendCommand (partition number) 5 batch, Payload [| ReadOnlyMemory batch |], patience)

    member _.Reads = reads
    member val Rules = compacted with get, set

    member _.Merge(limits: CompactionLimits) : Task =
        let options =
            CompactorOptions(MostRest = TimeSpan.Zero, ClaimLease = TimeSpan.Zero, Limits = limits)

        (compactorWith options kept one).Maintain(none).WaitAsync patience

    /// Writes batches to each partition, and merges after each round.
    member this.Fill(rounds: int) : Task =
        task {
            for _ in 1..rounds do
                for number in 0 .. partitions - 1 do
                    for _ in 1..2 do
                        let! _ = writeBatch number
                        ()

                do! this.Merge limits
        }

    /// Another broker, which has not read the log.
    member _.Peer(memoryBytes: int64) =
        compactorWith (optionsWith memoryBytes) kept (openWith options 0L space).Result

    member this.Clean(helpers: (ReadOnlyMemory<byte> -> Task<ReadOnlyMemory<byte>>) list) =
        let others: IReadOnlyList<IMergeHelper> = [
            for clean in helpers ->
                {
                    new IMergeHelper with
                        member _.Id = Guid.Empty
                        member _.MergeAsync _ = Task.FromResult ReadOnlyMemory.Empty
                        member _.CleanAsync(job, _) = clean job
                }
        ]

        let rules = Func<_, _>(fun _ -> ValueSome this.Rules)

        Compactor(one.replica, one.reader, one.log, one.blobs, rules, optionsWith memoryBytes, (fun () -> others))
            .Maintain(none)
            .WaitAsync
            patience

    /// Compacts while another run is always due, which merges pairs of chunks. Batches arrive before the first `busy`
    /// of those runs, and the job's reads wait for them.
    member this.CleanBesideRuns(busy: int) =
        task {
            let merging = { CompactionLimits.Default with MergeWidth = 2 }
            let runs, isCleaning = ref 0, AsyncLocal<bool>()

            let released =
                TaskCompletionSource TaskCreationOptions.RunContinuationsAsynchronously

            let beforeRun () =
                runs.Value <- runs.Value + 1
                isCleaning.Value <- runs.Value = 1

                if runs.Value > busy + 1 then
                    released.TrySetResult() |> ignore
                elif runs.Value > 1 then
                    (writeBatch 0).Wait()

            do! this.Merge merging

            let options =
                CompactorOptions(
                    MemoryBytes = memoryBytes,
                    MostRest = TimeSpan.Zero,
                    ClaimLease = TimeSpan.Zero,
                    Limits = merging
                )

            let compactor = compactorWith options this.Rules one

            reads.Before <-
                fun () ->
                    if isCleaning.Value then
                        released.Task
                    else
                        Task.CompletedTask

            let! counts = compactor.Maintain(TimeSpan.Zero, beforeRun, none).WaitAsync patience
            return counts
        }

    member _.CleanedTo =
        (Shard.partition (partition 0) one.replica.Current.State).CleanedToOffset

    member _.StoredBytes =
        one.replica.Current.State.Partitions.Values |> Seq.sumBy Partition.sizeBytes

    member private _.Expect(model: Record list -> Record list) : Task =
        task {
            reads.Before <- fun () -> Task.CompletedTask

            for number in 0 .. partitions - 1 do
                let! bytes = readAll one (partition number)

                Expect.equal
                    (recordsIn (ReadOnlyMemory bytes))
                    (model (List.ofSeq written[number]))
                    $"partition {number}"
        }

    /// Checks that each partition has exactly the newest record of each key.
    member this.ExpectCompacted() =
        this.Expect(List.rev >> List.distinctBy (fun (_, key, _) -> key) >> List.rev)

    member this.ExpectUnchanged() = this.Expect id

/// Chunks of one batch, most of which are in pages.
let private paged = {
    CompactionLimits.Default with
        LargeChunkBytes = 1
        MaxChunkBytes = 700
        PagedAtChunks = 6
        UnpagedChunks = 3
        PageChunks = 4
}

let private unmerged = { CompactionLimits.Default with MergeWidth = 1000 }

let private filled seed partitions memoryBytes limits =
    task {
        let topic = Topic(Random(seed: int), partitions, memoryBytes, limits)
        do! topic.Fill 12
        return topic
    }

let private helping (peer: Compactor) job = peer.HelpCleanAsync(job, none)

/// Runs a step once, before the read of this number.
let private beforeRead (topic: Topic) (number: int) (step: unit -> Task) =
    let count = ref 0

    topic.Reads.Before <-
        fun () ->
            if Interlocked.Increment &count.contents = number then
                step ()
            else
                Task.CompletedTask

let private costs = [
    testCaseTask "small partitions are read once, and share their segments" (fun () ->
        task {
            let! topic = filled 1 24 (1L <<< 20) unmerged
            let stored = topic.StoredBytes
            let! counts = topic.Clean []
            Expect.equal (counts.PartitionsCleaned, counts.ReadBytes) (24L, stored) "partitions and bytes"
            Expect.equal counts.ObjectsWritten 2L "one segment for each job"
            do! topic.ExpectCompacted()
        })

    testCaseTask "a partition that exceeds the memory is read ahead" (fun () ->
        task {
            let! topic = filled 2 1 12_000L unmerged

            let together =
                TaskCompletionSource TaskCreationOptions.RunContinuationsAsynchronously

            topic.Reads.Before <-
                fun () ->
                    if topic.Reads.Most >= 4 then
                        together.TrySetResult() |> ignore

                    together.Task

            let! _ = topic.Clean []
            Expect.isLessThanOrEqual topic.Reads.Most 6 "the reads in flight fit into half of the memory"
            do! topic.ExpectCompacted()
        })

    testCaseTask "four brokers share the partitions" (fun () ->
        task {
            let! topic = filled 3 24 50_000L unmerged
            let peers = [ for _ in 1..3 -> topic.Peer 50_000L ]
            let! counts = topic.Clean(List.map helping peers)
            let shares = [ for peer in peers -> peer.Counts.JobsForOthers ]
            Expect.all shares (fun jobs -> jobs >= 2L) "the jobs of each peer"
            Expect.equal (counts.ObjectsWritten + List.sum shares) 24L "no job is done twice"
            do! topic.ExpectCompacted()
        })
]

let private disturbances = [
    for name, limits in [ "chunks", unmerged; "pages", paged ] do
        testCaseTask $"a peer that dies after its uploads changes nothing, with {name}" (fun () ->
            task {
                let! topic = filled 4 8 50_000L limits
                let peer = topic.Peer 50_000L

                let dying job =
                    task {
                        let! _ = helping peer job
                        return raise (TimeoutException())
                    }

                let! _ = topic.Clean [ dying; Task.FromResult ]
                Expect.isGreaterThan peer.Counts.ObjectsWritten 0L "the peer has worked"
                do! topic.ExpectCompacted()
            })

        testCaseTask $"no job removes a record after the lag was lengthened, with {name}" (fun () ->
            task {
                let! topic = filled 5 8 50_000L limits
                let peer = topic.Peer 50_000L

                let changed =
                    TaskCompletionSource TaskCreationOptions.RunContinuationsAsynchronously

                // The owner's own jobs are in flight too, unless they are still reading index pages.
                let lengthening job =
                    task {
                        topic.Rules <- { compacted with MinCompactionLagMs = Int64.MaxValue / 2L }
                        changed.TrySetResult() |> ignore
                        return! helping peer job
                    }

                topic.Reads.Before <- fun () -> changed.Task
                let! _ = topic.Clean [ lengthening ]
                Expect.isGreaterThan peer.Counts.ObjectsWritten 0L "the peer has worked"
                do! topic.ExpectUnchanged()
            })

    testCaseTask "runs inside a long job merge new chunks, and leave those of the job alone" (fun () ->
        task {
            let topic = Topic(Random 7, 1, 1L <<< 20, unmerged)
            do! topic.Fill 1
            let stored = topic.StoredBytes
            let! counts = topic.CleanBesideRuns 4
            Expect.isGreaterThanOrEqual counts.Passes 5L "runs with work"
            Expect.equal counts.PartitionsCleaned 1L "jobs that have committed"
            Expect.equal topic.CleanedTo 10L "the first job has reached its end, and no other was needed"
            Expect.isGreaterThan counts.ReadBytes stored "the runs have merged"
        })

    testCaseTask "a job commits although its chunks have moved into pages" (fun () ->
        task {
            let! topic = filled 6 1 (1L <<< 20) unmerged
            beforeRead topic 1 (fun () -> topic.Merge paged)
            let! counts = topic.Clean []
            Expect.equal counts.PartitionsCleaned 1L "the first job"
            do! topic.ExpectCompacted()
        })
]

/// Any memory, any peers, and merging at any point leave the newest record of each key.
let private anyRun (seed: int) =
    let random = Random seed
    let memory () = int64 (200 <<< random.Next 12)

    let run =
        task {
            let! topic =
                filled seed (random.Next(1, 5)) (memory ()) (if random.Next 2 = 0 then paged else unmerged)

            for _ in 1..2 do
                let merging = { CompactionLimits.Default with MergeWidth = random.Next(2, 9) }
                beforeRead topic (random.Next(1, 60)) (fun () -> topic.Merge merging)

                let! _ =
                    topic.Clean [ for _ in 1 .. random.Next 3 -> helping (topic.Peer(memory ())) ]

                do! topic.ExpectCompacted()
                do! topic.Fill 2
        }

    run.GetAwaiter().GetResult()

let tests =
    testList "cleaning jobs" [
        yield! costs
        yield! disturbances
        Check.propertyTimes 25 "the newest record of each key stays, and no other" (fun (FsCheck.DoNotSize seed) ->
            anyRun seed)
    ]
