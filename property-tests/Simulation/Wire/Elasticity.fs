/// Brokers join, flap and fail to connect in virtual time. Checks where their clients are sent.
module Tansu.PropertyTests.Simulation.Elasticity

open System
open System.Threading.Tasks
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.GroupRequests
open Tansu.PropertyTests.Simulation.FollowingProducer
open Tansu.PropertyTests.Simulation.ScriptedFleet

let private java = "apache-kafka-java 4.4.0"

let private leadersAt (fleet: Fleet) (number: int) =
    task {
        let! metadata = metadataAt (fleet.Connect number) 9
        return leadersIn metadata
    }

let private started (fleet: Fleet) (software: string) (isIdempotent: bool) =
    task {
        let producer = Producer(fleet, software, isIdempotent)
        do! producer.Start()
        do! producer.RunFor 7
        return producer
    }

let private producerFollows (software: string) (isIdempotent: bool) (moves: bool, hasErrors: bool) (fleet: Fleet) =
    task {
        let! producer = started fleet software isIdempotent
        Expect.equal producer.Errors 0 "errors before the change"
        List.iter fleet.Start [ 3; 4 ]
        do! producer.RunFor 4
        Expect.equal (Set producer.Leaders) (Set [ 1; 2 ]) "before the brokers have settled"
        do! producer.RunFor 12
        Expect.equal (Set producer.Leaders) (Set [ 1 .. (if moves then 4 else 2) ]) "afterwards"
        Expect.equal (producer.Errors > 0) hasErrors "errors"
    }

/// Connects to the leader of a partition that will move, and lets two brokers join and settle.
let private afterGrowth (fleet: Fleet) (software: string) (version: string) =
    task {
        let! before = leadersAt fleet 1
        List.iter fleet.Start [ 3; 4 ]
        do! fleet.Sleep 2000
        let! after = leadersAt fleet 1
        let moved = partitions |> List.find (fun one -> before[one] <> after[one])
        let client = fleet.Connect before[moved]
        do! introduce software version client
        let fetch = Requests.fetch false TimeSpan.Zero 1000 "t" moved 0L
        do! expect ErrorCode.None (client.Send<_, FetchResponse>(timeout, 12, fetch))
        do! fleet.Sleep 6000
        return client, moved, fetch
    }

/// A consumer still asks for a partition that a deleted topic of the same name had.
let private vanishedPartition (fleet: Fleet) =
    task {
        let client = fleet.Connect 1
        do! introduce "librdkafka" "2.0.2" client

        for _ in 1..40 do
            let fetch = Requests.fetch false TimeSpan.Zero 1000 "t" 7 0L
            do! expect ErrorCode.UnknownTopicOrPartition (client.Send<_, FetchResponse>(timeout, 11, fetch))
            do! fleet.Sleep 500
    }

let private consumerFollows (software: string) (errors: int) (fleet: Fleet) =
    task {
        let! client, _, fetch = afterGrowth fleet software "4.4.0"
        let mutable rejected = 0

        for _ in 1..120 do
            let! response = client.Send<_, FetchResponse>(timeout, 12, fetch)

            rejected <-
                rejected
                + (if Clients.Errors.firstIn response = ErrorCode.None then
                       0
                   else
                       1)

            do! fleet.Sleep 500

        Expect.equal rejected errors "a consumer that stays gets an error in each round"
    }

/// Returns whether a long poll and the fetch after it have records, when one arrives during the poll.
let private pollAt (fleet: Fleet) (version: int) (broker: int) (partition: int) (offset: int64) =
    task {
        let! metadata = metadataAt (fleet.Connect 1) 12

        let fetch =
            Requests.fetch false (TimeSpan.FromSeconds 5.0) 1000 "t" partition offset

        fetch.Topics[0].TopicId <- metadata.Topics[0].TopicId
        let client = fleet.Connect broker
        let poll = client.Send<_, FetchResponse>(timeout, version, fetch)
        do! fleet.Sleep 200
        do! expect ErrorCode.None ((fleet.Connect broker).Send<_, ProduceResponse>(timeout, 7, batchOf -1L partition 0))
        let! polled = poll
        let! next = client.Send<_, FetchResponse>(timeout, version, fetch)
        Expect.equal (Clients.Errors.firstIn polled) ErrorCode.None "the poll's error"

        return [
            for one in [ polled; next ] -> one.Responses[0].Partitions[0].Records.Length > 0
        ]
    }

let private formerLeaderIsEmpty (fleet: Fleet) =
    task {
        let! before = leadersAt fleet 1
        List.iter fleet.Start [ 3; 4 ]
        do! fleet.Sleep 2000
        let! after = leadersAt fleet 1
        let moved = partitions |> List.find (fun one -> before[one] <> after[one])
        let! early = pollAt fleet 17 before[moved] moved 0L
        Expect.equal early [ false; true ] "before the leaders have settled"
        let kept = partitions |> List.find (fun one -> before[one] = after[one])
        let! unmoved = pollAt fleet 17 before[kept] kept 0L
        Expect.equal unmoved [ true; true ] "a partition that has not moved"
        do! fleet.Sleep 6000
        let! late = pollAt fleet 17 before[moved] moved 1L
        Expect.equal late [ false; true ] "after they have settled"
        let! ofOthers = pollAt fleet 12 before[moved] moved 2L
        Expect.equal ofOthers [ true; true ] "another client"
        let! atLeader = pollAt fleet 17 after[moved] moved 3L
        Expect.equal atLeader [ true; true ] "at the new leader"
    }

let private firstPollIsServed (fleet: Fleet) =
    task {
        let! leaders = leadersAt fleet 1
        let! served = pollAt fleet 17 leaders[0] 0 0L
        Expect.equal served [ true; true ] "the first poll that waits"
    }

let private orderIsKept (fleet: Fleet) =
    task {
        let! client, moved, _ = afterGrowth fleet "apache-kafka-java" "4.4.0"
        let! producerId = newProducerId client

        let send (error: ErrorCode) (number: int) =
            expect error (client.Send<_, ProduceResponse>(timeout, 7, batchOf producerId moved number))

        do! send ErrorCode.None 0
        do! Task.WhenAll [ for number in 1..3 -> send ErrorCode.NotLeaderOrFollower number ]
        do! Task.WhenAll [ for number in 1..4 -> send ErrorCode.None number ]
    }

let private withoutAcks (fleet: Fleet) =
    task {
        let! client, moved, fetch = afterGrowth fleet "librdkafka" "2.16.0"
        let request = batchOf -1L moved 0
        request.Acks <- 0s
        client.Send<_, ProduceResponse>(timeout, 7, request) |> ignore
        do! fleet.Sleep 1000
        Expect.isFalse client.IsClosed "the connection stays open"
        let! fetched = (fleet.Connect 1).Send<_, FetchResponse>(timeout, 12, fetch)
        Expect.equal fetched.Responses[0].Partitions[0].HighWatermark 1L "stored records"
    }

let private stubbornProducer (fleet: Fleet) =
    task {
        let! producer = started fleet java true
        producer.IsStubborn <- true
        List.iter fleet.Start [ 3; 4 ]
        do! producer.RunFor 40
        let errors = producer.Errors
        Expect.isLessThanOrEqual errors (4 * partitions.Length) "one error per partition and round"
        do! producer.RunFor 30
        Expect.equal producer.Errors errors "the rounds have ended"
    }

let private flappingBroker (fleet: Fleet) =
    task {
        let! producer = started fleet java true
        let followed = ResizeArray<bool>()

        for _ in 1..5 do
            fleet.Start 3
            do! producer.RunFor 12
            followed.Add(List.contains 3 producer.Leaders)
            do! Task.WhenAll(fleet.Stop(3, 9000), producer.RunFor 8)

        Expect.equal (List.ofSeq followed) [ true; false; false; false; false ] "only the first start moves clients"
    }

let private unconnectedBroker (fleet: Fleet) =
    task {
        fleet.Isolate 3
        fleet.Start 3

        for _ in 1..60 do
            let! leaders = leadersAt fleet 1
            Expect.equal (List.sort leaders) [ 1; 1; 2; 2 ] "the connected brokers share the partitions"
            do! fleet.Sleep 1000

        let clients = [ for number in 1..3 -> fleet.Connect number ]

        for number in 1..40 do
            for client in clients do
                do! expect ErrorCode.None (client.Send<_, ProduceResponse>(timeout, 9, batchOf -1L 0 number))

            do! fleet.Sleep 200

        let! views = Task.WhenAll [ for number in 1..3 -> leadersAt fleet number ]
        Expect.equal (views |> Seq.concat |> Set |> Set.count) 1 "one leader ends the competition for the log"
    }

/// The connection between brokers 1 and 2 loses large messages.
let private wrongMtu (fleet: Fleet) =
    task {
        let produce (number: int) (bytes: int) =
            task {
                let builder, begun = Records.RecordBatchBuilder(), fleet.Now
                builder.Append(1L <<< 40, Nullable(), ReadOnlyMemory(Array.zeroCreate<byte> bytes), ReadOnlySpan.Empty)
                let request = Requests.produce null timeout "t" 0 (builder.Build())
                let! _ = (fleet.Connect number).Send<_, ProduceResponse>(timeout, 9, request)
                let took = fleet.Now - begun
                do! fleet.Sleep 5000
                return took
            }

        let expectPeers (count: int) (situation: string) =
            Expect.allEqual [ for number in 1..2 -> fleet.Engine(number).Peers.Linked.Count ] count situation

        let atOtherThanWriter (bytes: int) =
            produce (if (Seq.item 1 (fleet.Engine 1).Logs).IsWriter then 2 else 1) bytes

        fleet.LimitMessages 1400
        let! _ = produce 1 10
        fleet.Start 2
        do! fleet.Sleep 5000
        let! _ = produce 2 10
        expectPeers 1 "peers with small records"

        for _ in 1..2 do
            do! fleet.Sleep 60_000
            let! _ = atOtherThanWriter 5000
            expectPeers 1 "peers after a rare large record"

        // Brokers that dial at once have two connections, and each fails by itself.
        for _ in 1..4 do
            do! atOtherThanWriter 5000 :> Task

        for _ in 1..20 do
            let! took = atOtherThanWriter 5000
            Expect.isLessThan took.TotalSeconds 1.0 "seconds for a large record"
            expectPeers 0 "peers with frequent large records"

        fleet.LimitMessages Int32.MaxValue
        do! fleet.Sleep 20_000
        expectPeers 1 "peers after the repair"
    }

let private newBrokerSpreads (fleet: Fleet) =
    task {
        fleet.Start 3
        let! leaders = leadersAt fleet 3
        Expect.equal (Set leaders) (Set [ 1; 2; 3 ]) "its first response"
    }

let private groupsAreSpread (fleet: Fleet) =
    task {
        let clients = [| for number in 1..4 -> fleet.Connect number |]
        let groups = [ for number in 1..200 -> $"g{number}" ]

        for keyType in [ 0y; 1y ] do
            let request =
                FindCoordinatorRequest(KeyType = keyType, CoordinatorKeys = Array.ofList groups)

            let! found =
                Task.WhenAll [
                    for one in clients -> one.Send<_, FindCoordinatorResponse>(timeout, 4, request)
                ]

            let views = [
                for one in found -> [ for coordinator in one.Coordinators -> coordinator.NodeId ]
            ]

            Expect.allEqual views views.Head "the brokers agree"
            let counts = views.Head |> List.countBy id |> List.map snd
            Expect.isTrue (counts.Length = 4 && List.max counts <= 75) $"keys per broker: {counts}"

        for index, group in List.indexed groups[..7] do
            do! expect ErrorCode.None (clients[index % 4].Send(timeout, 8, commitRequest group "t" [ 0, 0L ]))

        let! listed =
            Task.WhenAll [
                for one in clients -> one.Send<_, ListGroupsResponse>(timeout, 4, ListGroupsRequest())
            ]

        Expect.equal
            (listed |> Seq.collect _.Groups |> Seq.map _.GroupId |> Seq.sort |> List.ofSeq)
            groups[..7]
            "listed"
    }

let private oneLeaderForKafkaJs (fleet: Fleet) =
    task {
        let chosen = ResizeArray<int>()

        for machine in 1..20 do
            let connect = fleet.NewMachine $"node-{machine}"
            let! views = Task.WhenAll [ for number in 1..3 -> metadataAt (connect number) 6 ]
            chosen.Add(views |> Seq.collect leadersIn |> Seq.distinct |> Seq.exactlyOne)

            let! found =
                (connect 2).Send<_, FindCoordinatorResponse>(timeout, 2, FindCoordinatorRequest(Key = "g"))

            Expect.equal found.NodeId (Seq.last chosen) "the leader is also the coordinator"

        Expect.equal (Set chosen) (Set [ 1; 2; 3 ]) "machines use different brokers"
        let kafkaGo = fleet.Connect 1
        do! expect ErrorCode.None (kafkaGo.Send<_, ApiVersionsResponse>(timeout, 0, ApiVersionsRequest()))
        let! metadata = metadataAt kafkaGo 6
        Expect.equal (Set(leadersIn metadata)) (Set [ 1; 2; 3 ]) "another client with the same version of Metadata"
    }

let private kafkaJsLearnsOfDeparture (fleet: Fleet) =
    task {
        let producer, other = fleet.Connect 1, fleet.Connect 1
        let send = batchOf -1L 0 0
        send.TransactionalId <- "x"

        let expectAll (error: ErrorCode) =
            Task.WhenAll [
                expect error (producer.Send<_, ProduceResponse>(timeout, 7, send))
                expect ErrorCode.None (other.Send<_, ProduceResponse>(timeout, 8, send))
            ]

        do! expectAll ErrorCode.None
        do! fleet.Stop(3, 1000)
        do! fleet.Sleep 500
        do! expectAll ErrorCode.NotLeaderOrFollower
        do! expectAll ErrorCode.None
    }

/// Brokers join, restart and stay unconnected at random. The log must have exactly the acknowledged records.
let private randomChanges (fleet: Fleet) =
    task {
        let! producers =
            Task.WhenAll [
                for name in [ java; "kgo 1.21.0"; "librdkafka 2.16.0" ] -> started fleet name true
            ]

        let running = Collections.Generic.HashSet<int>()
        fleet.Isolate 6

        for _ in 1..12 do
            let number = fleet.Random.Next(3, 7)
            let seconds = fleet.Random.Next(2, 20)

            let producing =
                Task.WhenAll [ for producer in producers -> producer.RunFor seconds ]

            if running.Add number then
                fleet.Start number
            else
                running.Remove number |> ignore
                do! fleet.Stop(number, 9600)

            do! producing
            Expect.all producers (fun one -> not (List.contains 6 one.Leaders)) "the unconnected broker has no clients"

        do! Task.WhenAll [ for producer in producers -> producer.RunFor 2 ]

        for partition in partitions do
            let request = Requests.listOffsets false "t" partition -1L
            let! ends = (fleet.Connect 1).Send<_, ListOffsetsResponse>(timeout, 6, request)
            let acknowledged = producers |> Array.sumBy (fun one -> int64 one.Stored[partition])
            Expect.equal ends.Topics[0].Partitions[0].Offset acknowledged "stored records"
    }

/// Twenty consumers reconnect to the brokers in turn, as through a load balancer.
let private connectionsAreBalanced (software: string) (moves: bool) (fleet: Fleet) =
    task {
        let brokerOf = Array.create 20 1
        let clients = Array.zeroCreate<WireClient> 20
        let fetch = Requests.fetch false TimeSpan.Zero 1000 "t" 0 0L
        let mutable opened = 0

        for second in 1..35 do
            if second = 5 then
                List.iter fleet.Start [ 2; 3; 4 ]

            for index in 0..19 do
                if second = 1 || clients[index].IsClosed then
                    opened <- opened + 1
                    brokerOf[index] <- if second = 1 then 1 else 1 + opened % 4
                    clients[index] <- fleet.Connect brokerOf[index]
                    do! introduce software "4.4.0" clients[index]

            let fetches = [
                for client in clients -> client.Send<_, FetchResponse>(timeout, 12, fetch) :> Task
            ]

            do! Task.WhenAny(Task.WhenAll fetches) :> Task
            do! fleet.Sleep 1000

        let busiest = brokerOf |> Array.countBy id |> Array.map snd |> Array.max
        Expect.isTrue (if moves then busiest <= 6 else busiest = 20) $"one broker has {busiest} connections"
        Expect.isLessThanOrEqual opened 40 "no connection is closed twice"
    }

let private scenarios: (string * (int -> Fleet) * (Fleet -> Task<unit>)) list =
    let connected count seed = Fleet(count, true, seed)
    let balanced seed = Fleet(1, true, seed, isBalanced = true)

    [
        "Java's default producer moves", connected 2, producerFollows java true (true, true)
        "Java without idempotence stays", connected 2, producerFollows java false (false, false)
        "librdkafka moves without an error", connected 2, producerFollows "librdkafka 2.8.0" false (true, false)
        "an old librdkafka stays without idempotence",
        connected 2,
        producerFollows "librdkafka 2.0.2" false (false, false)
        "librdkafka with aliases moves", connected 2, producerFollows "librdkafka 2.16.0" true (true, true)
        "franz-go moves", connected 2, producerFollows "kgo 1.21.0" true (true, true)
        "other producers stay", connected 2, producerFollows "sarama 1.45.0" true (false, false)
        "Java's consumer moves", connected 2, consumerFollows "apache-kafka-java" 4
        "other consumers stay", connected 2, consumerFollows "sarama" 0
        "a partition past the topic's count is unknown", connected 2, vanishedPartition
        "a long poll at a former leader is empty", connected 2, formerLeaderIsEmpty
        "a lone broker serves the first long poll", connected 1, firstPollIsServed
        "a steady cluster serves the first long poll", connected 2, firstPollIsServed
        "a first batch stays, and later ones keep their order", connected 2, orderIsKept
        "records with acks=0 are stored", connected 2, withoutAcks
        "a producer that does not move is served", connected 2, stubbornProducer
        "a flapping broker does not keep clients moving", connected 2, flappingBroker
        "an unconnected broker gets no clients", connected 2, unconnectedBroker
        "a wrong MTU closes a connection only if it keeps failing", connected 1, wrongMtu
        "a new broker names all leaders at once", connected 2, newBrokerSpreads
        "groups are spread, and listed once", connected 4, groupsAreSpread
        "KafkaJS gets one leader", connected 3, oneLeaderForKafkaJs
        "KafkaJS learns that another broker has left", connected 3, kafkaJsLearnsOfDeparture
        "random changes lose no record", connected 2, randomChanges
        "connections follow added brokers", balanced, connectionsAreBalanced "apache-kafka-java" true
        "other clients keep their connections", balanced, connectionsAreBalanced "sarama" false
    ]

/// A run takes over its process, so the test starts this command. Its arguments are seeds.
let command = "elasticity"

let check (seeds: string list) =
    let failures = [
        for seed in seeds do
            for name, fleet, scenario in scenarios do
                for violation in (fleet (int seed)).Run scenario do
                    $"{name} (seed {seed}): {violation}"
    ]

    failures |> List.iter Console.Out.WriteLine
    min 1 failures.Length

let tests =
    testList "simulation" [
        testCase "clients follow the brokers that join, and avoid those that flap or cannot connect" (fun () ->
            Machine.expectSuccess [ "dotnet"; Machine.runner; command; "1" ] |> ignore)
    ]
