/// Reading ahead for consumers that are behind: few requests, bounded memory, an untouched record cache, and checked
/// bytes. Tests Tansu.Engine/Reading/Ahead.
module Tansu.PropertyTests.Replica.ReadingAhead

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Engine.Compaction
open Tansu.Log
open Tansu.Engine.Reading
open Tansu.Adapters.Stores
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Replica.Rig
open Tansu.PropertyTests.Waiting

let private none = CancellationToken.None
let private partitions = [ 0..7 ]
let private entries = 16
let private batchBytes = (recordBatch 1 1000).Length

/// Writes entries that each have a batch for every partition. No two batches are alike.
let private written () =
    task {
        let! one = openWith options 0L (MemorySpace())

        for entry in 0 .. entries - 1 do
            let batches = [|
                for number in partitions ->
                    let builder = RecordBatchBuilder()
                    let value = ReadOnlyMemory(Array.create 1000 (byte entry))
                    builder.Append(0L, ReadOnlyMemory [| byte number |], value, ReadOnlySpan.Empty)
                    builder.Build()
            |]

            let commands = [|
                for number in partitions do
                    match appendCommand (partition number) 1 batches[number] with
                    | AppendBatches one -> yield! one
                    | _ -> ()
            |]

            let payload =
                Payload(Array.map (fun (bytes: byte[]) -> ReadOnlyMemory bytes) batches, Array.ofList partitions)

            let! _ = one.replica.SubmitAsync(AppendBatches commands, payload, patience)
            ()

        return one
    }

/// Consumer of all partitions, on a broker with this much memory for reading ahead.
type private Consumer(one: Member, capacityBytes: int64) =
    let time = Host.ManualTime()
    let cache = RecordCache(1_000_000L, Ahead = ReadAheadBuffer(capacityBytes, time))
    let offsets = Array.zeroCreate<int64> partitions.Length
    let mutable objectReads = 0
    let mutable spoil = false
    let before = one.log.PayloadReads

    let blobs = {
        new IBlobStore with
            member _.ReadAsync(name, position, destination, token) =
                Interlocked.Increment &objectReads |> ignore

                task {
                    do! one.blobs.ReadAsync(name, position, destination, token)

                    // The last byte of the first partition's chunk.
                    let at = entries * batchBytes - 1 - int position

                    if spoil && at >= 0 && at < destination.Length then
                        destination.Span[at] <- ~~~destination.Span[at]
                }
                |> ValueTask

            member _.PutAsync(_, _, _) = raise (NotSupportedException())
            member _.DeleteAsync(_, _) = raise (NotSupportedException())
            member _.ListAsync(_, _) = raise (NotSupportedException())
    }

    let reader = RecordsReader(0, one.log, blobs, cache, 64 * batchBytes)

    let stateOf number =
        Shard.partition (partition number) one.replica.Current.State

    member _.Time = time
    member _.Cache = cache
    member _.Reader = reader
    member _.Reads = objectReads + one.log.PayloadReads - before
    member _.Spoil() = spoil <- true

    /// Fetches this many batches of each partition.
    member _.Fetch(batches: int, lease: RecordLease) =
        task {
            let reads = [|
                for number in partitions ->
                    PartitionRead(reader, stateOf number, offsets[number], int64 entries, batches * batchBytes)
            |]

            let limits =
                ReadLimits(1_000_000, true, IsBehind = true, AheadBytes = Int64.MaxValue)

            do! ReadExecutor(reads, limits, lease).RunAsync none

            for number in partitions do
                offsets[number] <- offsets[number] + int64 (reads[number].Records.Length / batchBytes)

            return reads
        }

    /// Reads to the end, with this many batches of each partition in a fetch. Returns the bytes of each partition.
    member this.ReadAll(batches: int) =
        task {
            let found = [| for _ in partitions -> ResizeArray<byte>() |]

            while Array.min offsets < int64 entries do
                use lease = new RecordLease()
                let! reads = this.Fetch(batches, lease)

                for number in partitions do
                    Expect.isNull reads[number].Failure "no failure"
                    found[number].AddRange(reads[number].Records.Joined().ToArray())
                    Expect.isLessThanOrEqual cache.Ahead.Bytes capacityBytes "memory"

            return found |> Array.map _.ToArray()
        }

let private expected (one: Member) =
    Task.WhenAll [ for number in partitions -> Compacting.readAll one (partition number) ]

let private merge (limits: CompactionLimits) one =
    (Compacting.compactorWith (CompactorOptions(Limits = limits, MostRest = TimeSpan.Zero)) Compacting.kept one)
        .Maintain
        none

/// Limits with which every chunk has one batch, and nearly all chunks are in index pages.
let private paged = {
    CompactionLimits.Default with
        LargeChunkBytes = 1
        MaxChunkBytes = batchBytes
        PagedAtChunks = 2
        UnpagedChunks = 1
        PageChunks = 4
}

let private plenty = 1_000_000L

let tests =
    testList "reading ahead" [
        for name, limits, capacityBytes, reads in
            [
                "each entry is read once", None, plenty, entries
                "a small buffer splits at most one entry per fetch", None, int64 (64 * batchBytes), entries + 8
                "four partitions of a segment share a request", Some CompactionLimits.Default, plenty, 2
                "chunks in index pages share requests too", Some paged, plenty, 16 + 4 * partitions.Length
            ] do
            testCaseTask $"{name}, and the record cache gets no records" (fun () ->
                task {
                    let! one = written ()

                    for limits in Option.toList limits do
                        let! _ = merge limits one
                        ()

                    let! before = expected one
                    let consumer = Consumer(one, capacityBytes)
                    let! found = consumer.ReadAll 2
                    Expect.equal found before "the records"
                    Expect.isLessThanOrEqual consumer.Reads reads "requests"
                    Expect.isLessThan consumer.Cache.Bytes 20_000L "only index pages are cached"
                })

        testCaseTask "with any amount of memory the records are right, and none is read twice" (fun () ->
            task {
                let! one = written ()
                let! before = expected one
                let random = Random(int Check.seed)

                for _ in 1..30 do
                    let consumer = Consumer(one, int64 (random.Next(100 * batchBytes)))
                    let! found = consumer.ReadAll(random.Next(1, 6))
                    Expect.equal found before "the records"
                    Expect.isLessThanOrEqual consumer.Reads (entries * partitions.Length) "requests"
                    Expect.equal consumer.Cache.Bytes 0L "the record cache"
            })

        testCaseTask "a reply keeps its bytes while later fetches use the memory again" (fun () ->
            task {
                let! one = written ()
                let! before = expected one
                let consumer = Consumer(one, int64 (32 * batchBytes))
                use lease = new RecordLease()
                let! held = consumer.Fetch(1, lease)
                let! _ = consumer.ReadAll 1
                Expect.equal (held[0].Records.Joined().ToArray()) (Array.take batchBytes before[0]) "the first batch"
            })

        testCaseTask "a damaged chunk is refused, and its neighbours in the request are served" (fun () ->
            task {
                let! one = written ()
                let! _ = merge CompactionLimits.Default one
                let! before = expected one
                let consumer = Consumer(one, plenty)
                consumer.Spoil()
                use lease = new RecordLease()
                let! reads = consumer.Fetch(entries, lease)
                Expect.equal (reads[1].Records.Joined().ToArray(), consumer.Reads) (before[1], 3) "the neighbour"
                Expect.isTrue (reads[0].Failure :? StoreRefusedException && reads[0].Records.Length = 0) "rejected"
                Expect.equal consumer.Reader.DamagedReads 1L "counted once"
            })

        testCaseTask "after a failed read the next fetch asks again" (fun () ->
            task {
                let! one = written ()
                let! before = expected one
                let consumer = Consumer(one, plenty)
                one.log.BeforePayload <- fun () -> Task.FromException(StoreUnavailableException "scripted")
                use lease = new RecordLease()
                let! _ = consumer.Fetch(2, lease)
                Expect.equal consumer.Cache.Ahead.Bytes 0L "nothing is kept"
                one.log.BeforePayload <- fun () -> Task.CompletedTask
                let! found = consumer.ReadAll 2
                Expect.equal (found, consumer.Reads) (before, 2 * entries) "the records"
            })

        testCaseTask "reads of a data store that hangs do not delay a backlog in the log store" (fun () ->
            task {
                let! one = written ()
                let cache = RecordCache(0L, Ahead = ReadAheadBuffer(plenty, Host.ManualTime()))
                let hang = Func<ValueTask>(fun () -> ValueTask(TaskCompletionSource().Task))
                cache.Ahead.Gate.RunAsync(Int32.MaxValue, ReadPriority.Backlog, hang) |> ignore

                let reader =
                    RecordsReader(0, one.log, one.blobs, cache, 100_000, HasDataStore = true)

                let state = Shard.partition (partition 0) one.replica.Current.State
                let limits = ReadLimits(batchBytes, true, IsBehind = true)
                use lease = new RecordLease()

                let! records =
                    reader.ReadAsync(state, 0L, 1L, limits, lease, none).AsTask().WaitAsync patience

                Expect.equal records.Length batchBytes "the first batch"
            })

        testCase "the window grows for a fast client of a slow store, and not for a slow client" (fun () ->
            let after (storeSeconds: float) (clientSeconds: float) =
                let time = Host.ManualTime()
                let window = ReadAheadWindow()

                for _ in 1..10 do
                    let bytes = window.Open time
                    time.Advance(TimeSpan.FromSeconds storeSeconds)
                    window.Close(bytes, 1000L, time)
                    time.Advance(TimeSpan.FromSeconds clientSeconds)

                window.Open time

            Expect.equal (after 5.0 0.0, after 0.0 5.0) ((8L <<< 20) + 10_000L, 0L) "bytes")

        testCaseTask "the memory is free some time after the consumer has left" (fun () ->
            task {
                let! one = written ()
                let consumer = Consumer(one, plenty)
                use lease = new RecordLease()
                let! _ = consumer.Fetch(2, lease)
                Expect.isGreaterThan consumer.Cache.Ahead.Bytes (int64 (entries * 8 * batchBytes)) "read ahead"
                consumer.Time.Advance(TimeSpan.FromMinutes 1.0)
                untilWithin patience "free" (fun () -> consumer.Cache.Ahead.Bytes = 0L)
            })
    ]
