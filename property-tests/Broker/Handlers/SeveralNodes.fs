/// Two brokers on one store, with two addresses or behind one: live nodes, leaders, and changes that the other broker
/// made.
module Tansu.PropertyTests.Handlers.SeveralNodes

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Domain
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Host

let private lease = TimeSpan.FromSeconds 30.0

let private shards = 8

/// Advances the clock until a broker's step is done. After a conflict with another broker, the step waits some
/// milliseconds of the test's clock.
let private drive (time: ManualTime) (step: Task) =
    task {
        let started = time.GetUtcNow()

        while not step.IsCompleted do
            let passed = time.GetUtcNow() - started

            if passed > TimeSpan.FromSeconds 4.0 then
                failtest "the step takes longer than any conflict"

            // Slow the clock down for a step whose thread stands still, so that the step's timeouts do not end.
            let pauseMs = if passed.TotalMilliseconds < 100.0 then 20 else 100
            let! first = Task.WhenAny(step, Task.Delay pauseMs)

            if not (Object.ReferenceEquals(first, step)) then
                time.Advance(TimeSpan.FromMilliseconds 5.0)

        do! step
    }

/// Awaits a step that seldom meets a conflict. The clock moves only if the step stands still for it.
let private unblocked (time: TimeProvider) (step: Task<'Result>) =
    task {
        let! _ = Task.WhenAny(step, Task.Delay(TimeSpan.FromSeconds 10.0))

        match time with
        | :? ManualTime as manual -> do! drive manual step
        | _ -> ()

        return! step
    }

/// Opens a broker on the shared store, advertised at this port.
let private join (space: MemorySpace) (time: ManualTime) port =
    let options =
        ClusterOptions(
            AdvertisedHost = "localhost",
            AdvertisedPort = port,
            ShardCount = shards,
            NodeLease = lease,
            TimeProvider = time
        )

    Desk.Open(time = time, store = new MemoryStore(space, StoreOptions.Default), options = options)
    |> unblocked time

let private look (time: ManualTime) (desk: Desk) =
    drive time (desk.Broker.Cluster.LookAtNodesAsync())

/// Lets time pass while every broker looks at the catalog as often as it would by itself.
let private pass (time: ManualTime) (span: TimeSpan) (desks: Desk list) =
    task {
        let until = time.GetUtcNow() + span

        while time.GetUtcNow() < until do
            time.Advance(lease / 6.0)

            for desk in desks do
                do! look time desk

        // A broker's own renewal may still pause after a conflict, which blocks its catalog until the clock moves.
        for desk in desks do
            do! drive time (desk.Broker.Cluster.CatchUpCatalogAsync patience)
    }

/// Ends a broker as a kill does, so that the others are not told.
let private kill (desk: Desk) =
    task { do! (desk.Broker.Cluster :> IAsyncDisposable).DisposeAsync() }
    |> unblocked desk.Broker.TimeProvider
    :> Task

let private stop (time: ManualTime) (desk: Desk) =
    drive time ((desk :> IAsyncDisposable).DisposeAsync().AsTask())

let catalogEntries (space: MemorySpace) =
    task {
        let store = new MemoryStore(space, StoreOptions.Default) :> IStore
        let! log = store.OpenLogAsync("catalog", CancellationToken.None)
        let! heads = log.ReadHeadsAsync(0L, 100_000, CancellationToken.None)
        return heads.Count
    }

let private metadata (desk: Desk) =
    desk.Ask<_, MetadataResponse>(MetadataRequest(Topics = null), 12)
    |> unblocked desk.Broker.TimeProvider

let private ports (desk: Desk) =
    task {
        let! response = metadata desk
        return [ for broker in response.Brokers -> broker.Port ]
    }

/// Returns the leader of each partition of the topic "t", which has a partition on every shard.
let private leaders (desk: Desk) =
    task {
        let! response = metadata desk

        let topic = response.Topics |> Array.find (fun topic -> topic.Name = "t")
        return [ for partition in topic.Partitions -> partition.LeaderId ]
    }

/// Opens two brokers that know each other, and creates a topic with a partition on every shard.
let private two () =
    task {
        let space, time = MemorySpace(), ManualTime()
        let! one = join space time 9001
        let! _ = one.Create("t", shards, []) |> unblocked time
        let! other = join space time 9002
        do! pass time (lease * 2.0) [ one; other ]
        return space, time, one, other
    }

let private twoTest name body =
    testCaseTask name (fun () ->
        task {
            let! space, time, one, other = two ()
            do! body space time one other
        })

let private alone =
    testCaseTask "a broker alone writes nothing for hours, and is there when another comes" (fun () ->
        task {
            let space, time = MemorySpace(), ManualTime()
            let! one = join space time 9001
            let! before = catalogEntries space
            do! pass time (TimeSpan.FromHours 5.0) [ one ]
            let! after = catalogEntries space
            Expect.equal after before "entries"
            let! other = join space time 9002
            let! seen = ports other
            Expect.equal seen [ 9001; 9002 ] "the other one lists it from its first moment"
            // The first broker looks once per lease. The second lists it for two leases, even if it does not renew.
            time.Advance(lease - TimeSpan.FromSeconds 1.0)
            do! look time other
            let! seen = ports other
            Expect.equal seen [ 9001; 9002 ] "while it knows nothing yet"
            do! look time one
            do! pass time (lease * 3.0) [ one; other ]
            let! seen = ports other
            Expect.equal seen [ 9001; 9002 ] "once it renews"
            let! seen = ports one
            Expect.equal seen [ 9001; 9002 ] "and it lists the other"
        })

let private together =
    testList "two brokers" [
        twoTest
            "tell each of the size of the partitions it leads, so that tools that add up count each once"
            (fun _ time one other ->
                task {
                    // Use today's time, so that retention deletes nothing.
                    let today =
                        batchAt Records.CompressionCodec.None (time.GetUtcNow().ToUnixTimeMilliseconds()) 1 10

                    let! produced =
                        one.Produce("t", [ for partition in 0 .. shards - 1 -> partition, today ])

                    Expect.equal
                        [ for one in produced -> one.ErrorCode ]
                        (List.replicate shards ErrorCode.None)
                        "produced"

                    let! leaders = leaders one

                    for desk in [ one; other ] do
                        let! described =
                            desk.Ask<_, DescribeLogDirsResponse>(DescribeLogDirsRequest(Topics = null), 4)

                        let self = desk.Broker.Cluster.Self.Id

                        Expect.equal
                            [
                                for one in described.Results[0].Topics[0].Partitions ->
                                    one.PartitionIndex, one.PartitionSize
                            ]
                            [
                                for index, leader in List.indexed leaders do
                                    if leader = self then
                                        index, int64 today.Length
                            ]
                            $"broker {self}"
                })

        twoTest
            "list the groups and transactional ids that they are named for, so that each is listed once"
            (fun _ time one other ->
                task {
                    let names = [ for number in 1..20 -> $"name-{number}" ]
                    let id = one.Broker.Cluster.Catalog.TopicsByName["t"].Id.Value

                    for name in names do
                        let offsets = [|
                            OffsetCommitRequest.OffsetCommitRequestTopic(
                                Name = "t",
                                TopicId = id,
                                Partitions = [|
                                    OffsetCommitRequest.OffsetCommitRequestPartition(CommittedOffset = 1L)
                                |]
                            )
                        |]

                        do!
                            drive
                                time
                                (one.Ask<_, OffsetCommitResponse>(
                                    OffsetCommitRequest(GroupId = name, Topics = offsets),
                                    9
                                ))

                        do!
                            drive
                                time
                                (one.Ask<_, InitProducerIdResponse>(
                                    InitProducerIdRequest(TransactionalId = name, TransactionTimeoutMs = 60_000),
                                    5
                                ))

                    for desk in [ one; other ] do
                        let! found =
                            one.Ask<_, FindCoordinatorResponse>(
                                FindCoordinatorRequest(CoordinatorKeys = Array.ofList names),
                                4
                            )

                        let mine = [
                            for coordinator in found.Coordinators do
                                if coordinator.NodeId = desk.Broker.Cluster.Self.Id then
                                    coordinator.Key
                        ]

                        Expect.isNonEmpty mine "both have some"
                        let! groups = desk.Ask<_, ListGroupsResponse>(ListGroupsRequest(), 5)

                        Expect.equal
                            (List.sort [ for group in groups.Groups -> group.GroupId ])
                            (List.sort mine)
                            "groups"

                        let! transactions =
                            desk.Ask<_, ListTransactionsResponse>(ListTransactionsRequest(), 2)

                        Expect.equal
                            (List.sort [ for one in transactions.TransactionStates -> one.TransactionalId ])
                            (List.sort mine)
                            "transactional ids"
                })

        twoTest "name the same leaders, coordinators and controller, spread over both" (fun _ _ one other ->
            task {
                let! leadersOfOne = leaders one
                let! leadersOfOther = leaders other
                let topic = one.Broker.Cluster.Catalog.TopicsByName["t"]

                let placed = Placement.leaders shards [| 1; 2 |]

                let expected = [
                    for partition in 0 .. shards - 1 -> placed[one.Broker.Cluster.ShardOf(topic, partition).Index]
                ]

                Expect.equal leadersOfOne expected "as placement says"
                Expect.equal leadersOfOther expected "and the other says the same"
                Expect.equal (List.distinct expected |> List.sort) [ 1; 2 ] "both lead something"
                let! response = metadata one
                Expect.equal response.ControllerId (Placement.controller [| 1; 2 |]) "controller"

                let! described =
                    other.Ask<_, DescribeClusterResponse>(DescribeClusterRequest(EndpointType = 1y), 1)

                Expect.equal [ for broker in described.Brokers -> broker.Port ] [ 9001; 9002 ] "DescribeCluster"
                Expect.equal described.ControllerId response.ControllerId "its controller"

                let! partitions =
                    other.Ask<_, DescribeTopicPartitionsResponse>(
                        DescribeTopicPartitionsRequest(ResponsePartitionLimit = 100),
                        0
                    )

                Expect.equal
                    [ for one in partitions.Topics[0].Partitions -> one.LeaderId ]
                    expected
                    "DescribeTopicPartitions"

                let keys = [| for number in 1..20 -> $"group-{number}" |]

                for desk in [ one; other ] do
                    let! found =
                        desk.Ask<_, FindCoordinatorResponse>(FindCoordinatorRequest(CoordinatorKeys = keys), 4)

                    Expect.equal
                        [ for one in found.Coordinators -> one.NodeId ]
                        [ for key in keys -> placed[Placement.shardOfKey shards key] ]
                        "coordinators"
            })

        twoTest "take every request, whoever is named as leader" (fun _ time one other ->
            task {
                for desk in [ one; other ] do
                    for partition in 0 .. shards - 1 do
                        let produced = desk.Produce("t", [ partition, batch 1 ])
                        do! drive time produced
                        let! answers = produced
                        Expect.equal answers.Head.ErrorCode ErrorCode.None "accepted"
            })

        twoTest "show distinct replicas as far as there are nodes, the leader first" (fun _ time one other ->
            task {
                let reassign (desk: Desk) (brokers: int array) mayChange =
                    task {
                        let partition =
                            AlterPartitionReassignmentsRequest.ReassignablePartition(Replicas = brokers)

                        let topic =
                            AlterPartitionReassignmentsRequest.ReassignableTopic(
                                Name = "t",
                                Partitions = [| partition |]
                            )

                        let asked =
                            desk.Ask<_, AlterPartitionReassignmentsResponse>(
                                AlterPartitionReassignmentsRequest(
                                    Topics = [| topic |],
                                    AllowReplicationFactorChange = mayChange
                                ),
                                1
                            )

                        do! drive time asked
                        let! response = asked
                        return response.Responses[0].Partitions[0].ErrorCode
                    }

                let! refused = reassign one [| 2; 1 |] false
                Expect.equal refused ErrorCode.InvalidReplicationFactor "it may not change"
                let! taken = reassign one [| 2; 1 |] true
                Expect.equal taken ErrorCode.None "it may"
                do! look time other

                for desk in [ one; other ] do
                    let! response = metadata desk
                    let topic = response.Topics |> Array.find (fun topic -> topic.Name = "t")

                    for partition in topic.Partitions do
                        let leader = partition.LeaderId
                        Expect.equal partition.ReplicaNodes [| leader; 3 - leader |] "both, the leader first"
                        Expect.equal partition.IsrNodes partition.ReplicaNodes "in sync"
            })

        twoTest "report assigned replicas while their nodes are live" (fun space time one other ->
            task {
                let expect (desk: Desk) expected situation =
                    task {
                        let! response = metadata desk
                        let topic = response.Topics |> Array.find (fun topic -> topic.Name = "assigned")
                        let shown = [ for one in topic.Partitions -> one.LeaderId, one.ReplicaNodes ]
                        Expect.equal shown [ for node in expected -> node, [| node |] ] situation
                    }

                let created =
                    CreateTopicsRequest.CreatableTopic(
                        Name = "assigned",
                        NumPartitions = -1,
                        ReplicationFactor = -1s,
                        Assignments = [|
                            for index, node in [ 2, 1; 0, 2; 1, 2 ] ->
                                CreateTopicsRequest.CreatableReplicaAssignment(
                                    PartitionIndex = index,
                                    BrokerIds = [| node |]
                                )
                        |]
                    )

                do! drive time (one.Ask<_, CreateTopicsResponse>(CreateTopicsRequest(Topics = [| created |]), 7))
                do! expect one [ 2; 2; 1 ] "created"

                let add validateOnly count nodes =
                    let assignments = [|
                        for node in nodes -> CreatePartitionsRequest.CreatePartitionsAssignment(BrokerIds = [| node |])
                    |]

                    let topic =
                        CreatePartitionsRequest.CreatePartitionsTopic(
                            Name = "assigned",
                            Count = count,
                            Assignments = assignments
                        )

                    let request =
                        CreatePartitionsRequest(Topics = [| topic |], ValidateOnly = validateOnly)

                    drive time (one.Ask<_, CreatePartitionsResponse>(request, 3))

                do! add false 6 [ 2; 2; 2 ]
                do! add false 6 [ 1; 1; 1 ]
                do! add true 7 [ 1 ]
                do! expect one [ 2; 2; 1; 2; 2; 2 ] "added, and unchanged by a rejected request"

                Expect.equal
                    one.Broker.Cluster.Catalog.TopicsByName["assigned"].AssignedReplicas.Count
                    6
                    "only validated"

                let moved =
                    AlterPartitionReassignmentsRequest.ReassignableTopic(
                        Name = "assigned",
                        Partitions = [|
                            for index, node in [ 0, 1; 1, 99 ] ->
                                AlterPartitionReassignmentsRequest.ReassignablePartition(
                                    PartitionIndex = index,
                                    Replicas = [| node |]
                                )
                        |]
                    )

                let request = AlterPartitionReassignmentsRequest(Topics = [| moved |])
                do! drive time (one.Ask<_, AlterPartitionReassignmentsResponse>(request, 1))
                do! look time other
                do! expect other [ 1; 2; 1; 2; 2; 2 ] "reassigned, except to an unknown node"
                let port = one.Broker.Cluster.Catalog.Nodes[2].Port
                do! kill other
                do! pass time (lease * 3.0) [ one ]
                do! expect one (List.replicate 6 1) "without node 2"
                let! back = join space time port
                do! pass time lease [ one; back ]
                do! expect back [ 1; 2; 1; 2; 2; 2 ] "with node 2 again"
                do! kill back
            })
        |> Tier.ci

        twoTest "take assignments that name either of them, or both" (fun _ _ one _ ->
            task {
                for brokers, expected in
                    [
                        [| 2 |], ErrorCode.None
                        [| 3 |], ErrorCode.InvalidReplicaAssignment
                        [| 1; 2 |], ErrorCode.None
                        [| 2; 2 |], ErrorCode.InvalidReplicaAssignment
                    ] do
                    let assignment =
                        CreateTopicsRequest.CreatableReplicaAssignment(PartitionIndex = 0, BrokerIds = brokers)

                    let topic =
                        CreateTopicsRequest.CreatableTopic(
                            Name = "assigned",
                            NumPartitions = -1,
                            ReplicationFactor = -1s,
                            Assignments = [| assignment |]
                        )

                    let! response =
                        one.Ask<_, CreateTopicsResponse>(
                            CreateTopicsRequest(Topics = [| topic |], ValidateOnly = true),
                            7
                        )

                    Expect.equal response.Topics[0].ErrorCode expected $"%A{brokers}"
            })

        twoTest
            "say that a topic exists that the other has created, whatever else is wrong with the wish"
            (fun _ time one other ->
                task {
                    do! drive time (one.Create("new", 1, []))

                    for validateOnly in [ true; false ] do
                        let topic =
                            CreateTopicsRequest.CreatableTopic(Name = "new", NumPartitions = 1, ReplicationFactor = 3s)

                        let! response =
                            other.Ask<_, CreateTopicsResponse>(
                                CreateTopicsRequest(Topics = [| topic |], ValidateOnly = validateOnly),
                                7
                            )

                        Expect.equal response.Topics[0].ErrorCode ErrorCode.TopicAlreadyExists "error"
                })

        twoTest "count the assignments of new partitions by what the other has added" (fun _ time one other ->
            task {
                let add (desk: Desk) count brokers =
                    task {
                        let topic =
                            CreatePartitionsRequest.CreatePartitionsTopic(
                                Name = "t",
                                Count = count,
                                Assignments = [|
                                    for broker in brokers ->
                                        CreatePartitionsRequest.CreatePartitionsAssignment(BrokerIds = [| broker |])
                                |]
                            )

                        let asked =
                            desk.Ask<_, CreatePartitionsResponse>(
                                CreatePartitionsRequest(Topics = [| topic |], TimeoutMs = 20000),
                                3
                            )

                        do! drive time asked
                        let! response = asked
                        return response.Results[0].ErrorCode
                    }

                let! first = add one (shards + 1) [ 1 ]
                let! second = add other (shards + 2) [ 2 ]
                Expect.equal (first, second) (ErrorCode.None, ErrorCode.None) "one each"
            })

        twoTest
            "find a topic that the other has deleted and created anew with a producer's second try"
            (fun _ time one other ->
                task {
                    do!
                        drive
                            time
                            (one.Ask<_, DeleteTopicsResponse>(
                                DeleteTopicsRequest(TopicNames = [| "t" |], TimeoutMs = 20000),
                                5
                            ))

                    do! drive time (one.Create("t", shards, []))

                    let produce (desk: Desk) =
                        task {
                            let produced =
                                desk.Produce("t", [ for partition in 0 .. shards - 1 -> partition, batch 1 ])

                            do! drive time produced
                            let! answers = produced
                            return List.distinct [ for answer in answers -> answer.ErrorCode, answer.BaseOffset ]
                        }

                    // The first try is enough if the broker has just looked at the catalog by itself.
                    let! first = produce other

                    if first <> [ ErrorCode.None, 0L ] then
                        Expect.equal first [ ErrorCode.UnknownTopicOrPartition, -1L ] "the first try"
                        let! second = produce other
                        Expect.equal second [ ErrorCode.None, 0L ] "the second try"

                    let! next = produce one
                    Expect.equal next [ ErrorCode.None, 1L ] "each partition of the new topic has that record once"
                })

        twoTest "keep renewing: neither loses the other" (fun _ time one other ->
            task {
                for _ in 1..20 do
                    do! pass time (lease / 2.0) [ one; other ]
                    let! ofOne = ports one
                    let! ofOther = ports other
                    Expect.equal (ofOne, ofOther) ([ 9001; 9002 ], [ 9001; 9002 ]) "both"
            })
    ]

/// Adds one partition to the topic "t", which had one on each shard.
let private addPartition (time: ManualTime) (desk: Desk) =
    task {
        let more =
            CreatePartitionsRequest.CreatePartitionsTopic(Name = "t", Count = shards + 1)

        let asked =
            desk.Ask<_, CreatePartitionsResponse>(CreatePartitionsRequest(Topics = [| more |], TimeoutMs = 20000), 3)

        do! drive time asked
        let! response = asked
        Expect.equal response.Results[0].ErrorCode ErrorCode.None "added"
    }

let private limitMessages (time: ManualTime) (desk: Desk) =
    task {
        let limit =
            IncrementalAlterConfigsRequest.AlterConfigsResource(
                ResourceType = 2y,
                ResourceName = "t",
                Configs = [|
                    IncrementalAlterConfigsRequest.AlterableConfig(Name = "max.message.bytes", Value = "100")
                |]
            )

        let asked =
            desk.Ask<_, IncrementalAlterConfigsResponse>(IncrementalAlterConfigsRequest(Resources = [| limit |]), 1)

        do! drive time asked
        let! response = asked
        Expect.equal response.Responses[0].ErrorCode ErrorCode.None "altered"
    }

/// Changes made at one broker are known at the other one when a client asks for them.
let private changes =
    let newest = shards

    /// Sends a request about a partition that only the other broker knows. It must succeed.
    let finds name (ask: Desk -> Task<ErrorCode>) =
        twoTest $"is found by {name}" (fun _ time one other ->
            task {
                do! addPartition time one
                let asked = ask other
                do! drive time asked
                let! error = asked
                Expect.equal error ErrorCode.None "error"
            })

    testList "what the other broker has changed" [
        testList "a new partition of a known topic" [
            finds "Produce" (fun desk ->
                task {
                    let! answers = desk.Produce("t", [ newest, batch 1 ])
                    return answers.Head.ErrorCode
                })

            finds "Fetch" (fun desk ->
                task {
                    let! response = desk.Ask<_, FetchResponse>(fetch "t" [ wanted newest 0L 1000 ], 11)
                    return response.Responses[0].Partitions[0].ErrorCode
                })

            finds "ListOffsets" (fun desk ->
                task {
                    let wanted =
                        ListOffsetsRequest.ListOffsetsTopic(
                            Name = "t",
                            Partitions = [|
                                ListOffsetsRequest.ListOffsetsPartition(PartitionIndex = newest, Timestamp = -1L)
                            |]
                        )

                    let! response =
                        desk.Ask<_, ListOffsetsResponse>(ListOffsetsRequest(Topics = [| wanted |], ReplicaId = -1), 7)

                    return response.Topics[0].Partitions[0].ErrorCode
                })

            finds "OffsetCommit" (fun desk ->
                task {
                    let wanted =
                        OffsetCommitRequest.OffsetCommitRequestTopic(
                            Name = "t",
                            Partitions = [|
                                OffsetCommitRequest.OffsetCommitRequestPartition(PartitionIndex = newest)
                            |]
                        )

                    let! response =
                        desk.Ask<_, OffsetCommitResponse>(
                            OffsetCommitRequest(
                                GroupId = "group",
                                GenerationIdOrMemberEpoch = -1,
                                Topics = [| wanted |]
                            ),
                            8
                        )

                    return response.Topics[0].Partitions[0].ErrorCode
                })

            finds "DeleteRecords" (fun desk ->
                task {
                    let wanted =
                        DeleteRecordsRequest.DeleteRecordsTopic(
                            Name = "t",
                            Partitions = [|
                                DeleteRecordsRequest.DeleteRecordsPartition(PartitionIndex = newest, Offset = -1L)
                            |]
                        )

                    let! response =
                        desk.Ask<_, DeleteRecordsResponse>(
                            DeleteRecordsRequest(Topics = [| wanted |], TimeoutMs = 20000),
                            2
                        )

                    return response.Topics[0].Partitions[0].ErrorCode
                })
        ]

        twoTest "is told by Metadata after a second" (fun _ time one other ->
            task {
                do! addPartition time one
                time.Advance(TimeSpan.FromSeconds 1.1)
                let! response = metadata other
                Expect.hasLength response.Topics[0].Partitions (shards + 1) "partitions"
            })

        twoTest "holds for records after three seconds" (fun _ time one other ->
            task {
                do! limitMessages time one
                time.Advance(TimeSpan.FromSeconds 3.1)
                let! answers = other.Produce("t", [ 0, batch 10 ])
                Expect.equal answers.Head.ErrorCode ErrorCode.MessageTooLarge "error"
            })
    ]

let private leaving =
    testList "a broker that ends" [
        twoTest "by a kill disappears after its lease, and the one left falls silent" (fun space time one other ->
            task {
                do! kill other
                time.Advance(lease / 2.0)
                do! look time one
                let! seen = ports one
                Expect.equal seen [ 9001; 9002 ] "within its lease"
                do! pass time lease [ one ]
                let! seen = ports one
                Expect.equal seen [ 9001 ] "after it"
                let! named = leaders one
                Expect.equal (List.distinct named) [ 1 ] "and leads nothing"
                let! before = catalogEntries space
                do! pass time (TimeSpan.FromHours 1.0) [ one ]
                let! after = catalogEntries space
                Expect.equal after before "entries"
                let! again = join space time 9002
                do! pass time lease [ one; again ]
                let! seen = ports one
                Expect.equal seen [ 9001; 9002 ] "back"
                Expect.equal again.Broker.Cluster.Self.Id 2 "with the id of its address"
            })

        twoTest "in order disappears at once" (fun _ time one other ->
            task {
                do! stop time other
                time.Advance(TimeSpan.FromSeconds 1.1)
                let! seen = ports one
                Expect.equal seen [ 9001 ] "gone, before the catalog is looked at anyway"
            })

        twoTest "in order does not take its sibling at the same address along" (fun space time one other ->
            task {
                let! sibling = join space time 9002
                Expect.equal sibling.Broker.Cluster.Self.Id 2 "one node"
                do! stop time other
                let! seen = ports sibling
                Expect.equal seen [ 9001; 9002 ] "it lists itself in any case"
                do! look time sibling
                do! look time one
                let! seen = ports one
                Expect.equal seen [ 9001; 9002 ] "it has registered again"
            })

        testCaseTask "and comes back to a cluster of the dead names nobody but itself" (fun () ->
            task {
                let! space, time, one, other = two ()
                do! kill other
                do! kill one
                time.Advance(TimeSpan.FromHours 1.0)
                let! again = join space time 9001
                let! seen = ports again
                Expect.equal seen [ 9001 ] "the other's lease is long over"
                Expect.equal again.Broker.Cluster.Self.Id 1 "its id"
            })

        testCaseTask "while it was alone is listed for two leases, but leads nothing" (fun () ->
            task {
                let space, time = MemorySpace(), ManualTime()
                let! one = join space time 9001
                let! _ = one.Create("t", shards, [])
                do! kill one
                let! other = join space time 9002
                let! named = leaders other
                Expect.equal (List.distinct named) [ 2 ] "it cannot be reached, perhaps"
                do! pass time (lease * 2.0) [ other ]
                let! seen = ports other
                Expect.equal seen [ 9002 ] "nobody has heard of it"
            })
    ]

/// Sends a batch of one record to the partition 0, and returns the error.
let private sendSequenced (desk: Desk) topic (producerId: int64) (sequence: int) (timeMs: int64) (value: byte[]) =
    task {
        let builder =
            Records.RecordBatchBuilder(ProducerId = producerId, ProducerEpoch = 0s, BaseSequence = sequence)

        builder.Append(timeMs, Nullable(ReadOnlyMemory "key"B), ReadOnlyMemory value, ReadOnlySpan.Empty)
        let! answers = desk.Produce(topic, [ 0, builder.Build() ])
        return answers.Head.ErrorCode
    }

/// Stores a batch with yesterday's time, `others` of another producer, and `later` of the first producer. Returns a
/// function that sends the first sequence again to a broker, with a shifted timestamp and a value.
let private afterLaterBatches (time: ManualTime) (desk: Desk) topic (others: int, later: int) =
    task {
        let nowMs = time.GetUtcNow().ToUnixTimeMilliseconds()
        let timeMs = nowMs - 86_400_000L

        for sequence in 0..later do
            let! error = sendSequenced desk topic 1L sequence timeMs "first"B
            Expect.equal error ErrorCode.None "the original"

            for other in 0 .. (if sequence = 0 then others - 1 else -1) do
                do! sendSequenced desk topic 2L other nowMs "other"B :> Task

        time.Advance(TimeSpan.FromMilliseconds 5.0)
        return fun (asked: Desk) (shiftMs: int64) value -> sendSequenced asked topic 1L 0 (timeMs + shiftMs) value
    }

let private stored, unknown =
    ErrorCode.DuplicateSequenceNumber, ErrorCode.OutOfOrderSequenceNumber

let private expectErrors (again: int64 -> byte[] -> Task<ErrorCode>) (retries: (int64 * byte[] * ErrorCode) list) =
    task {
        for shiftMs, value, expected in retries do
            let! error = again shiftMs value
            Expect.equal error expected $"{Text.Encoding.ASCII.GetString value}, {shiftMs} ms"
    }

let private newLeaders =
    testList "when leaders move" [
        twoTest "only librdkafka is told of a broker that has left, for one more second" (fun _ time one other ->
            task {
                let told () =
                    task {
                        let topics = [| MetadataRequest.MetadataRequestTopic(Name = "t") |]
                        let! response = one.Ask<_, MetadataResponse>(MetadataRequest(Topics = topics), 12)
                        let named = response.Topics[0].Partitions |> Array.collect _.ReplicaNodes
                        Expect.allEqual named one.Broker.Cluster.Self.Id "it has no partition"
                        return [ for broker in response.Brokers -> broker.Port ]
                    }

                do! stop time other
                do! look time one
                let! ofOthers = told ()
                Expect.equal ofOthers [ 9001 ] "KafkaJS would keep asking it for coordinators"

                let hello =
                    ApiVersionsRequest(ClientSoftwareName = "librdkafka", ClientSoftwareVersion = "2.16.0")

                let! _ = one.Ask<_, ApiVersionsResponse>(hello, 3)
                let! first = told ()
                Expect.equal first [ 9001; 9002 ] "at first"
                let! ofTools = ports one
                Expect.equal ofTools [ 9001 ] "tools, which ask every broker, are not told"
                time.Advance(TimeSpan.FromSeconds 1.0)
                let! later = told ()
                Expect.equal later [ 9001 ] "later"
            })

        for setting in
            [
                "retention.ms", "-1"
                "message.timestamp.type", "LogAppendTime"
                "compression.type", "zstd"
            ] do
            twoTest
                $"a batch older than the last five succeeds only if its records are stored, with {fst setting}"
                (fun _ time one other ->
                    task {
                        for topic, counts in [ "near", (0, 5); "far", (300, 300) ] do
                            let! _ = one.Create(topic, 1, [ setting ]) |> unblocked time
                            let! again = afterLaterBatches time one topic counts
                            do! drive time (other.Broker.Cluster.CatchUpCatalogAsync patience)

                            for desk in [ one; other ] do
                                do!
                                    expectErrors (fun shiftMs -> again desk shiftMs >> unblocked time) [
                                        0L, "first"B, stored
                                        0L, "fresh"B, unknown
                                        1L, "first"B, unknown
                                        -1L, "first"B, unknown
                                    ]
                    })

        for timestamps, expected in [ "CreateTime", stored; "LogAppendTime", unknown ] do
            twoTest
                $"an old batch whose original is deleted is judged by its size and {timestamps}"
                (fun _ time one _ ->
                    task {
                        let! _ =
                            one.Create("gone", 1, [ "retention.ms", "-1"; "message.timestamp.type", timestamps ])

                        let! again = afterLaterBatches time one "gone" (0, 8)
                        let all = DeleteRecordsRequest.DeleteRecordsPartition(Offset = -1L)

                        let topic =
                            DeleteRecordsRequest.DeleteRecordsTopic(Name = "gone", Partitions = [| all |])

                        let! _ =
                            one.Ask<_, DeleteRecordsResponse>(DeleteRecordsRequest(Topics = [| topic |]), 2)

                        Expect.equal (one.Partition("gone", 0).LogStartOffset) 9L "the log start offset"

                        do!
                            expectErrors (again one) [
                                0L, "first"B, expected
                                0L, "longer"B, unknown
                                1L, "first"B, unknown
                            ]
                    })

        twoTest "a broker that starts from a snapshot recognizes the retry of a batch in it" (fun space time one _ ->
            task {
                let timeMs = time.GetUtcNow().ToUnixTimeMilliseconds()

                let send desk producerId sequence value =
                    sendSequenced desk "t" producerId sequence timeMs value |> unblocked time

                let! _ = send one 1L 0 "first"B
                let! _ = send one 2L 0 "other"B

                for shard in one.Broker.Cluster.Shards do
                    for _ in 1..3 do
                        shard.Replica.WantSnapshot()

                        let! _ =
                            shard.Replica.SubmitAsync(ClaimCompaction(1L, 0L), Tansu.Log.Payload.None, patience)
                            |> unblocked time

                        do! shard.Replica.LastSave

                let! late = join space time 9003

                for sequence in 1..5 do
                    let! error = send late 1L sequence "later"B
                    Expect.equal error ErrorCode.None "a later batch"

                // A broker that starts now reads the later batches while it opens the log.
                let! later = join space time 9004

                for desk in [ late; later ] do
                    do! expectErrors (fun _ -> send desk 1L 0) [ 0L, "first"B, stored; 0L, "fresh"B, unknown ]
            })

        testCaseTask "an old batch gets Kafka's error from a lone node" (fun () ->
            task {
                let time = ManualTime()
                let! lone = join (MemorySpace()) time 9001
                let! _ = lone.Create("t", 1, [])
                let! again = afterLaterBatches time lone "t" (0, 5)
                do! expectErrors (again lone) [ 0L, "first"B, unknown ]
            })

        testCase "a broker remembers as many recent batches as fit its limit, and forgets the oldest" (fun () ->
            let recent = RecentBatches(4L * 1024L * 24L)
            let key: Tansu.Domain.TopicPartition = { TopicId = TopicId Guid.Empty; Partition = 0 }

            recent.Add [|
                for sequence in 0..9999 ->
                    ShardEvent.BatchAppended {
                        Partition = key
                        BaseOffset = 2L * int64 sequence
                        LastOffsetDelta = 0
                        DataObject = null
                        Position = 0
                        Length = 70
                        MaxTimestampMs = 5L
                        ProducerId = 1L
                        ProducerEpoch = 0s
                        BaseSequence = sequence
                        Transaction = 0L
                    }
            |]

            let offsets = [
                for sequence in 0..10_000 do
                    for found in Option.toList (Option.ofNullable (recent.Find(key, 1L, 0s, sequence, 0, 70))) do
                        found.BaseOffset
            ]

            Expect.equal offsets [ 2L * (10_000L - 4096L) .. 2L .. 19_998L ] "the offsets"
            Expect.isFalse (recent.Find({ key with Partition = 1 }, 1L, 0s, 9999, 0, 70)).HasValue "another partition"
            Expect.isFalse (recent.Find(key, 1L, 1s, 9999, 0, 70)).HasValue "another epoch")
    ]

let private joining =
    testCaseTask "a broker that was alone answers a new one as soon as it reads the catalog for a client" (fun () ->
        task {
            let space, time = MemorySpace(), ManualTime()
            let! one = join space time 9001
            let! _ = one.Create("t", shards, [])
            let! other = join space time 9002
            time.Advance(TimeSpan.FromSeconds 1.1)
            let! ofOne = leaders one

            let isAnswered () =
                let nodes = one.Broker.Cluster.Catalog.Nodes
                nodes[1].LeaseUntilMs > nodes[2].LeaseUntilMs

            let! _ = (timeUntil TimeProvider.System isAnswered).WaitAsync patience
            let! ofOther = leaders other
            Expect.equal ofOther ofOne "the same leaders"
        })

let private moving =
    testList "a lone broker that comes back at other addresses" [
        for isFirstKilled in [ false; true ] do
            testCaseTask $"names no former one, after a first kill: {isFirstKilled}" (fun () ->
                task {
                    let space, time = MemorySpace(), ManualTime()

                    for port in 9001..9005 do
                        let! desk = join space time port
                        let nodes = desk.Broker.Cluster.Nodes
                        Expect.equal nodes.Candidates [| desk.Broker.Cluster.Self.Id |] $"named by {port}"
                        Expect.hasLength nodes.All (if isFirstKilled && port = 9002 then 2 else 1) $"listed by {port}"

                        if isFirstKilled && port = 9001 then
                            do! kill desk
                        else
                            do! drive time (desk.Broker.Cluster.LeaveAsync patience)
                            do! stop time desk
                })
    ]

let tests =
    testList "several nodes" [ alone; together; changes; leaving; newLeaders; joining; moving ]
