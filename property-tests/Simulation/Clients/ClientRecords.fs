/// Encodes and decodes the models' records. A record's value starts with its id.
module Tansu.PropertyTests.Simulation.Clients.ClientRecords

open System
open Tansu.Client
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Tool.Consistency
open Tansu.PropertyTests.Codec

/// Only the records of this topic have keys.
let compactedTopic = "compacted"

let private keyOf (send: RecordSend) =
    if send.Partition.Topic = compactedTopic then
        Nullable(ReadOnlyMemory [| byte (send.Id % 5L) |])
    else
        Nullable()

let private encode isTransactional (queue: PartitionQueue, batch: PendingBatch) =
    let builder =
        RecordBatchBuilder(
            // librdkafka leaves a batch uncompressed if it would not shrink, so one producer sends both kinds.
            Codec =
                (if batch.ValueBytes > 100 then
                     CompressionCodec.Lz4
                 else
                     CompressionCodec.None),
            ProducerId = queue.Identity.Pid,
            ProducerEpoch = queue.Identity.PidEpoch,
            BaseSequence = batch.Sequence,
            IsTransactional = isTransactional
        )

    for send, timestampMs in Seq.zip batch.Sends batch.TimestampsMs do
        let value = Array.zeroCreate<byte>(max sizeof<int64> batch.ValueBytes)
        BitConverter.GetBytes(send.Id).CopyTo(value, 0)
        builder.Append(timestampMs, keyOf send, Nullable(ReadOnlyMemory value), ReadOnlySpan.Empty)

    let records = RecordBytes(ReadOnlyMemory(builder.Build()))
    ProduceRequest.PartitionProduceData(Index = queue.Partition.Index, Records = records)

let produceRequest (context: ClientContext) isTransactional (batches: (PartitionQueue * PendingBatch) list) =
    let topics = [|
        for topic, ofTopic in batches |> List.groupBy (fun (queue, _) -> queue.Partition.Topic) do
            let partitions = [| for batch in ofTopic -> encode isTransactional batch |]
            ProduceRequest.TopicProduceData(Name = topic, PartitionData = partitions)
    |]

    // By default librdkafka waits twice as long as it lets the broker wait, so it sees the broker's timeouts.
    let timeoutMs =
        if context.Library = Java then
            context.TimeoutMs
        else
            context.TimeoutMs / 2

    let id = if isTransactional then context.Name else null
    ProduceRequest(TransactionalId = id, Acks = -1s, TimeoutMs = timeoutMs, TopicData = topics)

let private idOf (record: RecordsSamples.SampleRecord) =
    match record.Value with
    | Some value when value.Length >= sizeof<int64> -> BitConverter.ToInt64(value, 0)
    | _ -> -1L

/// Adds the records that the application gets from a fetch response to a poll, and advances the poll's position.
let consume (poll: RecordPoll) (fetched: FetchResponse.PartitionData) =
    let bytes = fetched.Records.Joined()
    let fromOffset = poll.NextOffset
    let aborted = AbortedTransactions()

    aborted.Begin(
        if poll.IsReadCommitted then
            fetched.AbortedTransactions
        else
            null
    )

    poll.LogStartOffset <- fetched.LogStartOffset
    let mutable batches = RecordBatches(bytes).GetEnumerator()

    while batches.MoveNext() do
        let entry = batches.Current
        let header = entry.Header
        let batch = bytes.Slice(entry.Position, entry.TotalLength)
        let hasAppendTime = header.TimestampType = TimestampType.LogAppendTime
        poll.NextOffset <- max poll.NextOffset (header.LastOffset + 1L)

        if aborted.IsSeen(&header, batch) then
            for offset, record in RecordsSamples.readWithOffsets (batch.ToArray()) do
                if offset >= fromOffset then
                    poll.Records.Add(
                        PolledRecord(offset, idOf record, (if hasAppendTime then record.TimestampMs else -1L))
                    )
