/// `compression.type` of a topic: batches are stored with its codec, within the topic's limit and the broker's memory.
module Tansu.PropertyTests.Handlers.Recompressing

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Broker.Producing
open Tansu.Broker.Settings
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.TransactionRig

let private codecs = [
    "uncompressed", CompressionCodec.None
    "gzip", CompressionCodec.Gzip
    "snappy", CompressionCodec.Snappy
    "lz4", CompressionCodec.Lz4
    "zstd", CompressionCodec.Zstd
]

let private nowMs = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()

let private batchesIn (bytes: ReadOnlyMemory<byte>) =
    let found = ResizeArray()
    let mutable batches = (RecordBatches bytes).GetEnumerator()

    while batches.MoveNext() do
        let batch = bytes.Slice(batches.Current.Position, batches.Current.TotalLength)
        Expect.isTrue (batches.Current.Header.IsIntact batch.Span) "the CRC"
        found.Add(batches.Current.Header, batch.ToArray())

    List.ofSeq found

/// Returns the batches of a partition.
let private stored (desk: Desk) topic partition =
    task {
        let! response =
            desk.Ask<_, FetchResponse>(fetch topic [ wanted partition 0L 50_000_000 ], 11)

        return batchesIn (response.Responses[0].Partitions[0].Records.Joined())
    }

/// Returns the records of a batch without compression.
let private plain (codec: CompressionCodec) (batch: byte array) =
    use records =
        Compression.Decompress(codec, ReadOnlyMemory batch[RecordBatchHeader.Length ..])

    records.Memory.ToArray()

let private batchOf (builder: RecordBatchBuilder) (value: byte array) =
    builder.Append(nowMs, ReadOnlyMemory [| 1uy |], ReadOnlyMemory value, ReadOnlySpan.Empty)
    builder.Build()

/// Text that compresses better at a higher level.
let private words =
    let random = Random 1

    let known =
        Array.init 500 (fun _ -> Convert.ToString(random.NextInt64(), 16)[.. random.Next 9])

    Text.Encoding.ASCII.GetBytes(String.Join(' ', random.GetItems(known, 40_000)))

let private errorsOf (answers: ProduceResponse.PartitionProduceResponse list) = answers |> List.map _.ErrorCode

let tests =
    testList "compression.type" [
        deskTest "turns every codec into the topic's, with the same records" (fun desk ->
            task {
                for name, codec in codecs do
                    let! _ = desk.Create(name, 1, [ "compression.type", name ])
                    let sent = [ for _, from in codecs -> from, batchAt from nowMs 3 50_000 ]
                    let! _ = desk.Produce(name, [ for _, batch in sent -> 0, batch ])
                    let! batches = stored desk name 0

                    Expect.equal
                        [
                            for header, _ in batches -> header.Codec, header.BaseOffset, header.MaxTimestamp
                        ]
                        [ for index in 0L .. 4L -> codec, 3L * index, nowMs + 2L ]
                        name

                    for (from, before), (_, after) in List.zip sent batches do
                        Expect.isTrue (plain codec after = plain from before) $"the records from {from} to {name}"

                Expect.equal desk.Broker.Messages.HeldBytes 0L "the memory is free again"
            })

        deskTest "leaves a batch as it came if it has the topic's codec, or the topic the producer's" (fun desk ->
            task {
                for name in [ "producer"; "gzip" ] do
                    let! _ =
                        desk.Create(name, 1, [ "compression.type", name; "compression.gzip.level", "1" ])

                    let sent = batchOf (RecordBatchBuilder(Codec = CompressionCodec.Gzip)) words
                    let! _ = desk.Produce(name, [ 0, sent ])
                    let! batches = stored desk name 0
                    Expect.isTrue ((snd batches.Head)[16..] = sent[16..]) name
            })

        deskTest "uses the topic's level" (fun desk ->
            task {
                for name, low, high in [ "gzip", 1, 9; "lz4", 9, 17; "zstd", -5, 22 ] do
                    let lengths = ResizeArray()

                    for level in [ low; high ] do
                        let topic = $"{name}{level}"

                        let! _ =
                            desk.Create(
                                topic,
                                1,
                                [ "compression.type", name; $"compression.{name}.level", $"{level}" ]
                            )

                        let sent = batchOf (RecordBatchBuilder()) words
                        let! _ = desk.Produce(topic, [ 0, sent ])
                        let! batches = stored desk topic 0
                        let header, batch = batches.Head
                        Expect.isTrue (plain header.Codec batch = plain CompressionCodec.None sent) topic
                        lengths.Add batch.Length

                    Expect.isLessThan lengths[1] lengths[0] name
            })

        deskTest "keeps sequence numbers and the time of the append" (fun desk ->
            task {
                let! _ =
                    desk.Create("a", 1, [ "compression.type", "lz4"; "message.timestamp.type", "LogAppendTime" ])

                let sent () =
                    batchOf (RecordBatchBuilder(ProducerId = 7L, ProducerEpoch = 2s, BaseSequence = 0)) words

                let! first = desk.Produce("a", [ 0, sent () ])
                let! again = desk.Produce("a", [ 0, sent () ])
                Expect.equal [ first.Head.BaseOffset; again.Head.BaseOffset ] [ 0L; 0L ] "a retry"
                let! batches = stored desk "a" 0
                let header = fst (List.exactlyOne batches)

                Expect.equal
                    (header.Codec, header.ProducerId, header.ProducerEpoch)
                    (CompressionCodec.Lz4, 7L, 2s)
                    "kept"

                Expect.equal header.TimestampType TimestampType.LogAppendTime "the type"
                Expect.equal header.MaxTimestamp first.Head.LogAppendTimeMs "the time"
            })

        deskTest "keeps batches in their transactions" (fun desk ->
            task {
                let! _ = desk.Create("a", 1, [ "compression.type", "zstd" ])

                for isV2 in [ false; true ] do
                    let transactor = Transactor($"tx-{isV2}", isV2)
                    do! transactor.Initialize desk

                    for value in [ "aborted"; "committed" ] do
                        let! _ = transactor.Produce(desk, "a", [ 0, value ])
                        do! transactor.End(desk, (value = "committed"))

                let! values = readCommitted desk "a" 0
                Expect.equal values [ "committed"; "committed" ] "read_committed"
                let! batches = stored desk "a" 0

                for header, _ in batches do
                    Expect.equal (header.Codec = CompressionCodec.Zstd) (not header.IsControl) "all but markers"
            })

        deskTest "refuses a batch that becomes larger than max.message.bytes, and one that is malformed" (fun desk ->
            task {
                for name in [ "uncompressed"; "snappy" ] do
                    let! _ =
                        desk.Create(name, 3, [ "compression.type", name; "max.message.bytes", "10000" ])

                    let spoiled = batchAt CompressionCodec.Zstd nowMs 1 10
                    spoiled[RecordBatchHeader.Length] <- 0uy
                    RecordBatchEditor.SetMaxTimestamp(Span spoiled, nowMs + 1L)
                    let large = batchAt CompressionCodec.Zstd nowMs 1 1_000_000

                    let! answers =
                        desk.Produce(name, [ 0, large; 1, batchAt CompressionCodec.Zstd nowMs 1 10; 2, spoiled ])

                    Expect.equal
                        (errorsOf answers)
                        [ ErrorCode.MessageTooLarge; ErrorCode.None; ErrorCode.CorruptMessage ]
                        name

                    Expect.equal (desk.Partition(name, 0).HighWatermark) 0L "not stored"
            })

        testCaseTask "stores batches as they came when a request would need more than the budget" (fun () ->
            task {
                let! desk = Desk.Open(BrokerSettings(MessageMemoryBytes = (8L <<< 20)))
                let! _ = desk.Create("a", 1, [ "compression.type", "uncompressed" ])
                let bomb = batchAt CompressionCodec.Zstd nowMs 1 1_000_000
                let! answers = desk.Produce("a", List.replicate 20 (0, bomb))
                Expect.allEqual (errorsOf answers) ErrorCode.None "all are taken"
                let! batches = stored desk "a" 0
                Expect.equal (fst batches.Head).Codec CompressionCodec.None "the first"
                Expect.equal (fst (List.last batches)).Codec CompressionCodec.Zstd "the last"
                Expect.isLessThan (batches |> List.sumBy (snd >> Array.length)) (8 <<< 20) "bytes"
                do! close desk
            })

        testCaseTask "a batch whose buffers exceed the budget does not wait for the commit of another" (fun () ->
            task {
                let messages = Tansu.Broker.Requests.MessageBudget(32L <<< 20, 4L <<< 20)
                let batch = ReadOnlyMemory(batchAt CompressionCodec.None nowMs 1 1_000_000)
                use patience = new CancellationTokenSource(TimeSpan.FromSeconds 30.0)

                let recompress () =
                    let setting = CompressionSetting(CompressionCodec.Zstd, Nullable())
                    let bytes = int64 (batch.Length - RecordBatchHeader.Length)
                    let one = Recompression(batch, setting, bytes, 1_048_588)
                    Recompression.RunAsync(ResizeArray [ one ], messages, patience.Token)

                use! _first = recompress ()
                let firstBytes = messages.Recompressed.HeldBytes
                use! _second = recompress ()
                Expect.isGreaterThan firstBytes 0L "the first result"
                Expect.equal messages.Recompressed.HeldBytes (2L * firstBytes) "both results"
                Expect.equal messages.CodecBuffers.HeldBytes 0L "the buffers"
            })

        testCaseTask "a small batch stays on its thread to share a commit, unless its level is slow" (fun () ->
            task {
                for codec, level, bytes, stays in
                    [
                        CompressionCodec.Gzip, -1, 16_000, true
                        CompressionCodec.Lz4, 9, 16_000, true
                        CompressionCodec.Zstd, 3, 16_000, true
                        CompressionCodec.Zstd, 3, 100_000, false
                        CompressionCodec.Zstd, 19, 100, false
                    ] do
                    let batch = ReadOnlyMemory(batchAt CompressionCodec.None nowMs 1 bytes)
                    let recordsBytes = int64 (batch.Length - RecordBatchHeader.Length)

                    let one =
                        Recompression(batch, CompressionSetting(codec, level), recordsBytes, 1_048_588)

                    let messages = Tansu.Broker.Requests.MessageBudget(32L <<< 20, 4L <<< 20)

                    // The scheduler runs one task at a time, so work that yields cannot end before the check.
                    let! running, isDone =
                        Task.Factory.StartNew(
                            (fun () ->
                                let all = ResizeArray [ one ]
                                let running = Recompression.RunAsync(all, messages, CancellationToken.None).AsTask()
                                running, running.IsCompleted),
                            CancellationToken.None,
                            TaskCreationOptions.None,
                            ConcurrentExclusiveSchedulerPair().ExclusiveScheduler
                        )

                    use! _result = running
                    Expect.equal isDone stays $"{bytes} bytes of {codec} at level {level}"
            })

        deskTest "leaves the copies of a mirror as they are" (fun desk ->
            task {
                let! _ = desk.Create("a", 1, [ "compression.type", "gzip" ])
                let copy = batch 3
                CopiedBatches.Adopt(Span copy) |> ignore

                let! _ =
                    desk.Produce("a", [ 0, Array.append (CopiedBatches.Prefix(0L, 0L)) copy ], CopiedBatches.Acks)

                let! batches = stored desk "a" 0
                Expect.equal (fst batches.Head).Codec CompressionCodec.None "the source's codec"
            })

        deskTest "zstd refuses consumers that are too old for it" (fun desk ->
            task {
                let! _ = desk.Create("a", 1, [ "compression.type", "zstd" ])

                for version, error in [ 9, ErrorCode.UnsupportedCompressionType; 10, ErrorCode.None ] do
                    let request = fetch "a" [ wanted 0 0L 1000 ]
                    let! response = desk.Ask<_, FetchResponse>(request, version)
                    Expect.equal response.Responses[0].Partitions[0].ErrorCode error $"version {version}"
            })
    ]
