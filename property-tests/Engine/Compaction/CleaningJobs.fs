/// Compaction by key in jobs: side by side, on other brokers, and beside other work. Each result is compared with a
/// model of the topic. Tests Tansu.Engine/Compaction/Cleaning.
module Tansu.PropertyTests.Replica.CleaningJobs

open System
open System.Collections.Concurrent
open System.Collections.Generic
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.Engine.Compaction
open Tansu.Engine.Transactions
open Tansu.Log
open Tansu.PropertyTests
open Tansu.PropertyTests.Clocks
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

        while not batches.Current.Header.IsControl && each.MoveNext() do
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

/// Counts the reads of objects, and runs a step before each. Also notes deletions.
type private Reads() =
    let mutable running = 0
    member val Most = 0 with get, set
    member val Deleted = ConcurrentQueue<string>()
    member val Before: unit -> Task = (fun () -> Task.CompletedTask) with get, set

    member this.Wrap(inner: IBlobStore) = {
        new IBlobStore with
            member _.PutAsync(name, content, token) = inner.PutAsync(name, content, token)

            member _.DeleteAsync(names, token) =
                Seq.iter this.Deleted.Enqueue names
                inner.DeleteAsync(names, token)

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

/// A transactional producer in one partition.
type private Producer(id: int64) =
    member _.Id = id
    member val Number = 1L with get, set
    member val Sequence = 0 with get, set
    /// The records of the open transaction.
    member val Pending = List<Record>()

/// A shard with random keyed records, which are merged but not compacted yet.
type private Topic(random: Random, partitions: int, memoryBytes: int64, limits: CompactionLimits) =
    let space = MemorySpace()
    let reads = Reads()
    let one = (openThrough reads.Wrap options 0L space).Result
    let time = ShiftedTime TimeSpan.Zero
    let producers = Array.init partitions (fun _ -> [| Producer 7L; Producer 8L |])

    /// The records that count: those outside transactions, and those of committed ones.
    let written = Array.init partitions (fun _ -> List<Record>())

    let optionsWith memoryBytes =
        CompactorOptions(
            MemoryBytes = memoryBytes,
            MostRest = TimeSpan.Zero,
            ClaimLease = TimeSpan.Zero,
            Limits = limits,
            TimeProvider = time
        )

    /// Builds the next batch of a partition, and adds its records to a list.
    let build (builder: RecordBatchBuilder) number (records: List<Record>) =
        let first =
            (Shard.partition (partition number) one.replica.Current.State).HighWatermark

        for offset in first .. first + 4L do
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
            records.Add((offset, key, value))

        builder.Build()

    let writeBatch number : Task =
        let batch = build (RecordBatchBuilder()) number written[number]
        one.replica.SubmitAsync(appendCommand (partition number) 5 batch, Payload [| ReadOnlyMemory batch |], patience)

    let writeInTransaction number (producer: Producer) : Task =
        let builder =
            RecordBatchBuilder(
                IsTransactional = true,
                ProducerId = producer.Id,
                ProducerEpoch = 0s,
                BaseSequence = producer.Sequence
            )

        let bytes = build builder number producer.Pending

        let batch = {
            sequenced (partition number) producer.Sequence bytes with
                LastOffsetDelta = 4
                ProducerId = producer.Id
                Transaction = producer.Number
        }

        producer.Sequence <- producer.Sequence + 5
        one.replica.SubmitAsync(AppendBatches [| batch |], Payload [| ReadOnlyMemory bytes |], patience)

    /// Commits or aborts. A transaction without records gets a marker too.
    let endTransaction number (producer: Producer) : Task =
        let isCommit = random.Next 2 = 0
        let batch = MarkerBatch.Of(producer.Id, 0s, isCommit, 1L)

        let markers: MarkersToWrite = {
            ProducerId = producer.Id
            Number = producer.Number
            IsCommit = isCommit
            Partitions = [| partition number |]
            Groups = [||]
            Marker = batch.Marker
        }

        if isCommit then
            written[number].AddRange producer.Pending

        producer.Pending.Clear()
        producer.Number <- producer.Number + 1L
        one.replica.SubmitAsync(WriteMarkers markers, batch.Payload, patience)

    /// Interleaves plain batches with the transactions of two producers.
    let writeAny number =
        match random.Next 6 with
        | 0 -> writeBatch number
        | 1
        | 2 -> endTransaction number (Array.randomChoiceWith random producers[number])
        | _ -> writeInTransaction number (Array.randomChoiceWith random producers[number])

    let ownerWith (rules: unit -> Cleanup) (helpers: (ReadOnlyMemory<byte> -> Task<ReadOnlyMemory<byte>>) list) =
        let others: IReadOnlyList<IMergeHelper> = [
            for clean in helpers ->
                {
                    new IMergeHelper with
                        member _.Id = Guid.Empty
                        member _.MergeAsync _ = Task.FromResult ReadOnlyMemory.Empty
                        member _.CleanAsync(job, _) = clean job
                }
        ]

        let cleanup = Func<_, _>(fun _ -> ValueSome(rules ()))
        Compactor(one.replica, one.reader, one.log, one.blobs, cleanup, optionsWith memoryBytes, (fun () -> others))

    member _.Reads = reads
    member _.Blobs = one.blobs
    /// The clock of all compactions by key.
    member _.Time = time
    member val HasTransactions = false with get, set
    member val Rules = compacted with get, set

    member _.Merge(limits: CompactionLimits) : Task =
        let options =
            CompactorOptions(MostRest = TimeSpan.Zero, ClaimLease = TimeSpan.Zero, Limits = limits)

        (compactorWith options kept one).Maintain(none).WaitAsync patience

    /// Writes batches to each partition, and merges after each round. No transaction stays open.
    member this.Fill(rounds: int) : Task =
        task {
            for round in 1..rounds do
                for number in 0 .. partitions - 1 do
                    for _ in 1..2 do
                        do! (if this.HasTransactions then writeAny else writeBatch) number

                    if this.HasTransactions && round = rounds then
                        for producer in producers[number] do
                            do! endTransaction number producer

                do! this.Merge limits
        }

    /// Another broker, which has not read the log.
    member _.Peer(memoryBytes: int64) =
        compactorWith (optionsWith memoryBytes) kept (openWith options 0L space).Result

    member this.Owner helpers : Compactor =
        ownerWith (fun () -> this.Rules) helpers

    member this.Clean helpers =
        this.Owner(helpers).Maintain(none).WaitAsync patience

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
                    (model (List.sort (List.ofSeq written[number])))
                    $"partition {number}"
        }

    /// Checks that each partition has exactly the newest record of each key that is not aborted.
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

let private filledWith hasTransactions seed partitions memoryBytes limits =
    task {
        let topic =
            Topic(Random(seed: int), partitions, memoryBytes, limits, HasTransactions = hasTransactions)

        do! topic.Fill 12
        return topic
    }

let private filled = filledWith false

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

/// Peers upload their segments a minute apart, and respond only after the grace period and a collection of garbage.
let private collectBesideJobs () =
    task {
        let! topic = filled 8 8 50_000L unmerged

        let stray =
            DataObjectName.Make("shard-0", topic.Time.GetUtcNow().ToUnixTimeMilliseconds() - 1000L, Guid.Empty, 1L)

        do! topic.Blobs.PutAsync(stray, Buffers.ReadOnlySequence<byte> [| 1uy |], none)
        let! older = Stores.Helpers.namesOf topic.Blobs ""

        let runs, collected =
            ref 0, TaskCompletionSource<string list> TaskCreationOptions.RunContinuationsAsynchronously

        let slow (peer: Compactor) job =
            let result = (helping peer job).Result
            topic.Time.Ahead <- topic.Time.Ahead + TimeSpan.FromMinutes 1.0

            task {
                let! _ = collected.Task
                return result
            }

        // The first run starts the jobs, and the later ones interrupt it.
        let beforeRun () =
            runs.Value <- runs.Value + 1

            if runs.Value = 2 then
                topic.Time.Ahead <- topic.Time.Ahead + 2.0 * CompactorOptions().Grace
            elif runs.Value = 3 then
                collected.SetResult(List.ofSeq topic.Reads.Deleted)

        let owner = topic.Owner [ for _ in 1..2 -> slow (topic.Peer 50_000L) ]
        let! _ = owner.Maintain(TimeSpan.Zero, beforeRun, none).WaitAsync patience
        let! deleted = collected.Task.WaitAsync patience
        Expect.contains deleted stray "an older stray object goes meanwhile"
        Expect.isEmpty (List.except older deleted) "the uploads of running jobs stay"
        do! topic.ExpectCompacted()
    }

let private disturbances = [
    testCaseTask "garbage collection spares the uploads of all jobs that outlast the grace period" collectBesideJobs

    for name, limits in [ "chunks", unmerged; "pages", paged ] do
        testCaseTask $"peers remove aborted records, which replace no others, with {name}" (fun () ->
            task {
                let! topic = filledWith true (int Check.seed) 8 20_000L limits
                let peers = [ for _ in 1..3 -> topic.Peer 50_000L ]
                let! _ = topic.Clean(List.map helping peers)
                Expect.isGreaterThan (peers |> List.sumBy _.Counts.JobsForOthers) 0L "the peers have worked"
                do! topic.ExpectCompacted()
            })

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

/// Any memory, any peers, any transactions, and merging at any point leave the newest record of each key.
let private anyRun (seed: int) =
    let random = Random seed
    let memory () = int64 (200 <<< random.Next 12)

    let run =
        task {
            let limits = if random.Next 2 = 0 then paged else unmerged

            let! topic =
                filledWith (random.Next 3 > 0) seed (random.Next(1, 5)) (memory ()) limits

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
