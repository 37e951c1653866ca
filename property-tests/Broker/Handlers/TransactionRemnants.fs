/// Parts of transactions that no coordinator knows, as a rollback of the store can leave them.
module Tansu.PropertyTests.Handlers.TransactionRemnants

open System
open System.Collections.Immutable
open Expecto
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Domain
open Tansu.Engine
open Tansu.Log
open Tansu.PropertyTests.Clocks
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.TransactionRig
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Waiting

/// Writes a record to partition 0 and an offset, as parts of the producer's first transaction, past its coordinator.
let private leaveRemnants (desk: Desk) (producer: Transactor) =
    task {
        let shard = desk.Broker.Cluster.Transactions.ReplicaOf 0
        let partition: TopicPartition = { TopicId = desk.Broker.Topics.Find("a").Id; Partition = 0 }
        let bytes = transactionalBatch producer.Id producer.Epoch 0 "remnant"

        let batch: BatchToAppend = {
            Partition = partition
            Length = bytes.Length
            LastOffsetDelta = 0
            MaxTimestampMs = shard.NowMs
            ProducerId = producer.Id
            ProducerEpoch = producer.Epoch
            BaseSequence = 0
            Transaction = 1L
            BumpsEpoch = false
        }

        let commit: TransactionalCommit = {
            MemberId = ""
            InstanceId = null
            Generation = -1
            ProducerId = producer.Id
            ProducerEpoch = producer.Epoch
            Number = 1L
            Known = ImmutableDictionary.Empty
            Offsets = [| { Partition = partition; Offset = 7L; LeaderEpoch = -1; Metadata = "" } |]
        }

        let! _ =
            shard.SubmitAsync(AppendBatches [| batch |], Payload [| ReadOnlyMemory bytes |], patience)

        let! _ =
            shard.SubmitAsync(AskGroup("group", CommitInTransaction commit), Payload(), patience)

        ()
    }

/// Expects the last stable offset, the committed records and the group's offset, ten seconds after a story.
let private remnantTest name expected (story: Desk -> Transactor -> Threading.Tasks.Task<unit>) =
    testList name [
        for version in [ 1; 2 ] do
            testCaseTask $"v{version}" (fun () ->
                task {
                    let time = ShiftedTime TimeSpan.Zero

                    let options =
                        ClusterOptions(
                            AdvertisedHost = "localhost",
                            AdvertisedPort = 9092,
                            ShardCount = 1,
                            TimeProvider = time
                        )

                    use! desk =
                        Desk.Open(
                            store = new MemoryStore(MemorySpace(), StoreOptions.Default),
                            options = options,
                            time = time
                        )

                    let! _ = desk.Create("a", 2, [])
                    let producer = Transactor("tx", (version = 2))
                    do! producer.Initialize desk
                    do! leaveRemnants desk producer
                    do! story desk producer

                    for seconds in [ 0.0; 5.0; 10.0 ] do
                        time.Passed <- TimeSpan.FromSeconds seconds
                        do! desk.Broker.Cluster.Transactions.LookAsync()

                    let! stable = latest desk 1y "a" 0
                    let! read = readCommitted desk "a" 0
                    let! offset = committedOffset desk true "group" "a" 0
                    Expect.equal (stable, read, offset) expected "the outcome"
                })
    ]

let private aborted: int64 * string list * (int64 * ErrorCode) =
    2L, [], (-1L, ErrorCode.None)

let tests =
    testList "a part of a transaction that its coordinator lacks" [
        remnantTest "is aborted if the beginning is lost" aborted (fun _ _ -> task { () })

        remnantTest
            "stays while the transaction is open"
            (0L, [], (-1L, ErrorCode.UnstableOffsetCommit))
            (fun desk producer ->
                task {
                    let! _ = producer.Produce(desk, "a", [ 1, "known" ])
                    ()
                })

        remnantTest "is committed if the rest is" (2L, [ "remnant" ], (7L, ErrorCode.None)) (fun desk producer ->
            task {
                let! _ = producer.Produce(desk, "a", [ 1, "known" ])
                do! producer.End(desk, true)
            })

        remnantTest "is aborted although a successor commits the same number" aborted (fun desk producer ->
            task {
                do! producer.Initialize desk
                let! _ = producer.Produce(desk, "a", [ 1, "new" ])
                do! producer.End(desk, true)
            })

        remnantTest "does not join a successor's transaction" aborted (fun desk producer ->
            task {
                do! producer.Initialize desk
                let! _ = producer.AddPartitions(desk, "a", [ 0 ])
                let! responses = producer.Send(desk, "a", [ 0, "new" ])
                let! _ = producer.AddOffsets(desk, "group")
                let! error = producer.SendOffset(desk, "group", "a", 1, 9L)
                Expect.all [ responses.Head.ErrorCode; error ] ((<>) ErrorCode.None) "rejected"
                do! producer.End(desk, false)
            })
    ]
