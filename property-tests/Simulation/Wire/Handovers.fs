/// Shuts brokers down gracefully in virtual time, and checks which errors clients get and how long each stop takes.
module Tansu.PropertyTests.Simulation.Handovers

open System
open System.Threading.Tasks
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.GroupRequests
open Tansu.PropertyTests.Simulation.ScriptedFleet

let private record () =
    let builder = RecordBatchBuilder()
    builder.Append(1L <<< 40, Nullable(), ReadOnlyMemory [| 1uy |], ReadOnlySpan.Empty)
    Requests.produce null timeout "t" 0 (builder.Build())

let private produce (client: WireClient) =
    client.Send<_, ProduceResponse>(timeout, 9, record ())

let private fetch (client: WireClient) =
    client.Send<_, FetchResponse>(timeout, 12, Requests.fetch false timeout 1000 "t" 0 0L)

let private commit (client: WireClient) =
    client.Send<_, OffsetCommitResponse>(timeout, 8, commitRequest "g" "t" [ 0, 0L ])

let private heartbeat (client: WireClient) =
    client.Send<_, HeartbeatResponse>(timeout, 4, HeartbeatRequest(GroupId = "g", MemberId = "m"))

let private memberAt (fleet: Fleet) (number: int) =
    task {
        let client = fleet.Connect number
        do! expect ErrorCode.None (commit client)
        return client
    }

/// Checks that a broker directs clients to node 2 only.
let private expectSuccessor (client: WireClient) =
    task {
        let named = [| MetadataRequest.MetadataRequestTopic(Name = "t") |]

        let! metadata =
            client.Send<_, MetadataResponse>(timeout, 9, MetadataRequest(Topics = named))

        Expect.equal [ for broker in metadata.Brokers -> broker.NodeId ] [ 2 ] "brokers"
        let topic = Array.exactlyOne metadata.Topics
        Expect.allEqual [ for partition in topic.Partitions -> partition.LeaderId ] 2 "leaders"

        let! found =
            client.Send<_, FindCoordinatorResponse>(timeout, 3, FindCoordinatorRequest(Key = "g"))

        Expect.equal found.NodeId 2 "coordinator"
    }

let private everyRoleMoves (fleet: Fleet) =
    task {
        let polling = fetch (fleet.Connect 1)
        let first = fleet.Connect 2
        do! expect ErrorCode.None (first.Send<_, JoinGroupResponse>(timeout, 3, joinRequest "waits" ""))

        let joining =
            (fleet.Connect 1).Send<_, JoinGroupResponse>(timeout, 3, joinRequest "waits" "")

        do! fleet.Sleep 100
        let stopping = fleet.Stop(1, 3000)
        do! expect ErrorCode.NotLeaderOrFollower polling
        do! expect ErrorCode.NotCoordinator joining
        do! expectSuccessor first

        let client = fleet.Connect 1
        let moved = ErrorCode.NotCoordinator
        let producer = 0L, 0s

        let shareJoin =
            ShareGroupHeartbeatRequest(GroupId = "s", MemberId = "m", SubscribedTopicNames = [| "t" |])

        let offsets = Requests.txnOffsetCommit "x" producer "g" [ "t", 0, 0L ]

        do!
            Task.WhenAll [
                expect ErrorCode.NotLeaderOrFollower (produce client)
                expect moved (commit client)
                expect moved (heartbeat client)
                expect moved (client.Send<_, JoinGroupResponse>(timeout, 3, joinRequest "g" ""))
                expect moved (client.Send<_, SyncGroupResponse>(timeout, 3, SyncGroupRequest(GroupId = "g")))
                expect moved (client.Send<_, ConsumerGroupHeartbeatResponse>(timeout, 1, consumerJoin "m"))
                expect moved (client.Send<_, ShareGroupHeartbeatResponse>(timeout, 1, shareJoin))
                expect moved (client.Send<_, StreamsGroupHeartbeatResponse>(timeout, 0, StreamsGroupHeartbeatRequest()))
                expect moved (client.Send(timeout, 4, Requests.initProducerId "x" timeout (-1L, -1s)))
                expect moved (client.Send(timeout, 3, Requests.addPartitions "x" producer [ "t", 0 ]))
                expect moved (client.Send(timeout, 3, Requests.addOffsets "x" producer "g"))
                expect moved (client.Send(timeout, 3, offsets))
                expect moved (client.Send(timeout, 3, Requests.endTxn "x" producer true))
            ]

        do! fleet.Sleep 800
        do! expectSuccessor client
        do! stopping
        let! retried = produce first
        Expect.equal retried.Responses[0].PartitionResponses[0].BaseOffset 0L "the rejected record was not stored"
    }

/// KafkaJS, which does not name its software, hangs if it gets records just after a redirected commit.
let private noRecordsAfterRedirect (fleet: Fleet) =
    task {
        let! unnamed = memberAt fleet 1
        let named = fleet.Connect 1
        do! introduce "librdkafka" "2.16.0" named
        do! expect ErrorCode.None (produce named)
        let stopping = fleet.Stop(1, 3000)
        do! fleet.Sleep 100
        // A delay of this error would make aiokafka hang if it closes meanwhile.
        do! expect ErrorCode.NotCoordinator (commit unnamed)
        let held = fetch unnamed
        do! expect ErrorCode.None (fetch named)
        Expect.isFalse held.IsCompleted "other brokers may still send the client here"
        do! expect ErrorCode.NotLeaderOrFollower held
        do! expectSuccessor unnamed
        do! stopping
    }

let private errorsNameTheLeader (fleet: Fleet) =
    task {
        let! client = memberAt fleet 1
        let unhinted = fleet.Connect 1
        do! introduce "librdkafka" "2.16.0" unhinted

        let! metadata =
            client.Send<_, MetadataResponse>(timeout, 12, MetadataRequest(Topics = null))

        let topicId =
            (metadata.Topics |> Array.find (fun topic -> topic.Name = "t")).TopicId

        let stopping = fleet.Stop(1, 7000)
        do! fleet.Sleep 1500

        let! produced = client.Send<_, ProduceResponse>(timeout, 10, record ())
        let leader = produced.Responses[0].PartitionResponses[0].CurrentLeader
        let nodes = [ for node in produced.NodeEndpoints -> node.NodeId, node.Host ]
        Expect.equal (leader.LeaderId, leader.LeaderEpoch, nodes) (2, 0, [ 2, "broker-2" ]) "Produce"

        let byId = Requests.fetch false timeout 1000 "" 0 0L
        byId.Topics[0].TopicId <- topicId
        let! fetched = client.Send<_, FetchResponse>(timeout, 16, byId)
        let leader = fetched.Responses[0].Partitions[0].CurrentLeader
        let nodes = [ for node in fetched.NodeEndpoints -> node.NodeId, node.Host ]
        Expect.equal (leader.LeaderId, leader.LeaderEpoch, nodes) (2, 0, [ 2, "broker-2" ]) "Fetch"

        let topics = [|
            ShareFetchRequest.Topic(TopicId = topicId, Partitions = [| ShareFetchRequest.Partition() |])
        |]

        let shareFetch =
            ShareFetchRequest(GroupId = "s", MemberId = "m", MaxRecords = 1, Topics = topics)

        let! shared = client.Send<_, ShareFetchResponse>(timeout, 2, shareFetch)
        let leader = shared.Responses[0].Partitions[0].CurrentLeader
        let nodes = [ for node in shared.NodeEndpoints -> node.NodeId, node.Host ]
        Expect.equal (leader.LeaderId, leader.LeaderEpoch, nodes) (2, 0, [ 2, "broker-2" ]) "ShareFetch"

        let! plain = unhinted.Send<_, ProduceResponse>(timeout, 10, record ())
        Expect.isEmpty plain.NodeEndpoints "librdkafka must refresh all its partitions"
        do! stopping
    }

let private heldFetchIsReleased (fleet: Fleet) =
    task {
        let! client = memberAt fleet 1
        do! expect ErrorCode.None (produce client)
        let stopping = fleet.Stop(1, 1200)
        do! fleet.Sleep 100
        let held = fetch client
        do! fleet.Stop(2, 1200)
        let! response = held

        Expect.contains
            [ ErrorCode.None; ErrorCode.NotLeaderOrFollower ]
            (Clients.Errors.firstIn response)
            "the notice period may end first"

        do! stopping
    }

let private lateHeartbeat (storeDelayMs: float) (fleet: Fleet) =
    task {
        let! client = memberAt fleet 1
        fleet.Disturb { Faults.none with Delay = TimeSpan.FromMilliseconds storeDelayMs }
        let stopping = fleet.Stop(1, 9000)
        // Later than an idle KafkaJS consumer's heartbeat, so that the handover lasts until its limit.
        do! fleet.Sleep 5600
        do! expect ErrorCode.NotCoordinator (heartbeat client)
        do! stopping
    }

let private withoutAcks (fleet: Fleet) =
    task {
        let! client = memberAt fleet 1
        let stopping = fleet.Stop(1, 7000)
        do! fleet.Sleep 1500
        do! expect ErrorCode.NotLeaderOrFollower (produce client)
        let request = record ()
        request.Acks <- 0s
        client.Send<_, ProduceResponse>(timeout, 9, request) |> ignore
        do! stopping
        let! fetched = fetch (fleet.Connect 2)
        Expect.equal fetched.Responses[0].Partitions[0].HighWatermark 1L "stored records"
    }

/// The store's window is full, so most requests are still in the socket at the signal.
let private backlogWithoutAcks (fleet: Fleet) =
    task {
        let client, count = fleet.Connect 1, 100
        fleet.Disturb { Faults.none with Delay = TimeSpan.FromMilliseconds 200.0 }

        for _ in 1..count do
            let builder = RecordBatchBuilder()
            builder.Append(1L <<< 40, Nullable(), ReadOnlyMemory(Array.zeroCreate<byte> 200_000), ReadOnlySpan.Empty)
            let request = Requests.produce null timeout "t" 0 (builder.Build())
            request.Acks <- 0s
            client.Send<_, ProduceResponse>(timeout, 9, request) |> ignore

        do! fleet.Sleep 300
        do! fleet.Stop(1, 4500)
        fleet.Disturb Faults.none
        fleet.Start 1
        do! fleet.Sleep 5000
        let latest = Requests.listOffsets false "t" 0 -1L
        let! listed = (fleet.Connect 1).Send<_, ListOffsetsResponse>(timeout, 6, latest)
        let stored = listed.Topics[0].Partitions[0]
        Expect.equal (stored.ErrorCode, stored.Offset) (ErrorCode.None, int64 count) "stored records"
    }

let private stopTogether (numbers: int list) (idleMs: int) (withinMs: int) (fleet: Fleet) =
    task {
        let! _ = Task.WhenAll(List.map (memberAt fleet) numbers)
        do! fleet.Sleep idleMs
        do! Task.WhenAll [ for number in numbers -> fleet.Stop(number, withinMs) ]
    }

let private successorStops (fleet: Fleet) =
    task {
        let! _ = memberAt fleet 1
        let stopping = fleet.Stop(1, 3000)
        do! fleet.Sleep 1500
        let! _ = memberAt fleet 2
        do! fleet.Stop(2, 500)
        do! stopping
    }

let private storeFailsLater (fleet: Fleet) =
    task {
        let! client = memberAt fleet 1
        let stopping = fleet.Stop(1, 9600)
        do! fleet.Sleep 5000
        do! expect ErrorCode.NotCoordinator (heartbeat client)
        fleet.Disturb Faults.away
        do! stopping
    }

let private withoutStore (fleet: Fleet) =
    task {
        let! client = memberAt fleet 1
        fleet.Disturb Faults.away
        let stopping = fleet.Stop(1, 4600)
        do! fleet.Sleep 1700
        Expect.isTrue client.IsClosed "the broker does not wait for a member that would be sent back"
        do! stopping
    }

/// Begins a transaction at broker 1, and may send its offsets to broker 2.
let private announcesOffsets (software: string) (sends: bool) (isWoken: bool) (fleet: Fleet) =
    task {
        let client = fleet.Connect 1
        do! introduce software "2.16.0" client

        let! ready =
            client.Send<_, InitProducerIdResponse>(timeout, 4, Requests.initProducerId "x" timeout (-1L, -1s))

        let producer = ready.ProducerId, ready.ProducerEpoch
        do! expect ErrorCode.None (client.Send(timeout, 3, Requests.addOffsets "x" producer "g"))
        do! expect ErrorCode.None (client.Send(timeout, 3, Requests.addPartitions "x" producer [ "t", 0 ]))

        if sends then
            let offsets = Requests.txnOffsetCommit "x" producer "g" [ "t", 0, 0L ]
            do! expect ErrorCode.None ((fleet.Connect 2).Send(timeout, 3, offsets))

        do! fleet.Sleep 3000
        Expect.equal client.IsClosed isWoken "the connection is closed"
        do! expect ErrorCode.None ((fleet.Connect 1).Send(timeout, 3, Requests.endTxn "x" producer true))
    }

let private scenarios: (string * int * (Fleet -> Task<unit>)) list = [
    "clients of every role move", 2, everyRoleMoves
    "errors name the new leader", 2, errorsNameTheLeader
    "KafkaJS gets no records after a redirected commit", 2, noRecordsAfterRedirect
    "a held fetch gets its response if the handover is cut short", 2, heldFetchIsReleased
    "a member's next heartbeat is awaited", 2, lateHeartbeat 0.0
    "a member's next heartbeat is awaited on a slow store", 2, lateHeartbeat 100.0
    "records with acks=0 are stored", 2, withoutAcks
    "records with acks=0 that wait for a slow store are stored", 1, backlogWithoutAcks
    "a lone broker stops at once", 1, stopTogether [ 1 ] 0 300
    "a broker without clients stops at once", 2, (fun fleet -> task { do! fleet.Stop(1, 500) })
    "idle connections do not delay a stop", 2, stopTogether [ 1 ] 7000 500
    "a whole fleet stops promptly", 3, stopTogether [ 1; 2; 3 ] 0 1000
    "the handover ends when the last successor stops", 2, successorStops
    "an outage during the handover does not outlast Docker's kill timeout", 2, storeFailsLater
    "a lease that cannot be revoked prevents the handover", 2, withoutStore
    "librdkafka is woken if its offsets do not arrive", 2, announcesOffsets "librdkafka" false true
    "librdkafka may pause after sending its offsets", 2, announcesOffsets "librdkafka" true false
    "other clients may delay their offsets", 2, announcesOffsets "apache-kafka-java" false false
]

/// A run takes over its process, so the test starts this command. Its arguments are seeds.
let command = "handovers"

let check (seeds: string list) =
    let failures = [
        for seed, isLinked in List.allPairs seeds [ true; false ] do
            for name, count, scenario in scenarios do
                for violation in Fleet(count, isLinked, int seed).Run scenario do
                    $"{name} (seed {seed}, linked: {isLinked}): {violation}"
    ]

    failures |> List.iter Console.Out.WriteLine
    min 1 failures.Length

let tests =
    testList "simulation" [
        testCase "a stopping broker hands its clients over, and waits only if they can move" (fun () ->
            Machine.expectSuccess [ "dotnet"; Machine.runner; command; "1" ] |> ignore)
    ]
