/// Brokers run at different distances from the store in virtual time. Checks that roles settle near it, and stay.
module Tansu.PropertyTests.Simulation.Regions

open System
open System.Threading.Tasks
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests
open Tansu.PropertyTests.Handlers.GroupRequests
open Tansu.PropertyTests.Simulation.FollowingProducer
open Tansu.PropertyTests.Simulation.ScriptedFleet

let private idsOf (fleet: Fleet) (numbers: int list) =
    List.sort [ for number in numbers -> fleet.Engine(number).Self.Id ]

let private writersAmong (fleet: Fleet) (numbers: int list) = [
    for log in 0..1 ->
        numbers
        |> List.filter (fun one -> (Seq.item log (fleet.Engine one).Logs).IsWriter)
]

/// Checks for half a minute that the `near` brokers have all roles and the shard, and that no log changes its writer.
let private expectStable (fleet: Fleet) (all: int list) (near: int list) =
    task {
        let writers = writersAmong fleet all
        Expect.exists writers[1] (fun one -> List.contains one near) $"a near writer among %A{writers}"

        for _ in 1..150 do
            Expect.equal (writersAmong fleet all) writers "the writers"

            for number in all do
                let engine = fleet.Engine number
                Expect.equal (List.ofArray engine.Nodes.Candidates) (idsOf fleet near) $"candidates at {number}"
                Expect.equal (List.ofArray engine.Nodes.NearMaintainers) (idsOf fleet near) $"owners at {number}"
                Expect.equal engine.Peers.IsDistant (not (List.contains number near)) $"distance of {number}"

            do! fleet.Sleep 200
    }

let private produceAt (fleet: Fleet) (number: int) =
    expect ErrorCode.None ((fleet.Connect number).Send<_, ProduceResponse>(timeout, 7, batchOf -1L 0 0))

/// Gives a near broker a client that stays connected, and then checks as `expectStable` does.
let private expectSettled (fleet: Fleet) (all: int list) (near: int list) =
    task {
        for _ in 1..3 do
            do! produceAt fleet near.Head

        do! fleet.Sleep 1000
        do! expectStable fleet all near
    }

/// Places broker 1, which is running, 150 ms from the store. Brokers 2 and 3 join beside it, and 4 at 80 ms.
let private addBrokers (fleet: Fleet) =
    fleet.Place(1, 150)
    fleet.Place(4, 80)
    List.iter fleet.Start [ 2; 3; 4 ]

let private joined (fleet: Fleet) =
    task {
        addBrokers fleet
        do! produceAt fleet 1
        do! fleet.Sleep 20_000
    }

let private afterEachEvent (fleet: Fleet) =
    task {
        let producer = Producer(fleet, "apache-kafka-java 4.4.0", true)
        do! producer.Start()

        let settle () =
            task {
                do! producer.RunFor 20
                Expect.equal (Set producer.Leaders) (Set [ 2; 3 ]) "the producer's leaders"
                do! Task.WhenAll(producer.RunFor 30, expectStable fleet [ 1..4 ] [ 2; 3 ])
            }

        addBrokers fleet
        do! settle ()

        for number in [ 2; 3 ] do
            do! fleet.Stop(number, 9600)

        do! producer.RunFor 3
        List.iter fleet.Start [ 2; 3 ]
        do! settle ()

        for number in [ 2; 3 ] do
            fleet.CutOff(number, TimeSpan.FromSeconds 4.0)

        do! (fleet.Connect 4).Send<_, OffsetCommitResponse>(timeout, 8, commitRequest "g" "t" [ 0, 0L ]) :> Task
        do! fleet.Sleep 2000
        do! settle ()

        for partition in partitions do
            let request = Requests.listOffsets false "t" partition -1L
            let! ends = (fleet.Connect 1).Send<_, ListOffsetsResponse>(timeout, 6, request)
            Expect.equal ends.Topics[0].Partitions[0].Offset (int64 producer.Stored[partition]) "stored records"
    }

let private withoutClients (fleet: Fleet) =
    task {
        do! joined fleet
        // The first four repeated probes follow the verdict within 15 s.
        do! fleet.Sleep 5000
        let probes = fleet.CountWrites "blobs/links/"
        Expect.equal (writersAmong fleet [ 1..4 ]).[1] [ 1 ] "the shard's writer while no near broker has clients"
        do! expectSettled fleet [ 1..4 ] [ 2; 3 ]
        Expect.isLessThanOrEqual probes.Value 2 "probes of two idle distant brokers, whose pauses double"
        let inZone = fleet.Engine(2).Nodes.InZone "80-ms"
        Expect.equal (List.ofArray inZone.Candidates) (idsOf fleet [ 4 ]) "a distant zone keeps its clients"
    }

let private busyDistantWriter (fleet: Fleet) =
    task {
        let until = fleet.Now + TimeSpan.FromSeconds 50.0

        let flood (client: WireClient) : Task =
            task {
                while fleet.Now < until do
                    do! expect ErrorCode.None (client.Send<_, ProduceResponse>(timeout, 7, batchOf -1L 0 0))
            }

        let floods = Task.WhenAll [ for _ in 1..3 -> flood (fleet.Connect 1) ]
        do! joined fleet
        do! expectSettled fleet [ 1..4 ] [ 2; 3 ]
        do! floods
    }

/// Counts the NOT_COORDINATOR errors of a client that repeats a request for 40 s, and never moves.
let private rejections (fleet: Fleet) (number: int) (software: string) (send: WireClient -> Task<'Response>) =
    task {
        let client, errors = fleet.Connect number, ResizeArray()
        do! introduce software "4.4.0" client

        for _ in 1..40 do
            let! response = send client
            errors.Add(Clients.Errors.firstIn response)
            do! fleet.Sleep 1000

        return errors |> Seq.filter ((=) ErrorCode.NotCoordinator) |> Seq.length
    }

let private coordinatorsMove (fleet: Fleet) =
    task {
        let heartbeat (client: WireClient) =
            client.Send<_, HeartbeatResponse>(timeout, 4, HeartbeatRequest(GroupId = "g", MemberId = "m"))

        let commit (client: WireClient) =
            client.Send<_, OffsetCommitResponse>(timeout, 8, commitRequest "g" "t" [ 0, 0L ])

        let init (client: WireClient) =
            client.Send<_, InitProducerIdResponse>(timeout, 4, Requests.initProducerId "x" timeout (-1L, -1s))

        let java = "apache-kafka-java"
        do! joined fleet

        let! moved =
            Task.WhenAll [ rejections fleet 1 java heartbeat; rejections fleet 1 java init ]

        Expect.allEqual moved 4 "a client that stays gets an error in each round"

        let! kept =
            Task.WhenAll [
                rejections fleet 2 java heartbeat
                rejections fleet 1 java commit
                rejections fleet 1 "librdkafka" commit
                rejections fleet 1 "sarama" heartbeat
            ]

        Expect.allEqual kept 0 "errors at a near broker, or that could reach an application"
    }

let private nearBrokersFail (fleet: Fleet) =
    task {
        do! joined fleet

        for number in [ 2; 3 ] do
            fleet.CutOff(number, TimeSpan.FromHours 1.0)

        let begun = fleet.Now
        do! (fleet.Connect 4).Send<_, OffsetCommitResponse>(timeout, 8, commitRequest "g" "t" [ 0, 0L ]) :> Task
        do! produceAt fleet 4
        Expect.isLessThan (fleet.Now - begun).TotalSeconds 3.5 "seconds until a distant broker writes"
        do! fleet.Sleep 5000
        Expect.contains (fleet.Engine(4).Nodes.Candidates) (fleet.Engine(4).Self.Id) "a distant broker has roles"
    }

let private nearBrokersAreUnhealthy (fleet: Fleet) =
    task {
        fleet.Place(1, 150)
        fleet.Start 2
        do! produceAt fleet 1
        do! fleet.Sleep 20_000
        fleet.Slow(2, 2000)
        do! fleet.Sleep 40_000
        do! produceAt fleet 1
        Expect.equal (writersAmong fleet [ 1 ]) [ [ 1 ]; [ 1 ] ] "the writers"
        Expect.equal (List.ofArray (fleet.Engine(1).Nodes.Candidates)) (idsOf fleet [ 1 ]) "the candidates"
        fleet.Slow(2, 0)
        do! fleet.Sleep 30_000
        do! expectSettled fleet [ 1; 2 ] [ 2 ]
    }

/// A joining broker makes all others probe the store while the near ones are slower than the distant ones.
let private loadIsNoDistance (fleet: Fleet) =
    task {
        do! joined fleet

        for number in [ 2; 3 ] do
            fleet.Slow(number, 160)

        fleet.Place(5, 300)
        fleet.Start 5
        do! fleet.Sleep 20_000
        do! expectSettled fleet [ 1..5 ] [ 2; 3 ]
    }

let private storeMoves (fleet: Fleet) =
    task {
        do! joined fleet
        fleet.StorePlace <- 150
        fleet.Place(5, 300)
        fleet.Start 5
        do! fleet.Sleep 20_000
        do! expectSettled fleet [ 1..5 ] [ 1 ]
    }

let private storeMovesUnderLoad (fleet: Fleet) =
    task {
        do! joined fleet
        let producer = Producer(fleet, "apache-kafka-java 4.4.0", true)
        do! producer.Start()
        do! producer.RunFor 70
        fleet.StorePlace <- 150
        do! producer.RunFor 90
        do! expectSettled fleet [ 1..4 ] [ 1 ]
    }

let private equallyFar (fleet: Fleet) =
    task {
        fleet.StorePlace <- 50
        fleet.Place(2, 100)
        fleet.Start 2
        do! produceAt fleet 1
        do! fleet.Sleep 20_000
        do! expectSettled fleet [ 1; 2 ] [ 1; 2 ]
    }

let private oneRegion (fleet: Fleet) =
    task {
        let probes = fleet.CountWrites "blobs/links/"
        fleet.Slow(1, 120)
        fleet.Start 2
        do! produceAt fleet 1
        do! fleet.Sleep 20_000
        do! expectSettled fleet [ 1; 2 ] [ 1; 2 ]
        Expect.equal (probes.Value, writersAmong fleet [ 1; 2 ] |> List.last) (0, [ 1 ]) "probes, and the writer"
    }

/// Broker 2 cannot know that broker 1 is distant, so all must keep counting it as a maintenance owner.
let private missingConnection (fleet: Fleet) =
    task {
        do! joined fleet
        fleet.Disconnect(1, 2)
        do! fleet.Sleep 60_000

        for number in 1..4 do
            let owners = List.ofArray (fleet.Engine(number).Nodes.NearMaintainers)
            Expect.equal owners (idsOf fleet [ 1; 2; 3 ]) $"owners at {number}"
    }

let private idleNearBrokers (isShared: bool) (fleet: Fleet) =
    task {
        do! joined fleet

        let keepers =
            [ 1..4 ] |> List.filter (fun one -> fleet.Engine(one).KnownNodes.Keeps 0)

        Expect.all keepers (fun one -> one = 2 || one = 3) "near brokers run maintenance"
        Expect.hasLength keepers (if isShared then 2 else 1) "the brokers that run maintenance"

        // Near brokers run maintenance meanwhile, whose commands must not move the log.
        for _ in 1..40 do
            do! produceAt fleet 1
            do! fleet.Sleep 10_000

        Expect.equal (writersAmong fleet [ 1..4 ]).[1] [ 1 ] "the shard's writer while no near broker has clients"

        for _ in 1..3 do
            do! produceAt fleet 2

        Expect.isNonEmpty (writersAmong fleet [ 2; 3 ]).[1] "a near writer"
    }

/// Broker 1 is 150 ms from the store, and has a steady client. A client uses broker 2 and leaves.
let private nearClientLeaves (fleet: Fleet) =
    task {
        let shardWriters () = (writersAmong fleet [ 1; 2 ]).[1]

        let produce (client: WireClient) (count: int) =
            task {
                for _ in 1..count do
                    let begun = fleet.Now
                    do! expect ErrorCode.None (client.Send<_, ProduceResponse>(timeout, 7, batchOf -1L 0 0))
                    Expect.isLessThan (fleet.Now - begun).TotalSeconds 1.0 "seconds for a produce request"
                    do! fleet.Sleep 100
            }

        fleet.Place(1, 150)
        fleet.Start 2
        let distant = fleet.Connect 1
        do! produce distant 80

        for _ in 1..2 do
            let near = fleet.Connect 2
            do! produce near 3
            do! produce distant 200
            Expect.equal (shardWriters ()) [ 2 ] "the writer while the near client is connected"
            near.Close()
            do! produce distant 10
            Expect.equal (shardWriters ()) [ 1 ] "the writer after the near client has left"

        fleet.CutOff(2, TimeSpan.FromHours 1.0)
        do! produce distant 30
    }

let private nearWriterFromStart (fleet: Fleet) =
    task {
        let near = fleet.Connect 1
        do! expect ErrorCode.None (near.Send<_, ProduceResponse>(timeout, 7, batchOf -1L 0 0))
        near.Close()
        fleet.Place(2, 150)
        fleet.Start 2
        do! fleet.Sleep 20_000
        Expect.isTrue (fleet.Engine 2).Peers.AreNearIdle "the near broker is idle"
        do! produceAt fleet 2
        Expect.equal (writersAmong fleet [ 1; 2 ]).[1] [ 1 ] "the shard's writer"
    }

let private slowStart (fleet: Fleet) =
    task {
        fleet.Place(1, 80)
        fleet.Start 2
        do! produceAt fleet 1
        do! fleet.Sleep 20_000
        do! fleet.Stop(2, 9600)

        // The distant broker now knows its real round trip, and the near one probes a slow store.
        fleet.Disturb { Faults.none with Delay = TimeSpan.FromMilliseconds 80.0 }
        fleet.Start 2
        do! fleet.Sleep 12_000
        Expect.isTrue (fleet.Engine 2).Peers.IsDistant "the slow store has misled the near broker"
        fleet.Disturb Faults.none
        do! fleet.Sleep 30_000
        do! produceAt fleet 2
        do! expectSettled fleet [ 1; 2 ] [ 2 ]
    }

/// The near broker's first series meets a store whose latency varies by more than the distance.
let private jitteryStart (fleet: Fleet) =
    task {
        fleet.Place(1, 80)
        fleet.Start 2

        for step in 1..40 do
            fleet.Slow(2, 130 * (step % 2))
            do! fleet.Sleep 500

        Expect.isFalse (fleet.Engine 1).Peers.IsDistant "roles have moved in doubt"
        do! fleet.Sleep 40_000
        do! expectSettled fleet [ 1; 2 ] [ 2 ]
    }

let private scenarios: (string * bool * (Fleet -> Task<unit>)) list = [
    "roles return after a distant start, a restart and a lost line", false, afterEachEvent
    "roles move without clients", false, withoutClients
    "a busy distant writer loses its log", false, busyDistantWriter
    "coordinators move", false, coordinatorsMove
    "a distant broker replaces failed ones", false, nearBrokersFail
    "a distant broker replaces an unhealthy one", false, nearBrokersAreUnhealthy
    "load does not look like distance", false, loadIsNoDistance
    "a start beside a slow store does not stay distant", false, slowStart
    "roles move only when the difference exceeds the jitter", false, jitteryStart
    "roles follow a store that has moved", false, storeMoves
    "roles follow a moved store without a joining broker", false, storeMovesUnderLoad
    "equally distant brokers share the roles", false, equallyFar
    "nothing changes in one region", false, oneRegion
    "brokers agree on maintenance without a connection", false, missingConnection
    "near brokers do the work behind one address", true, idleNearBrokers true
    "idle near brokers take no log, even by their maintenance", false, idleNearBrokers false
    "a log returns when the near node's client has left", false, nearClientLeaves
    "a near machine without clients can be suspended", true, nearClientLeaves
    "an idle near broker keeps a log that was never abroad", true, nearWriterFromStart
]

/// A run takes over its process, so the test starts this command. Its arguments are seeds.
let command = "regions"

let check (seeds: string list) =
    let failures = [
        for seed in seeds do
            for name, isShared, scenario in scenarios do
                for violation in Fleet(1, true, int seed, isShared).Run scenario do
                    $"{name} (seed {seed}): {violation}"
    ]

    failures |> List.iter Console.Out.WriteLine
    min 1 failures.Length

let tests =
    testList "simulation" [
        testCase "in several regions, roles settle near the store and do not flap" (fun () ->
            Machine.expectSuccess [ "dotnet"; Machine.runner; command; "1" ] |> ignore)
    ]
