/// Retention and compaction by key in the real broker, as real clients see them.
module Tansu.PropertyTests.EndToEnd.Compacting

open System
open System.Collections.Generic
open System.Text
open System.Threading.Tasks
open Tansu.Codec
open Confluent.Kafka
open Confluent.Kafka.Admin
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Waiting

/// Starts a broker that compacts several times a second.
let private startEagerWith (flags: string list) (scratch: Scratch) =
    RealBroker.Start(
        scratch.Path,
        [
            "--listener-url"
            "tcp://127.0.0.1:0"
            "--storage-engine"
            scratch.Store
            "--compaction-interval"
            "200"
            "--gc-grace"
            "500"
            yield! flags
        ]
    )

let private startEager = startEagerWith []

let private createTopic (broker: RealBroker) (name: string) (configs: (string * string) list) =
    task {
        use admin = Clients.adminOf broker.Bootstrap

        do!
            admin.CreateTopicsAsync [
                TopicSpecification(
                    Name = name,
                    NumPartitions = 1,
                    ReplicationFactor = -1s,
                    Configs = Dictionary(dict configs)
                )
            ]
    }

let private producerOf (broker: RealBroker) (codec: CompressionType) =
    Clients.producer (
        Clients.configure
            (ProducerConfig(EnableIdempotence = true, CompressionType = codec, LingerMs = 5.0))
            broker.Bootstrap
    )

let private bytes (text: string) = Encoding.UTF8.GetBytes text

let private text (bytes: byte array) =
    if isNull bytes then "-" else Encoding.UTF8.GetString bytes

let private keyed (key: string) (value: string | null) =
    Message<byte array, byte array>(
        Key = bytes key,
        Value =
            (match value with
             | null -> null
             | value -> bytes value)
    )

/// Produces these records one after another, in few batches. Returns their offsets.
let private produceAll (producer: IProducer<byte array, byte array>) (topic: string) messages =
    task {
        let pending = [ for message in messages -> producer.ProduceAsync(topic, message) ]
        let! reports = (Task.WhenAll pending).WaitAsync patience
        return [ for report in reports -> report.Offset.Value ]
    }

/// Repeats `ask` until its answer passes the check. Fails with the last answer.
let private answerWhen (what: string) (ask: unit -> 'answer) (isSo: 'answer -> bool) =
    askUntil patience ask isSo (fun answer -> $"{what}: {answer}")

let private consumerOf (broker: RealBroker) =
    let config =
        Clients.configure
            (ConsumerConfig(GroupId = "unused", EnableAutoCommit = false, AutoOffsetReset = AutoOffsetReset.Error))
            broker.Bootstrap

    ConsumerBuilder<byte array, byte array>(config).SetLogHandler(fun _ _ -> ()).SetErrorHandler(fun _ _ -> ()).Build()

let private startOf (broker: RealBroker) (topic: string) =
    use consumer = consumerOf broker
    consumer.QueryWatermarkOffsets(TopicPartition(topic, Partition 0), patience).Low.Value

/// Checks that a fetch from this offset is answered with OFFSET_OUT_OF_RANGE.
let private expectOutOfRange (broker: RealBroker) (topic: string) (offset: int64) =
    use consumer = consumerOf broker
    consumer.Assign(TopicPartitionOffset(topic, Partition 0, Offset offset))

    let error =
        try
            let record = consumer.Consume patience
            failtest $"a record came from offset {record.Offset}"
        with :? ConsumeException as error ->
            error.Error

    // The client reports Local_AutoOffsetReset if it may not choose another offset by itself.
    Expect.isTrue
        (error.Code = ErrorCode.OffsetOutOfRange
         || error.Code = ErrorCode.Local_AutoOffsetReset)
        $"out of range, and not {error.Code}: {error.Reason}"

let private retained name configs (isCut: int64 -> bool) =
    testCaseTask
        $"{name}: the log start advances, a consumer before it is out of range, offsets after it stay"
        (fun () ->
            task {
                use scratch = new Scratch()
                use broker = startEager scratch
                do! createTopic broker "retained" configs
                use producer = producerOf broker CompressionType.None

                // Make the records older than retention.ms, if the topic has that.
                let old = Timestamp(DateTimeOffset.UtcNow.AddHours -1.0)

                let! _ =
                    produceAll producer "retained" [
                        for offset in 0..99 ->
                            Message<byte array, byte array>(
                                Value = Array.create 100_000 (byte offset),
                                Timestamp = old
                            )
                    ]

                let! _ =
                    produceAll producer "retained" [ Message<byte array, byte array>(Value = [| 200uy |]) ]

                let start = answerWhen "the log start" (fun () -> startOf broker "retained") isCut
                expectOutOfRange broker "retained" 0L

                // A further cut may overtake the reader, which then jumps to the end.
                let records =
                    answerWhen
                        "the records up to the last offset"
                        (fun () -> Clients.readAll broker.Bootstrap "retained" 0)
                        (List.tryLast >> Option.exists (fun last -> last.Offset.Value = 100L))

                Expect.isGreaterThanOrEqual records[0].Offset.Value start "where it begins now"

                for record in records do
                    let expected =
                        if record.Offset.Value = 100L then
                            200uy
                        else
                            byte record.Offset.Value

                    Expect.equal record.Message.Value[0] expected "the record at its offset"
            })

let private retention =
    testList "retention" [
        retained "by time" [ "retention.ms", "60000" ] (fun start -> start = 100L)
        // 20 records stay, and up to 2 MiB more: chunks go whole, and their bounds depend on the times of the passes.
        retained "by size" [ "retention.bytes", "2000000"; "retention.ms", "-1" ] (fun start ->
            start >= 60L && start <= 80L)
    ]

let private compacted = [
    "cleanup.policy", "compact"
    "segment.ms", "100"
    "min.cleanable.dirty.ratio", "0"
    "delete.retention.ms", "86400000"
]

/// Returns offset, key and value of all records.
let private contentOf (broker: RealBroker) (topic: string) = [
    for record in Clients.readAll broker.Bootstrap topic 0 ->
        record.Offset.Value, text record.Message.Key, text record.Message.Value
]

let private codecs =
    testList "cleanup.policy=compact keeps the last value of each key at its offset" [
        for codec in
            [
                CompressionType.None
                CompressionType.Gzip
                CompressionType.Snappy
                CompressionType.Lz4
                CompressionType.Zstd
            ] do
            testCaseTask $"{codec}" (fun () ->
                task {
                    use scratch = new Scratch()
                    use broker = startEager scratch
                    do! createTopic broker "compacted" compacted
                    use producer = producerOf broker codec
                    let padding = String.replicate 20 "padding "

                    for round in 0..4 do
                        let! _ =
                            produceAll producer "compacted" [
                                for key in 0..19 -> keyed $"key-{key}" $"{round} {padding}"
                            ]

                        ()

                    // Delete every fourth key, and end with an unrelated record, because the last one always stays.
                    let! _ =
                        produceAll producer "compacted" [ for key in 0..4..19 -> keyed $"key-{key}" null ]

                    let! _ = produceAll producer "compacted" [ keyed "last" "value" ]

                    let expected = [
                        for key in 0..19 do
                            if key % 4 <> 0 then
                                yield int64 (80 + key), $"key-{key}", $"4 {padding}"

                        for index in 0..4 do
                            yield int64 (100 + index), $"key-{index * 4}", "-"

                        yield 105L, "last", "value"
                    ]

                    let content =
                        answerWhen "what is left" (fun () -> contentOf broker "compacted") (fun content ->
                            content.Length = expected.Length)

                    Expect.equal content expected "the newest record of each key"

                    let! said =
                        shell
                            "kcat"
                            [
                                "-b"
                                broker.Bootstrap
                                "-t"
                                "compacted"
                                "-C"
                                "-e"
                                "-q"
                                "-Z"
                                "-o"
                                "beginning"
                                "-f"
                                "%o %k %s\n"
                            ]
                            ""

                    let lines = said.Split('\n', StringSplitOptions.RemoveEmptyEntries) |> List.ofArray

                    Expect.equal
                        lines
                        [
                            for offset, key, value in expected ->
                                let value = if value = "-" then "NULL" else value
                                $"{offset} {key} {value}"
                        ]
                        "kcat reads the same, to the end"
                })
    ]

let private tombstones =
    testCaseTask "tombstones go once delete.retention.ms is over" (fun () ->
        task {
            use scratch = new Scratch()
            use broker = startEager scratch

            do!
                createTopic broker "deleted" [
                    "cleanup.policy", "compact"
                    "segment.ms", "100"
                    "min.cleanable.dirty.ratio", "0"
                    "delete.retention.ms", "300"
                ]

            use producer = producerOf broker CompressionType.None

            for round in 0..2 do
                let! _ =
                    produceAll producer "deleted" [ for key in 0..9 -> keyed $"key-{key}" $"{round}" ]

                ()

            let! _ = produceAll producer "deleted" [ for key in 0..7 -> keyed $"key-{key}" null ]

            // As in Kafka, only a later compaction removes a tombstone, and there must be new records for it.
            let content =
                answerWhen
                    "what is left"
                    (fun () ->
                        (produceAll producer "deleted" [ keyed "more" "value" ]).Wait()
                        contentOf broker "deleted")
                    (fun content -> content |> List.forall (fun (_, _, value) -> value <> "-"))

            let rest = content |> List.filter (fun (_, key, _) -> key <> "more")
            Expect.equal rest [ 28L, "key-8", "2"; 29L, "key-9", "2" ] "the keys that were not deleted"
        })

let private keyless =
    testCaseTask "a record without a key is refused with INVALID_RECORD in a compacted topic" (fun () ->
        task {
            use scratch = new Scratch()
            use broker = startEager scratch
            do! createTopic broker "keyed" compacted
            use producer = producerOf broker CompressionType.None
            let! _ = produceAll producer "keyed" [ keyed "key" "value" ]
            use other = Clients.producer (Clients.configure (ProducerConfig()) broker.Bootstrap)

            let! code =
                task {
                    try
                        let! report =
                            other.ProduceAsync("keyed", Message<byte array, byte array>(Value = bytes "value"))

                        return failtest $"it got offset {report.Offset}"
                    with :? ProduceException<byte array, byte array> as refused ->
                        return refused.Error.Code
                }

            Expect.equal code ErrorCode.InvalidRecord "the error"
            Expect.equal (contentOf broker "keyed") [ 0L, "key", "value" ] "nothing of it is there"
        })

let private idempotent =
    testCaseTask "an idempotent producer goes on while what it wrote is compacted" (fun () ->
        task {
            use scratch = new Scratch()
            use broker = startEager scratch

            do!
                createTopic broker "goes-on" [
                    "cleanup.policy", "compact"
                    "segment.ms", "100"
                    "min.cleanable.dirty.ratio", "0"
                ]

            use producer = producerOf broker CompressionType.Lz4
            let mutable written = 0L

            for round in 0..9 do
                let! offsets =
                    produceAll producer "goes-on" [ for key in 0..9 -> keyed $"key-{key}" $"{round}" ]

                Expect.equal offsets [ for index in 0L .. 9L -> written + index ] "the next offsets"
                written <- written + 10L

                let content =
                    answerWhen "what is left" (fun () -> contentOf broker "goes-on") (fun content ->
                        content.Length = 10)

                Expect.equal
                    content
                    [ for key in 0..9 -> int64 (round * 10 + key), $"key-{key}", $"{round}" ]
                    "the newest round"
        })

/// Returns a request whose batch has records of a megabyte of zeros. All but the first have the same key.
let private zerosFrame (topic: string) (nowMs: int64) (codec: Records.CompressionCodec, megabytes: int) =
    let builder =
        Records.RecordBatchBuilder(Codec = codec, SnappyFraming = Records.SnappyFraming.Raw)

    let zeros = ReadOnlyMemory(Array.zeroCreate<byte> 1_000_000)

    for index in 0 .. megabytes - 1 do
        let key = bytes (if index = 0 then $"{codec}" else "same")
        builder.Append(nowMs + int64 index, Nullable(ReadOnlyMemory key), Nullable zeros)

    RawClients.batchFrame topic 0 (builder.Build())

let private produceFrame (broker: RealBroker) (expected: Tansu.Codec.ErrorCode) (frame: byte array) =
    task {
        use client = new RawClients.RawClient(broker.Bootstrap)
        do! client.Send frame
        let! response = client.Receive<Messages.ProduceResponse> RawClients.produceVersion
        Expect.equal (int response.Responses[0].PartitionResponses[0].ErrorCode) (int expected) "the error code"
    }

/// Has 0.10.0 store a batch, since that is the last release that accepts one without decompressing it.
let private storeUnvalidated (scratch: Scratch) (topic: string) (frame: byte array) =
    task {
        let command = [ "dotnet"; Machine.releasedProgram "a04513b4" ]
        let flags = [ "--listener-url"; "tcp://127.0.0.1:0"; "--storage-engine"; scratch.Store ]
        use broker = RealBroker.Start(scratch.Path, flags, command = command)
        do! createTopic broker topic []
        do! produceFrame broker Tansu.Codec.ErrorCode.None frame
        broker.Terminate() |> ignore
    }

let highlyCompressed =
    testCaseTask "batches that decompress to 100 MB are checked, searched and compacted in 256 MiB" (fun () ->
        task {
            use scratch = new Scratch()
            let nowMs = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() - 1000L
            let tooLarge = zerosFrame "searched" nowMs (Records.CompressionCodec.Zstd, 140)
            do! storeUnvalidated scratch "searched" tooLarge
            use broker = startEagerWith [ "--memory-limit"; "256MiB" ] scratch

            do!
                createTopic broker "zeros" [
                    "cleanup.policy", "compact"
                    "segment.ms", "100"
                    "min.cleanable.dirty.ratio", "0"
                ]

            let frames =
                List.map (zerosFrame "zeros" nowMs) [
                    Records.CompressionCodec.Gzip, 100
                    Records.CompressionCodec.Lz4, 100
                    Records.CompressionCodec.Zstd, 100
                    Records.CompressionCodec.Snappy, 20
                ]

            let! _ =
                Task.WhenAll(List.map (produceFrame broker Tansu.Codec.ErrorCode.None) (frames @ frames))

            do! produceFrame broker Tansu.Codec.ErrorCode.MessageTooLarge tooLarge
            use consumer = consumerOf broker

            let offsetAt (laterMs: int64) =
                let time = Timestamp(nowMs + laterMs, TimestampType.CreateTime)

                consumer
                    .OffsetsForTimes([ TopicPartitionTimestamp("searched", Partition 0, time) ], patience)
                    .[0].Offset

            Expect.equal (offsetAt 99L).Value 99L "the record of that time"
            Expect.equal (offsetAt 139L).Value 0L "beyond 128 MiB, the beginning of the batch"

            // Count by the headers, so that this process does not decompress the batches over and over.
            let recordCount () =
                Threading.Thread.Sleep 100
                use client = new RawClients.RawClient(broker.Bootstrap)
                client.Send(RawClients.fetchFrame "zeros" 0 0L 10_000_000 100).Wait()

                let response =
                    client.Receive<Messages.FetchResponse>(RawClients.fetchVersion).Result

                let mutable count = 0

                for batch in Records.RecordBatches(response.Responses[0].Partitions[0].Records.Joined()) do
                    count <- count + batch.Header.RecordCount

                count

            answerWhen "the records that are left" recordCount ((=) 5) |> ignore
            let keys = [ for _, key, _ in contentOf broker "zeros" -> key ]
            Expect.equal (List.sort keys) [ "Gzip"; "Lz4"; "Snappy"; "Zstd"; "same" ] "one record for each key"
        })

let tests =
    testList "compacting" [ retention; codecs; tombstones; keyless; idempotent ]
