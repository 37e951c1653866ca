/// Network faults that send no reset, on hosts in network namespaces. Each story runs in a process of its own.
module Tansu.PropertyTests.EndToEnd.SilentFaults

open System
open System.Threading.Tasks
open Confluent.Kafka
open Confluent.Kafka.Admin
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.FleetNetwork
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.EndToEnd.Resolver
open Tansu.PropertyTests.Waiting

let private partitions = [ 0..5 ]
let private seconds (count: int) = TimeSpan.FromSeconds(float count)

/// Brokers store a batch of this size themselves, instead of sending it to the writer.
let private uploadedBytes = 300_000

/// Brokers send a batch of this size to the writer, in several packets.
let private forwardedBytes = 5000

/// Matches the large packets from an address, as nftables writes it.
let private largeFrom (address: string) =
    $"ip saddr {address} meta length gt 1400"

/// A fleet with a topic and its producer.
type private Scene(fleet: Fleet, resolver: Resolver) =
    let admin = Clients.adminOf fleet.Bootstrap

    do admin.CreateTopicsAsync([ TopicSpecification(Name = "t", NumPartitions = partitions.Length) ]).Wait()

    let producer =
        Clients.producer (Clients.configure (ProducerConfig(EnableIdempotence = true)) fleet.Bootstrap)

    member _.Fleet = fleet
    member _.Resolver = resolver

    member _.Unhealthy =
        fleet.Members |> List.filter (fun one -> one.Metric "tansu_unwell" = 1.0)

    member _.AnyButWriter =
        fleet.Members
        |> List.find (fun one -> one.Metric "tansu_log_writer{log=\"shard-0\"" = 0.0)

    /// Sends a record to each partition.
    member _.Produce(bytes: int) =
        Task.WhenAll [
            for number in partitions ->
                let record = Message<byte[], byte[]>(Value = Array.zeroCreate bytes)
                producer.ProduceAsync(TopicPartition("t", Partition number), record)
        ]

    member this.ExpectStored(bytes: int, limit: TimeSpan) =
        Expect.isTrue (this.Produce(bytes).Wait limit) $"records are stored within {limit}"

    /// Waits until all brokers are connected and healthy, and lead partitions.
    member this.UntilSettled() =
        let count = fleet.Members.Length

        until "the fleet has settled" (fun () ->
            let topic =
                Clients.untilAnswered (fun () -> admin.GetMetadata("t", patience).Topics[0])

            fleet.Members
            |> List.forall (fun one -> one.Metric "tansu_link_peers" = float (count - 1))
            && this.Unhealthy.IsEmpty
            && (set [ for one in topic.Partitions -> one.Leader ]).Count = count)

    interface IDisposable with
        member _.Dispose() =
            producer.Dispose()
            admin.Dispose()

let private expectHandover (struck: Member) (scene: Scene) =
    Expect.equal scene.Unhealthy [ struck ] "unhealthy brokers"
    Expect.stringContains struck.Broker.Log "large transfers with the store are failing" "the cause"
    scene.Fleet.Repair()
    scene.UntilSettled()

let private lostUploads (scene: Scene) =
    let struck = scene.AnyButWriter
    scene.Fleet.Drop(largeFrom struck.Address + $" ip daddr {storeAddress}")
    scene.ExpectStored(uploadedBytes, seconds 45)
    expectHandover struck scene

let private lostDownloads (scene: Scene) =
    scene.ExpectStored(uploadedBytes, patience)

    // The restart empties the broker's cache.
    let struck = scene.AnyButWriter
    struck.Broker.Kill()
    struck.Restart()
    scene.UntilSettled()
    struck.Drop(largeFrom storeAddress)

    let reading =
        Task.WhenAll [
            for number in partitions -> Clients.onOwnThread (fun () -> Clients.readAll scene.Fleet.Bootstrap "t" number)
        ]

    Expect.isTrue (reading.Wait(seconds 45)) "the records are read"
    expectHandover struck scene

let private lostByAll (scene: Scene) =
    scene.Fleet.Drop $"ip daddr {storeAddress} meta length gt 1400"
    let producing = scene.Produce uploadedBytes

    for _ in 1..25 do
        Expect.isFalse (producing.Wait(seconds 1)) "the fault stops the uploads"
        Expect.isEmpty scene.Unhealthy "unhealthy brokers"

let private lostBetweenBrokers (scene: Scene) =
    let one, other = scene.Fleet.Members[0], scene.Fleet.Members[1]
    one.Drop(largeFrom other.Address)
    other.Drop(largeFrom one.Address)

    until "the log names the cause" (fun () ->
        scene.ExpectStored(forwardedBytes, seconds 30)
        scene.Fleet.Log.Contains "large packets are lost")

    // From now on, one broker receives the other's whole greeting.
    one.Repair()

    for _ in 1..20 do
        Expect.equal (one.Metric "tansu_link_peers", other.Metric "tansu_link_peers") (0.0, 0.0) "connections"
        scene.ExpectStored(forwardedBytes, seconds 30)
        Threading.Thread.Sleep 500

    scene.Fleet.Repair()
    scene.UntilSettled()

let private silentResolver (scene: Scene) =
    scene.Resolver.Address <- None
    scene.Fleet.ForgetStoreConnections()
    scene.ExpectStored(1, seconds 30)

let private failoverByDns (scene: Scene) =
    scene.Fleet.Drop $"ip daddr {storeAddress}"
    scene.Resolver.Address <- Some secondStoreAddress
    scene.ExpectStored(1, seconds 15)

let private stories = [
    "a broker whose large packets to S3 are lost hands over its producers", 3, Bucket, lostUploads
    "a broker whose large packets from PostgreSQL are lost hands over its consumers", 3, Database, lostDownloads
    "no broker is unhealthy if the large packets of all are lost", 3, Bucket, lostByAll
    "a connection between brokers that loses large packets stays closed, and is logged", 2, Bucket, lostBetweenBrokers
    "a broker reconnects to S3 while the resolver is silent", 1, Bucket, silentResolver
    "a broker follows PostgreSQL to a new address when the old one falls silent", 1, Database, failoverByDns
]

/// Command that runs a story in its namespaces, with the story's index as its argument.
let run (arguments: string list) =
    let _, count, store, story = stories[int arguments.Head]
    prepareNetwork ()
    use resolver = new Resolver()
    use fleet = new Fleet(count, store, "store.test")

    try
        use scene = new Scene(fleet, resolver)
        scene.UntilSettled()
        scene.ExpectStored(1, patience)
        story scene
        0
    with error ->
        Console.Out.WriteLine $"{error}\nthe brokers said:\n{fleet.Log}"
        1

let tests =
    testList "silent network faults" [
        for index, (name, _, store, _) in List.indexed stories do
            testCaseTask name (fun () ->
                Machine.need "nftables"

                if store = Database then
                    Machine.need "postgres"

                // PostgreSQL needs a second user, which a user namespace would lack.
                runIsolated [] [ "silent-fault"; string index ])
    ]
