/// LogAppendTime never goes backwards in a partition, and producers, consumers and the index agree on it.
module Tansu.PropertyTests.Handlers.AppendTimes

open System
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.Engine
open Tansu.Log
open Tansu.PropertyTests
open Tansu.PropertyTests.Clocks
open Tansu.PropertyTests.Domain
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.TransactionRig

/// Starts a broker that stores batches above 2000 bytes in data objects.
let private start (space: MemorySpace) (clock: TimeProvider) =
    let options =
        ClusterOptions(AdvertisedHost = "localhost", AdvertisedPort = 9092, TimeProvider = clock, MaxEntryBytes = 2000)

    Desk.Open(store = new MemoryStore(space, StoreOptions.Default), options = options, time = clock)

let private timesIn (bytes: ReadOnlyMemory<byte>) =
    let times = ResizeArray<int64>()
    let mutable batches = (RecordBatches bytes).GetEnumerator()

    while batches.MoveNext() do
        let header = batches.Current.Header
        Expect.isTrue (header.IsIntact(bytes.Span.Slice(batches.Current.Position, header.TotalLength))) "the CRC"
        times.Add header.MaxTimestamp

    List.ofSeq times

/// Checks the times of all records by Fetch, by ListOffsets, and by a retry of the first batch.
let private expectTimes (desk: Desk) (times: int64 list) : Task =
    task {
        let! data = fetchFrom desk 0y "t" 0 0L
        Expect.equal (timesIn (data.Records.Joined())) times "fetched"
        let! repeated = desk.Produce("t", [ 0, FirstBatches.sequenced 7L 0s 0 ])
        Expect.equal repeated.Head.LogAppendTimeMs times.Head "a duplicate"

        for time in List.distinct times do
            let asked = ListOffsetsRequest.ListOffsetsPartition(Timestamp = time)

            let topic =
                ListOffsetsRequest.ListOffsetsTopic(Name = "t", Partitions = [| asked |])

            let! response =
                desk.Ask<_, ListOffsetsResponse>(ListOffsetsRequest(Topics = [| topic |]), 7)

            let found = response.Topics[0].Partitions[0]
            Expect.equal (int found.Offset, found.Timestamp) (List.findIndex ((=) time) times, time) "listed"
    }

let private ordered name =
    testCaseTask name (fun () ->
        task {
            let space, clock = MemorySpace(), Calendar(DateTimeOffset.UtcNow)
            use! one = start space clock
            let! _ = one.Create("t", 1, [ "message.timestamp.type", "LogAppendTime" ])
            use! behind = start space (Calendar(clock.Now.AddSeconds(-5.0)))
            let! first = one.Produce("t", [ 0, FirstBatches.sequenced 7L 0s 0 ])

            let write (desk: Desk) (valueBytes: int) =
                task {
                    let answers = ResizeArray<ProduceResponse.PartitionProduceResponse>()
                    do! Task.Yield()

                    for round in 1..20 do
                        clock.Pass(if round % 3 = 0 then -15L else 10L)
                        let! told = desk.Produce("t", [ 0, batchAt CompressionCodec.None 5L 1 valueBytes ])
                        answers.AddRange told

                    return List.ofSeq answers
                }

            let! written =
                Task.WhenAll [|
                    for desk in [ one; behind ] do
                        for valueBytes in [ 10; 3000 ] -> write (desk.Connect()) valueBytes
                |]

            let times =
                first @ List.concat written
                |> List.sortBy _.BaseOffset
                |> List.map _.LogAppendTimeMs

            Expect.equal times (List.sort times) "in the order of the offsets"
            do! expectTimes one times
            do! expectTimes behind times
            clock.Pass 3_600_000L

            let! _ =
                one.Broker.Cluster.Shards[0].Compactor.Maintain Threading.CancellationToken.None

            Expect.exists (one.Partition("t", 0)).Chunks _.Source.IsSegment "merged"
            use! cold = start space clock
            do! expectTimes cold times
        })

let private toAppend (key: TopicPartition) (length: int) (timeMs: int64) : BatchToAppend = {
    Given.batch key 1 with
        Length = length
        MaxTimestampMs = timeMs
}

let tests =
    testList "append times" [
        ordered "rise with two brokers, whose clocks jump and freeze"

        deskTest "are not changed by a batch with CreateTime in the same entry" (fun desk ->
            task {
                let! id = desk.Create("t", 1, [])
                let key: TopicPartition = { TopicId = TopicId id; Partition = 0 }

                let futureMs =
                    desk.Broker.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds() + 600_000L

                let stamped = ReadOnlyMemory(batch 1)
                let created = ReadOnlyMemory(batchAt CompressionCodec.None futureMs 1 1)

                let command =
                    AppendBatches [|
                        toAppend key stamped.Length (AppendStamp.Apply(stamped, 1L))
                        toAppend key created.Length futureMs
                    |]

                let shard = desk.Broker.Cluster.Shards[0]
                let! _ = shard.Replica.SubmitAsync(command, Payload [| stamped; created |], patience)
                let! data = fetchFrom desk 0y "t" 0 0L
                let indexed = [ for chunk in (shard.Partition key).Chunks -> chunk.MaxTimestampMs ]
                Expect.equal (timesIn (data.Records.Joined())) indexed "a chunk for each"
            })

        testCase "are not changed by a later entry that extends their chunk" (fun () ->
            let key = Given.partition 0

            let append state (nowMs: int64, position: int) =
                let context = { NowMs = nowMs; DataObject = "o"; PayloadPositions = ReadOnlyMemory [| position |] }
                let command = AppendBatches [| toAppend key 100 AppendTime.Unassigned |]
                let decision = Shard.decide Given.shardSettings state command context
                Given.evolveShard state decision.Events { EntryNumber = nowMs; TimeMs = nowMs }

            let state = List.fold append Shard.initial [ 10L, 0; 20L, 100; 30L, 201 ]
            let times = [ for chunk in (Shard.partition key state).Chunks -> chunk.MaxTimestampMs ]
            Expect.equal times [ 10L; 30L ] "the chunks")
    ]
