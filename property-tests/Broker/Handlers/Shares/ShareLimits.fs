/// Share groups under ACLs, quotas and a memory limit, and in the metrics.
module Tansu.PropertyTests.Handlers.ShareLimits

open System
open Expecto
open Tansu.Engine
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.Web.Http
open Tansu.Broker.Requests
open Tansu.PropertyTests.Handlers.AclRequests
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Host

/// Creates the topic `t` with batches of ten records, and the group `g` that starts before them.
let private fill (desk: Desk) (batches: int) (valueBytes: int) =
    task {
        let! topicId = desk.Create("t", 1, [])

        for _ in 1..batches do
            let! _ = desk.Produce("t", [ 0, batchAt CompressionCodec.None 0L 10 valueBytes ])
            ()

        let start =
            AlterShareGroupOffsetsRequest.Topic(
                TopicName = "t",
                Partitions = [| AlterShareGroupOffsetsRequest.Partition() |]
            )

        let request = AlterShareGroupOffsetsRequest(GroupId = "g", Topics = [| start |])
        let! _ = desk.Ask<_, AlterShareGroupOffsetsResponse>(request, 0)
        return topicId
    }

/// Fetches exactly this many records in a new session of a member, if there are so many.
let private fetchAs (desk: Desk) (memberId: string) (topicId: Guid) (most: int) =
    let topic =
        ShareFetchRequest.Topic(TopicId = topicId, Partitions = [| ShareFetchRequest.Partition() |])

    let request =
        ShareFetchRequest(GroupId = "g", MemberId = memberId, MaxRecords = most, ShareAcquireMode = 1y)

    request.Topics <- [| topic |]
    desk.Ask<_, ShareFetchResponse>(request, 2)

let private acceptAs (desk: Desk) (memberId: string) (topicId: Guid) (first: int64) (last: int64) =
    task {
        let batch =
            ShareAcknowledgeRequest.AcknowledgementBatch(
                FirstOffset = first,
                LastOffset = last,
                AcknowledgeTypes = [| ShareRequests.accept |]
            )

        let partition =
            ShareAcknowledgeRequest.Partition(AcknowledgementBatches = [| batch |])

        let topic =
            ShareAcknowledgeRequest.Topic(TopicId = topicId, Partitions = [| partition |])

        let request =
            ShareAcknowledgeRequest(GroupId = "g", MemberId = memberId, ShareSessionEpoch = 1, Topics = [| topic |])

        let! response = desk.Ask<_, ShareAcknowledgeResponse>(request, 2)
        Expect.equal response.Responses[0].Partitions[0].ErrorCode ErrorCode.None "accepted"
    }

let private acls =
    testCaseTask "a member needs Read on the group and on the topic" (fun () ->
        task {
            use! desk = Desk.Open(acls = closed)
            desk.Principal <- root
            let! topicId = fill desk 1 1

            let fetchWith (resourceType: ResourceType) name operation =
                task {
                    do! grant desk [ creation "User:bob" operation resourceType name ]
                    desk.Principal <- "User:bob"
                    return! fetchAs desk "a" topicId 10
                }

            let! outside = fetchWith ResourceType.Topic "t" Operation.Describe
            Expect.equal outside.ErrorCode ErrorCode.GroupAuthorizationFailed "without the group"
            let! blind = fetchWith ResourceType.Group "g" Operation.Read

            Expect.equal
                (blind.Responses[0].Partitions[0].ErrorCode, ShareRequests.acquired blind)
                (ErrorCode.TopicAuthorizationFailed, [])
                "without the topic"

            let! allowed = fetchWith ResourceType.Topic "t" Operation.Read
            Expect.equal (ShareRequests.acquired allowed) [ 0, 9, 1 ] "the refused fetches have locked nothing"
        })

let private quota =
    testCaseTask "consumer_byte_rate throttles a member, which locks no more than it may read at once" (fun () ->
        task {
            use! desk = Desk.Open(time = ManualTime())
            let! topicId = fill desk 2 2000

            let entry =
                AlterClientQuotasRequest.EntryData(
                    Entity = [|
                        AlterClientQuotasRequest.EntityData(EntityType = "user", EntityName = null)
                    |],
                    Ops = [|
                        AlterClientQuotasRequest.OpData(Key = "consumer_byte_rate", Value = 1000.0)
                    |]
                )

            let! _ =
                desk.Ask<_, AlterClientQuotasResponse>(AlterClientQuotasRequest(Entries = [| entry |]), 1)

            let! slow = fetchAs desk "a" topicId 500
            Expect.isGreaterThan slow.ThrottleTimeMs 9_500 "20 kB over a window of 10 s"
            Expect.equal (ShareRequests.acquired slow) [ 0, 9, 1 ] "one batch"
        })

let private memory =
    testCaseTask "locks beyond their memory are refused with the way out, until records are acknowledged" (fun () ->
        task {
            let options =
                ClusterOptions(AdvertisedHost = "localhost", AdvertisedPort = 9092, StateBytes = 240_000L)

            use! desk = Desk.Open(options = options)
            let! topicId = fill desk 10 1
            let answers = ResizeArray<ShareFetchResponse.Partition>()

            for _ in 1..100 do
                let! response = fetchAs desk "a" topicId 1
                answers.Add response.Responses[0].Partitions[0]

            let locked = answers.FindIndex(fun answer -> answer.ErrorCode <> ErrorCode.None)
            Expect.isTrue (locked > 40 && locked < 60) $"{locked} locks in 10 kB"
            Expect.equal answers[99].ErrorCode ErrorCode.KafkaStorageError "the client asks again"
            Expect.stringContains answers[99].ErrorMessage "--memory-limit" "the way out"
            do! acceptAs desk "a" topicId 0L 9L
            let! next = fetchAs desk "a" topicId 1
            Expect.equal (ShareRequests.acquired next) [ locked, locked, 1 ] "the next record"
        })

let private lag =
    deskTest "the lag in the metrics leaves finished records out" (fun desk ->
        task {
            let! topicId = fill desk 1 1
            let! _ = fetchAs desk "a" topicId 10
            do! acceptAs desk "a" topicId 2L 5L
            let metrics = BrokerMetrics("1.2.3", DateTimeOffset.UnixEpoch, [||])
            metrics.Open(desk.Broker, desk.Handlers)
            Expect.stringContains (metrics.Write()) "tansu_group_lag{group=\"g\",topic=\"t\"} 6\n" "of ten records"
        })

let private defaults =
    testCase "a group's own settings replace the broker's"
    <| fun () ->
        let ofBroker =
            Map [ "share.delivery.count.limit", "20"; "share.record.lock.duration.ms", "1000" ]

        let settings =
            ShareSettings.ofGroup ofBroker (Map [ "g", Map [ "share.delivery.count.limit", "3" ] ]) "g"

        Expect.equal (settings.DeliveryLimit, settings.LockMs, settings.MaxLocks) (3s, 1000, 2000) "own, broker, Kafka"

let tests = testList "limits of share groups" [ acls; quota; memory; lag; defaults ]
