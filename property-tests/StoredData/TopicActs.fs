/// Writes topics and records in all forms that a store can hold.
module Tansu.PropertyTests.StoredData.TopicActs

open System
open System.Text
open System.Threading.Tasks
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.StoredData.Asking
open Tansu.PropertyTests.StoredData.Brokers

/// Timestamp of the first record, in milliseconds since 1970.
let firstTimeMs = 1_700_000_000_000L

/// Encodes a key or value.
let utf8 (text: string) =
    Nullable(ReadOnlyMemory(Encoding.UTF8.GetBytes text))

let private bytes (some: byte array) = Nullable(ReadOnlyMemory some)

/// Null as a key or value.
let nothing = Nullable<ReadOnlyMemory<byte>>()

/// Runs one of the program's own commands against the broker.
let admin (broker: RealBroker) (words: string) =
    task {
        let! ran = Running.run broker.Bootstrap (List.ofArray (words.Split ' '))
        Expecto.Expect.equal ran.ExitCode 0 $"{words}: {ran.Error}"
    }

/// Batch with keys, headers, nulls, and empty and binary bytes.
let private variety (codec: CompressionCodec) =
    let builder = RecordBatchBuilder(Codec = codec)
    let at index = firstTimeMs + 1000L * int64 index

    let headers = [|
        RecordHeader((utf8 "source").Value, utf8 "till")
        RecordHeader((utf8 "nothing").Value, nothing)
    |]

    builder.Append(at 0, utf8 "a key", utf8 $"with {codec}", ReadOnlySpan headers)
    builder.Append(at 1, nothing, utf8 "without a key", ReadOnlySpan.Empty)
    builder.Append(at 2, utf8 "a key", nothing, ReadOnlySpan.Empty)
    builder.Append(at 3, bytes [||], bytes [||], ReadOnlySpan.Empty)
    builder.Append(at 4, bytes [| 0uy; 255uy |], utf8 (String('x', 5000)), ReadOnlySpan.Empty)
    builder.Build()

let place topic partition = { Topic = topic; Partition = partition }

/// Batch of one record.
let plain text = oneRecord None false firstTimeMs text

/// Batch of one large record, which compresses well in the archive.
let large (bytes: int) = plain (String('l', bytes / 2))

/// Writes a batch with each codec. Also writes seven batches of an idempotent producer, of which the partition
/// remembers the last five.
let records (broker: IBroker) =
    task {
        for index, codec in Seq.indexed (Enum.GetValues<CompressionCodec>()) do
            let! _ = produce broker null (place "records" (index % 6)) (variety codec)
            ()

        let! id, epoch = initialize broker null 60_000

        for sequence in 0..6 do
            let batch =
                oneRecord (Some(id, epoch, sequence)) false firstTimeMs $"idempotent {sequence}"

            let! _ = produce broker null (place "records" 0) batch
            ()
    }

/// Deletes the records below an offset; -1 means all.
let deleteRecords (broker: IBroker) (where: Place) (offset: int64) =
    task {
        let request =
            DeleteRecordsRequest(
                TimeoutMs = 30_000,
                Topics = [|
                    DeleteRecordsRequest.DeleteRecordsTopic(
                        Name = where.Topic,
                        Partitions = [|
                            DeleteRecordsRequest.DeleteRecordsPartition(
                                PartitionIndex = where.Partition,
                                Offset = offset
                            )
                        |]
                    )
                |]
            )

        let! response = broker.Ask<_, DeleteRecordsResponse>(request, 2)

        if response.Topics[0].Partitions[0].ErrorCode <> ErrorCode.None then
            failwith $"deleting records: {response.Topics[0].Partitions[0].ErrorCode}"
    }

/// Writes more chunks than a partition's state keeps, one for each compaction pass, so that there are index pages.
/// Every eighth chunk is so large that passes with little memory merge none.
let pages (real: RealBroker) (broker: IBroker) (partitions: int list) (rounds: int) =
    task {
        for round in 0 .. rounds - 1 do
            let before = passes "" real

            let batch =
                if round % 8 = 7 then
                    large 140_000
                else
                    plain $"round {round}"

            let request =
                ProduceRequest(
                    Acks = -1s,
                    TimeoutMs = 30_000,
                    TopicData = [|
                        ProduceRequest.TopicProduceData(
                            Name = "paged",
                            PartitionData = [|
                                for partition in partitions ->
                                    ProduceRequest.PartitionProduceData(
                                        Index = partition,
                                        Records = RecordBytes(ReadOnlyMemory batch)
                                    )
                            |]
                        )
                    |]
                )

            let! _ = broker.Ask<_, ProduceResponse>(request, 9)
            do! atLast "the records are moved" (fun () -> passes "" real > before)

            if round = 50 then
                for partition in partitions do
                    do! deleteRecords broker (place "paged" partition) 1L
    }

/// Writes updates and deletes of keys, with an aborted transaction between them, and waits until they are compacted.
let compacted (real: RealBroker) (broker: IBroker) =
    task {
        let where = place "latest" 0

        for round in 1..3 do
            let before = passes "[1-9][0-9]* compacted by key" real

            for key in [ "a"; "b"; "c" ] do
                let builder = RecordBatchBuilder()
                let value = if key = "b" then nothing else utf8 $"{key} {round}"
                builder.Append(firstTimeMs, utf8 key, value, ReadOnlySpan.Empty)
                let! _ = produce broker null where (builder.Build())
                ()

            let! id, epoch = initialize broker "compacted" 60_000

            let! _ =
                produce broker "compacted" where (oneRecord (Some(id, epoch, 0)) true firstTimeMs "a")

            do! endTransaction broker "compacted" id epoch false
            let! _ = produce broker null where (plain "last")
            do! atLast "the keys are compacted" (fun () -> passes "[1-9][0-9]* compacted by key" real > before)
    }
