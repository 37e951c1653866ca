// Record batches of the simulation's producers. Each record has an id, so that the judge recognizes it.
namespace Tansu.PropertyTests.Simulation

open System
open System.Buffers.Binary
open System.Collections.Generic
open Tansu.Codec
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.PropertyTests.Codec

/// Batch as its producer remembers it. Record i has the id `Id + i`.
[<AllowNullLiteral>]
type SentBatch
    (
        id: int64,
        producer: int,
        partition: TopicPartition,
        records: int,
        isIdempotent: bool,
        isTransactional: bool,
        timestampMs: int64
    ) =
    member _.Id = id
    member _.Producer = producer
    member _.Partition = partition
    member _.Records = records
    member _.IsIdempotent = isIdempotent
    member _.IsTransactional = isTransactional
    /// Timestamp of all records, or -1 for none.
    member _.TimestampMs = timestampMs
    member val Sequence = 0 with get, set
    /// Number of times that the batch was sent.
    member val Tries = 0 with get, set
    /// Offset that the producer was told.
    member val AckedOffset: int64 voption = ValueNone with get, set

/// Record as it is stored.
type SimulatedRecord = {
    /// Id of the record. For a marker it is 1 for commit and 0 for abort.
    Id: int64
    /// Key of the record, or -1 for none.
    Key: int
    IsTombstone: bool
    TimestampMs: int64
    ProducerId: int64
    IsTransactional: bool
    /// True for a marker.
    IsControl: bool
}

/// Writes batches and reads them back.
[<RequireQualifiedAccess>]
module Batches =
    /// Distance between the ids of two batches, which is also the largest number of records in a batch.
    let idStep = 10L

    /// Number of different keys.
    let keys = 6

    /// Random number from a record's id. The key, and whether the record is a tombstone, follow from it.
    let private mix (id: int64) =
        int ((id * 2654435761L >>> 16) &&& 0xFFFFL)

    let keyOf (id: int64) = mix id % keys
    let isTombstone (id: int64) = mix id / keys % 4 = 0

    let build (batch: SentBatch) producerId producerEpoch valueBytes =
        let builder =
            RecordBatchBuilder(
                ProducerId = producerId,
                ProducerEpoch = producerEpoch,
                IsTransactional = batch.IsTransactional,
                BaseSequence =
                    (if batch.IsIdempotent then
                         batch.Sequence
                     else
                         Absent.Sequence)
            )

        for index in 0 .. batch.Records - 1 do
            let id = batch.Id + int64 index
            let idBytes = Array.zeroCreate<byte> 8
            BinaryPrimitives.WriteInt64BigEndian(Span idBytes, id)

            let value =
                if isTombstone id then
                    Nullable()
                else
                    Nullable(ReadOnlyMemory(Array.zeroCreate<byte> valueBytes))

            let key = Nullable(ReadOnlyMemory [| byte (keyOf id) |])
            let header = RecordHeader(ReadOnlyMemory "id"B, Nullable(ReadOnlyMemory idBytes))
            builder.Append(batch.TimestampMs, key, value, ReadOnlySpan [| header |])

        builder.Build()

    /// Finds the ids of all records in any bytes, by the header that `build` writes.
    let idsIn (bytes: byte[]) = [
        for at in 0 .. bytes.Length - 12 do
            if
                bytes[at] = 4uy
                && bytes[at + 1] = 'i'B
                && bytes[at + 2] = 'd'B
                && bytes[at + 3] = 16uy
            then
                BinaryPrimitives.ReadInt64BigEndian(ReadOnlySpan(bytes, at + 4, 8))
    ]

    let private record (header: RecordBatchHeader) (sample: RecordsSamples.SampleRecord) = {
        Id =
            match sample.Headers, sample.Key with
            | [ _, Some id ], _ -> BinaryPrimitives.ReadInt64BigEndian(ReadOnlySpan id)
            | _, Some key when header.IsControl -> int64 (BinaryPrimitives.ReadInt16BigEndian(ReadOnlySpan(key, 2, 2)))
            | _ -> -1L
        Key =
            match sample.Key with
            | Some key when not header.IsControl -> int key[0]
            | _ -> -1
        IsTombstone = sample.Value.IsNone
        TimestampMs = sample.TimestampMs
        ProducerId = header.ProducerId
        IsTransactional = header.IsTransactional
        IsControl = header.IsControl
    }

    /// Reads consecutive batches. Returns every record with its offset, and the offset after the last batch.
    let readAll (bytes: byte[]) =
        let found = ResizeArray()
        let mutable position = 0
        let mutable next = 0L

        while position < bytes.Length do
            let length =
                12 + BinaryPrimitives.ReadInt32BigEndian(ReadOnlySpan(bytes, position + 8, 4))

            let batch = Array.sub bytes position length

            let header = RecordsSamples.headerOf batch

            for offset, sample in RecordsSamples.readWithOffsets batch do
                found.Add(struct (offset, record header sample))

            next <- header.LastOffset + 1L
            position <- position + length

        List.ofSeq found, next

/// Reads fetch responses as Kafka's consumers do.
[<RequireQualifiedAccess>]
module Fetched =
    /// Removes markers, and the records of the aborted transactions that a response lists.
    let private visible (aborted: Messages.FetchResponse.AbortedTransaction seq) found =
        let waiting = Queue(aborted |> Seq.sortBy _.FirstOffset)
        let skipped = HashSet<int64>()

        [
            for struct (offset, record: SimulatedRecord) in found do
                while waiting.Count > 0 && waiting.Peek().FirstOffset <= offset do
                    skipped.Add(waiting.Dequeue().ProducerId) |> ignore

                if record.IsControl then
                    if record.Id = 0L then
                        skipped.Remove record.ProducerId |> ignore
                elif not (record.IsTransactional && skipped.Contains record.ProducerId) then
                    struct (offset, record)
        ]

    /// Returns the offset up to which a consumer can read.
    let endOffset isCommitted (data: Messages.FetchResponse.PartitionData) =
        if isCommitted then
            data.LastStableOffset
        else
            data.HighWatermark

    /// Returns the records that the application gets, and the offset of the next fetch.
    let records isCommitted (offset: int64) (data: Messages.FetchResponse.PartitionData) =
        let found, next = Batches.readAll (data.Records.Joined().ToArray())
        let aborted = defaultArg (Option.ofObj data.AbortedTransactions) [||]

        // Compaction may have removed all records below the last stable offset.
        let next =
            if data.Records.Length = 0 && isCommitted then
                data.LastStableOffset
            else
                next

        visible aborted found |> List.filter (fun struct (at, _) -> at >= offset), max offset next
