/// A partition does not accept a producer's second batch as its first, and producers without state keep working.
module Tansu.PropertyTests.Handlers.FirstBatches

open System
open System.Threading.Tasks
open Expecto
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.Engine
open Tansu.Broker.Network
open Tansu.PropertyTests.Clocks
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.TransactionRig

/// Creates a batch with one record of an idempotent producer.
let sequenced (producerId: int64) (epoch: int16) (sequence: int) =
    let builder =
        RecordBatchBuilder(ProducerId = producerId, ProducerEpoch = epoch, BaseSequence = sequence)

    builder.Append(5L, ReadOnlyMemory [| 1uy |], ReadOnlyMemory [| 1uy |], ReadOnlySpan.Empty)
    builder.Build()

let private dayMs = 86_400_000L
let private accepted = ErrorCode.None
let private retry = ErrorCode.NotEnoughReplicas
let private outOfOrder = ErrorCode.OutOfOrderSequenceNumber

let private start (space: MemorySpace) (clock: Calendar) (expirationMs: int64) =
    let options =
        ClusterOptions(
            AdvertisedHost = "localhost",
            AdvertisedPort = 9092,
            TimeProvider = clock,
            ProducerIdExpirationMs = expirationMs
        )

    Desk.Open(store = new MemoryStore(space, StoreOptions.Default), options = options, time = clock)

let private newId (desk: Desk) =
    desk.Broker.Cluster.ProducerIds.NextAsync(patience).AsTask()

/// Sends batches to partition 0 one by one, and checks the error of each.
let private expect (desk: Desk) (producerId: int64) (steps: (int * ErrorCode) list) : Task =
    task {
        for sequence, error in steps do
            let! answers = desk.Produce("t", [ 0, sequenced producerId 0s sequence ])
            Expect.equal answers.Head.ErrorCode error $"sequence {sequence} of %A{steps}"
    }

let private connectAs (software: string) (desk: Desk) =
    task {
        let client = desk.Connect()

        let hello =
            ApiVersionsRequest(ClientSoftwareName = software, ClientSoftwareVersion = "1")

        let! _ = client.Ask<_, ApiVersionsResponse>(hello, 3)
        return client
    }

let private expire (desk: Desk) (clock: Calendar) : Task =
    clock.Pass dayMs
    desk.Broker.Cluster.Shards[0].Replica.SubmitAsync(ForgetExpired, Tansu.Log.Payload.None, patience)

/// Runs a test with a frozen clock and the topic `t`, which has a record in the first of its two partitions.
let private scene name (body: MemorySpace -> Calendar -> Desk -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            let space, clock = MemorySpace(), Calendar(DateTimeOffset.UtcNow)
            use! desk = start space clock dayMs
            let! _ = desk.Create("t", 2, [])
            let! _ = desk.Produce("t", [ 0, batch 1 ])
            do! body space clock desk
        })

let private acrossBrokers = [
    scene "a new producer starts at 0 in every epoch, even at another broker" (fun space clock desk ->
        task {
            use! other = start space clock dayMs
            let! id = newId desk
            do! expect other id [ 1, outOfOrder; 1, outOfOrder; 2, outOfOrder ]
            let! bumped = other.Produce("t", [ 0, sequenced id 1s 1 ])
            Expect.equal bumped.Head.ErrorCode outOfOrder "after an epoch bump"
            do! expect desk id [ 0, accepted ]
            do! expect other id [ 1, accepted ]
        })

    scene "a gap in a transaction is reported at its retry, if leaders can move" (fun space clock desk ->
        task {
            let producer = Transactor("orders", false)
            do! producer.Initialize desk
            let! _ = producer.Produce(desk, "t", [ 0, "first" ])

            let send (steps: (int64 * int * ErrorCode) list) : Task =
                task {
                    for passedMs, sequence, error in steps do
                        clock.Pass passedMs
                        let batches = [ 0, transactionalBatch producer.Id producer.Epoch sequence "later" ]
                        let! response = desk.Ask<_, ProduceResponse>(produceRequest "orders" "t" batches, 9)
                        Expect.equal response.Responses[0].PartitionResponses[0].ErrorCode error $"sequence {sequence}"
                }

            do! send [ 0L, 2, outOfOrder ]
            use! _other = openDesk space 9093 1
            let! _ = desk.Create("seen", 1, [])
            do! send [ 0L, 2, retry; 0L, 1, accepted; 0L, 2, accepted ]

            do!
                send [
                    2_000L, 9, retry
                    0L, 9, outOfOrder
                    10_000L, 7, retry
                    -5_000L, 7, outOfOrder
                ]
        })

    scene "a gap is reported at once, unless the client's batches can overtake each other" (fun space _ desk ->
        task {
            let check software error =
                task {
                    let! client = connectAs software desk
                    let! id = newId desk
                    do! expect client id [ 1, error; 1, outOfOrder; 0, accepted ]
                    do! expect client id [ 2, error; 1, accepted; 2, accepted; 9, error; 9, outOfOrder ]
                }

            do! check "librdkafka" retry
            do! check "apache-kafka-java" outOfOrder
            use! _other = openDesk space 9093 1
            let! _ = desk.Create("seen", 1, [])
            do! check "librdkafka" retry
            do! check "apache-kafka-java" retry
            do! check "another" outOfOrder
        })

    scene "batches may overtake for long, and again after two more leader moves" (fun space clock desk ->
        task {
            use! _other = openDesk space 9093 1
            let! _ = desk.Create("seen", 1, [])
            let! client = connectAs "librdkafka" desk
            let! id = newId desk
            do! expect client id [ 0, accepted; 2, retry ]
            clock.Pass 2_000L
            do! expect client id [ 3, retry ]
            do! expect desk id [ 1, accepted; 2, accepted; 3, accepted ]
            clock.Pass 2_000L
            do! expect client id [ 5, retry; 4, accepted; 5, accepted ]
        })

    scene "a broker that has run for days still issues young ids" (fun _ clock desk ->
        task {
            let! _ = newId desk
            clock.Pass(2L * dayMs)
            let! id = newId desk
            do! expect desk id [ 1, outOfOrder ]
            clock.Pass(dayMs - 1L)
            do! expect desk id [ 1, retry; 0, accepted; 1, accepted ]
        })

    scene "an expired producer continues, even after the expiration was raised" (fun space clock desk ->
        task {
            let! id = newId desk
            do! expect desk id [ 0, accepted ]
            do! expire desk clock
            do! expect desk id [ 1, accepted ]
            do! expire desk clock
            use! restarted = start space clock (7L * dayMs)
            do! expect restarted id [ 2, retry; 3, retry; 2, accepted; 3, accepted ]
        })

    scene "an expired producer continues at a broker whose clock is a day behind" (fun _ clock desk ->
        task {
            let! id = newId desk
            do! expect desk id [ 0, accepted ]
            do! expire desk clock
            clock.Pass(-dayMs)
            do! expect desk id [ 1, retry; 1, accepted ]
        })

    scene "a producer continues in a new topic that has its old name and creation time" (fun _ _ desk ->
        task {
            let! id = newId desk
            do! expect desk id [ 0, accepted ]
            let deletion = DeleteTopicsRequest(TopicNames = [| "t" |], TimeoutMs = 20_000)
            let! _ = desk.Ask<_, DeleteTopicsResponse>(deletion, 4)
            let! _ = desk.Create("t", 1, [])
            do! expect desk id [ 1, retry; 2, retry; 1, accepted; 2, accepted ]
        })

    scene "a producer continues after a reload, since the store may have lost commits" (fun space clock desk ->
        task {
            let! id = newId desk
            use! reloaded = start space clock dayMs
            do! expect reloaded id [ 5, retry; 5, accepted ]
        })

    scene "an id without a time starts anywhere, except in a partition that never had a record" (fun _ _ desk ->
        task {
            do! expect desk 7L [ 5, accepted ]
            do! expect desk (Int64.MaxValue - 1L) [ 5, retry; 5, accepted ]
            let! first = desk.Produce("t", [ 1, sequenced 7L 0s 5 ])
            let! _ = desk.Produce("t", [ 1, batch 1 ])
            let! second = desk.Produce("t", [ 1, sequenced 7L 0s 6 ])
            Expect.equal (first.Head.ErrorCode, second.Head.ErrorCode) (retry, retry) "neither is the first"
        })
]

let private rejectOnce (desk: Desk) (sequence: int) : Task =
    task {
        let bytes = sequenced 7L 0s sequence
        bytes[bytes.Length - 2] <- 9uy
        let! answers = desk.Produce("t", [ 0, bytes ])
        Expect.equal answers.Head.ErrorCode ErrorCode.CorruptMessage "rejected"
    }

let private onOneConnection = [
    scene "no batch overtakes a rejected one, however often that is rejected" (fun _ _ desk ->
        task {
            // The partition knows the producer in the second round, and then answers as Kafka does.
            for first, error in [ Int32.MaxValue - 2, retry; 0, outOfOrder ] do
                for _ in 1..2 do
                    do! rejectOnce desk first
                    do! expect desk 7L [ first + 1, error; first + 2, error ]

                do! expect desk 7L [ first, accepted; first + 1, accepted; first + 2, accepted ]
        })

    scene "no new batch overtakes a rejected retry" (fun _ _ desk ->
        task {
            // Java retries its oldest batch, and sends a new one while the batch between them is in flight.
            for sequence in 1..2 do
                do! rejectOnce desk 0
                do! expect desk 7L [ sequence, retry ]

            do! expect desk 7L [ 0, accepted; 1, accepted; 2, accepted ]
        })

    scene "a client that skips a rejected batch is accepted at its retry" (fun _ _ desk ->
        task {
            do! rejectOnce desk 0
            do! expect desk 7L [ 9, retry; 9, accepted ]
        })

    scene "a gap is reported after an earlier batch was retried on another connection" (fun _ _ desk ->
        task {
            let! client = connectAs "librdkafka" desk
            do! rejectOnce client 0
            do! expect desk 7L [ 0, accepted ]
            do! expect client 7L [ 5, retry; 6, retry; 5, retry; 6, retry; 5, outOfOrder ]
        })

    scene "a rejected batch may be retried on another connection" (fun _ _ desk ->
        task {
            do! rejectOnce desk 0
            do! expect (desk.Connect()) 7L [ 0, accepted ]
            do! expect desk 7L [ 1, accepted ]
        })

    scene "no batch of an old producer overtakes one that its transaction rejected" (fun _ clock desk ->
        task {
            let producer = Transactor("pay", false)
            do! producer.Initialize desk
            clock.Pass dayMs

            for sequence, error in [ 0, ErrorCode.InvalidTxnState; 1, retry; 0, accepted; 1, accepted ] do
                let bytes = transactionalBatch producer.Id producer.Epoch sequence "v"

                let! response =
                    desk.Ask<_, ProduceResponse>(produceRequest "pay" "t" [ 0, bytes ], 9)

                Expect.equal (response.Responses[0].PartitionResponses[0].ErrorCode) error $"sequence {sequence}"
                let! _ = producer.AddPartitions(desk, "t", [ 0 ])
                ()
        })

    testCase "a dropped request leaves a gap, even if it was never read" (fun () ->
        let order, key = BatchOrder(), BatchOrder.Key("t", Guid.Empty, 0, 7L)

        let arrive sequence =
            order.Arrive(produceRequest null "t" [ 0, sequenced 7L 0s sequence ])

        // A new producer's batches are guarded, so they stay missing.
        let submit sequence =
            let batch = { Unchecked.defaultof<ProduceRules.Sequences> with First = sequence }
            order.Submit(&key, ProduceRules.Standing.New, batch).Arrival

        arrive 0
        arrive 1
        Expect.equal (submit 1) ProduceRules.Arrival.AfterGap "dropped"

        for _ in 1..2 do
            order.NoteUnreadRequest()
            arrive 5
            Expect.equal (submit 5) ProduceRules.Arrival.AfterGap "unread"

        arrive 5
        Expect.equal (submit 5) ProduceRules.Arrival.Retried "the retry")

    deskTest "a gap is reported on a connection that can track no more batches" (fun desk ->
        task {
            let! _ = desk.Create("t", 1, [])
            let! client = connectAs "librdkafka" desk

            let! _ =
                client.Produce("unknown", [ for index in 0..4095 -> index, sequenced 7L 0s 0 ])

            do! expect client 7L [ 0, accepted; 2, outOfOrder; 1, accepted ]
        })

    deskTest "a wide request closes its connection only if too many batches are rejected" (fun desk ->
        task {
            let! _ = desk.Create("t", 4200, [])

            let send topic sequence =
                desk.Produce(topic, [ for index in 0..4199 -> index, sequenced 7L 0s sequence ])

            for sequence in 0..1 do
                let! answers = send "t" sequence
                Expect.all answers (fun one -> one.ErrorCode = accepted) "accepted"

            let! _ = send "unknown" 0
            let next = send "unknown" 1
            let! _ = Task.WhenAny next
            Expect.isTrue next.IsFaulted "closed"
        })
]

let tests = testList "first batches" (acrossBrokers @ onOneConnection)
