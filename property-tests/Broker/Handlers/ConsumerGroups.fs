/// ConsumerGroupHeartbeat and ConsumerGroupDescribe (KIP-848), on brokers in virtual time.
module Tansu.PropertyTests.Handlers.ConsumerGroups

open System
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Broker.Requests
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.GroupRig
open Tansu.PropertyTests.Handlers.GroupRequests

let private countOf (response: ConsumerGroupHeartbeatResponse) =
    response.Assignment.TopicPartitions |> Array.sumBy _.Partitions.Length

let private describeAt (desk: Desk) =
    task {
        let! response =
            desk.Ask<_, ConsumerGroupDescribeResponse>(ConsumerGroupDescribeRequest(GroupIds = [| "g" |]), 1)

        return response.Groups[0]
    }

let private matching (regex: string) =
    let request = consumerJoin "a"
    request.SubscribedTopicNames <- null
    request.SubscribedTopicRegex <- regex
    request

let private several = [
    rigTest "members at different brokers hand partitions over, and the group shows in every list" (fun rig ->
        task {
            let! one = rig.Start()
            let! other = rig.Start()
            let! _ = create one "t" 4
            let! a = consumerBeat other (consumerJoin "a")
            let! b = consumerBeat one (consumerJoin "b")

            Expect.equal
                (countOf a, a.HeartbeatIntervalMs, countOf b, b.HeartbeatIntervalMs)
                (4, 5000, 0, 500)
                "b waits"

            do! rig.Sleep(seconds 12.0)
            let! revoked = consumerBeat other (consumerRest "a" a.MemberEpoch)
            let ack = consumerRest "a" a.MemberEpoch
            let kept = Array.exactlyOne revoked.Assignment.TopicPartitions

            ack.TopicPartitions <- [|
                ConsumerGroupHeartbeatRequest.TopicPartitionsData(TopicId = kept.TopicId, Partitions = kept.Partitions)
            |]

            let! _ = consumerBeat other ack
            do! rig.Sleep(seconds 1.5)
            let! given = consumerBeat one (consumerRest "b" b.MemberEpoch)
            Expect.equal (countOf revoked, countOf given) (2, 2) "two each"
            let! described = other.Do describeAt

            Expect.equal
                (described.GroupState, described.AssignorName, described.GroupEpoch)
                ("Stable", "uniform", 3)
                "the group"

            Expect.equal
                [
                    for each in described.Members ->
                        each.MemberId,
                        each.MemberType,
                        each.Assignment.TopicPartitions[0].TopicName,
                        each.TargetAssignment.TopicPartitions[0].Partitions
                ]
                [ "a", 1y, "t", [| 0; 1 |]; "b", 1y, "t", [| 2; 3 |] ]
                "the members"

            let! listed =
                one.Do(fun desk ->
                    desk.Ask<_, ListGroupsResponse>(ListGroupsRequest(TypesFilter = [| "Consumer" |]), 5))

            Expect.equal
                [
                    for each in listed.Groups -> each.GroupType, each.ProtocolType, each.GroupState
                ]
                [ "consumer", "consumer", "Stable" ]
                "listed"

            let! classic = stateOf one "g"
            Expect.equal classic "Dead" "DescribeGroups knows only classic groups"
        })

    rigTest "a member whose broker is killed stays by its heartbeats at another, and a silent one expires" (fun rig ->
        task {
            let! one = rig.Start()
            let! other = rig.Start()
            let! _ = create one "t" 4
            let! _ = consumerBeat one (consumerJoin "silent")
            let! joined = consumerBeat one (consumerJoin "a")
            one.Kill()
            let mutable last = joined
            let mutable count = 0

            for _ in 1..14 do
                do! rig.Sleep(seconds 5.0)
                let! response = consumerBeat other (consumerRest "a" last.MemberEpoch)

                last <-
                    if response.ErrorCode = ErrorCode.None then
                        response
                    else
                        last

                count <- if isNull last.Assignment then count else countOf last

            Expect.equal count 4 "all partitions"
        })

    aloneTest "heartbeats that change nothing write nothing" (fun rig ->
        task {
            let! node = rig.Start()
            let! _ = create node "t" 4
            let! joined = consumerBeat node (consumerJoin "a")
            let! before = rig.Entries()

            for _ in 1..5 do
                do! rig.Sleep(seconds 1.0)
                let! response = consumerBeat node (consumerRest "a" joined.MemberEpoch)
                Expect.equal (response.ErrorCode, isNull response.Assignment) (ErrorCode.None, true) "all is well"

            let! after = rig.Entries()
            Expect.equal after before "entries"
        })

    nodeTest "an expression matches whole names, also of later topics, and an invalid one is refused" (fun rig node ->
        task {
            let! _ = create node "t1" 1
            let! _ = create node "at1" 8
            let! invalid = consumerBeat node (matching "t(")
            Expect.equal invalid.ErrorCode ErrorCode.InvalidRegularExpression "invalid"
            let! joined = consumerBeat node (matching "t\\d")
            let! _ = create node "t2" 2
            do! rig.Sleep(seconds 1.0)
            let! later = consumerBeat node (consumerRest "a" joined.MemberEpoch)
            Expect.equal (countOf joined, countOf later) (1, 3) "partitions"
        })

    nodeTest "a group's own heartbeat interval counts, and OffsetFetch checks the member" (fun _ node ->
        task {
            let config =
                IncrementalAlterConfigsRequest.AlterableConfig(Name = "consumer.heartbeat.interval.ms", Value = "7000")

            let resource =
                IncrementalAlterConfigsRequest.AlterConfigsResource(
                    ResourceType = 32y,
                    ResourceName = "g",
                    Configs = [| config |]
                )

            let! _ =
                node.Do(fun desk ->
                    desk.Ask<_, IncrementalAlterConfigsResponse>(
                        IncrementalAlterConfigsRequest(Resources = [| resource |]),
                        1
                    ))

            let! joined = consumerBeat node (consumerJoin "a")
            Expect.equal joined.HeartbeatIntervalMs 7000 "the interval"

            let groups = [|
                for id in [ "a"; "b" ] ->
                    OffsetFetchRequest.OffsetFetchRequestGroup(GroupId = "g", MemberId = id, MemberEpoch = 1)
            |]

            let! fetched =
                node.Do(fun desk -> desk.Ask<_, OffsetFetchResponse>(OffsetFetchRequest(Groups = groups), 9))

            Expect.equal
                [ for each in fetched.Groups -> each.ErrorCode ]
                [ ErrorCode.None; ErrorCode.UnknownMemberId ]
                "errors"
        })
]

let private askAt (desk: Desk) (request: ConsumerGroupHeartbeatRequest) =
    desk.Ask<_, ConsumerGroupHeartbeatResponse>(request, 1)

let private refusals = [
    testCaseTask "a group beyond the memory for the state is refused with the way out" (fun () ->
        task {
            use! desk =
                Desk.Open(
                    options =
                        ClusterOptions(AdvertisedHost = "localhost", AdvertisedPort = 9092, StateBytes = 1_000_000L)
                )

            let! _ = desk.Create("t", 10_000, [])
            let! beat = askAt desk (consumerJoin "a")
            Expect.equal beat.ErrorCode ErrorCode.CoordinatorNotAvailable "the client asks again"
            Expect.stringContains beat.ErrorMessage "--memory-limit" "the way out"
        })

    testCaseTask "a test's clock ends the session of a member" (fun () ->
        task {
            use! desk = Desk.Open()
            let! _ = askAt desk (consumerJoin "a")
            do! desk.Broker.Cluster.SkipTimeAsync(seconds 60.0)
            let! late = askAt desk (consumerRest "a" 2)

            Expect.isTrue
                (late.ErrorCode = ErrorCode.UnknownMemberId
                 || late.ErrorCode = ErrorCode.GroupIdNotFound)
                "removed"
        })

    testCaseTask "a client gets and sees only topics that it may describe" (fun () ->
        task {
            use! desk = Desk.Open(acls = AclSettings(SuperUsers = Set.singleton "User:root"))
            desk.Principal <- "User:root"
            let! _ = desk.Create("t", 4, [])
            let! _ = desk.Create("u", 1, [])

            let allow resourceType name =
                CreateAclsRequest.AclCreation(
                    ResourceType = resourceType,
                    ResourceName = name,
                    ResourcePatternType = 3y,
                    Principal = "User:bob",
                    Host = "*",
                    Operation = 3y,
                    PermissionType = 3y
                )

            let! _ =
                desk.Ask<_, CreateAclsResponse>(CreateAclsRequest(Creations = [| allow 3y "g"; allow 2y "u" |]), 3)

            desk.Principal <- "User:bob"
            let! named = askAt desk (consumerJoin "a")
            let! matched = askAt desk (matching ".*")
            Expect.equal (named.ErrorCode, countOf matched) (ErrorCode.TopicAuthorizationFailed, 1) "only u"
            desk.Principal <- "User:root"
            let! _ = askAt desk (consumerJoin "b")
            desk.Principal <- "User:bob"
            let! described = describeAt desk

            Expect.equal
                (described.ErrorCode, described.Members.Length)
                (ErrorCode.TopicAuthorizationFailed, 0)
                "t stays hidden"
        })
]

let tests = testList "consumer groups" (several @ refusals)
