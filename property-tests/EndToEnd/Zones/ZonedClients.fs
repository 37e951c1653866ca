/// Real clients of linked brokers: they stay in their zones, and go on when a broker comes or goes.
module Tansu.PropertyTests.EndToEnd.ZonedClients

open System
open System.Text.Json.Nodes
open System.Threading.Tasks
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.LinkedBrokers
open Tansu.PropertyTests.EndToEnd.RealBroker

let private partitions = 12

let private start racks =
    new LinkedBrokers(racks, [ "--default-partitions"; string partitions ])

let private producerOf (broker: FlaggedBroker) clientId =
    let config = ProducerConfig(ClientId = clientId, EnableIdempotence = true)
    Clients.producer (Clients.configure config broker.Process.Bootstrap)

/// Writes a record of this size to each partition of the topic "t", and waits for the acknowledgements.
let private writeToAll (producer: IProducer<byte array, byte array>) (bytes: int) =
    let deliveries = [|
        for partition in 0 .. partitions - 1 ->
            let message = Message<byte array, byte array>(Value = Array.zeroCreate bytes)
            producer.ProduceAsync(TopicPartition("t", Partition partition), message)
    |]

    Task.WhenAll(deliveries).WaitAsync(patience).Wait()

let private leaders (caller: Caller) =
    set [
        for partition in caller.Metadata().Topics[0].Partitions -> partition.LeaderId
    ]

let private listed (caller: Caller) = [ for broker in caller.Metadata().Brokers -> broker.NodeId ]

let private staying =
    testCase "records go through the brokers of each client's zone, and a zone reads an object once" (fun () ->
        use brokers = start [ "a"; "b"; "b" ]

        let bytes (direction: string) = [
            for index in 0..2 do
                let history = JsonNode.Parse(snd (brokers[index].Page "/api/overview")).["history"]
                (Seq.last (history[direction].AsArray())).GetValue<float>()
        ]

        use producer = producerOf brokers[1] "app,ws_az=a"

        for _ in 1..3 do
            writeToAll producer 300_000

        Expect.equal (List.map sign (bytes "bytesIn")) [ 1; 0; 0 ] "produced"

        soon "the charts of another broker have these bytes" (fun () ->
            let overview = JsonNode.Parse(snd (brokers[2].Page "/api/overview"))
            let counts = overview.["clusterHistory"].["bytesIn"].AsArray()
            (Seq.last counts).GetValue<float>() = List.sum (bytes "bytesIn"))

        let config =
            ConsumerConfig(GroupId = "unused", EnableAutoCommit = false, ClientRack = "b")

        use consumer =
            ConsumerBuilder<byte array, byte array>(Clients.configure config brokers[0].Process.Bootstrap).Build()

        consumer.Assign [
            for partition in 0 .. partitions - 1 -> TopicPartitionOffset("t", Partition partition, Offset 0L)
        ]

        for _ in 1 .. 3 * partitions do
            Expect.isNotNull (consumer.Consume patience) "a record"

        let fetched = bytes "bytesOut"
        Expect.isTrue (fetched[1] > 0.0 && fetched[2] > 0.0) "both brokers of the zone serve"
        // The four partitions that the first broker leads would give it a third.
        Expect.isLessThan fetched[0] (List.sum fetched / 3.0) "fetched from the other zone"

        // The read of an entry's head begins at its first byte.
        let hasRecords (key: string) (range: string option) =
            key.Contains "data/"
            || (key.Contains "shard-0/entries/"
                && range |> Option.exists (_.StartsWith("bytes=0-") >> not))

        let gets =
            brokers.Mock.Requests
            |> List.filter (fun one -> one.method = "GET" && hasRecords one.key (one.headers.TryFind "range"))
            |> List.countBy _.key

        Expect.isNonEmpty gets "entries and data objects"
        Expect.allEqual (List.map snd gets) 1 "GETs of each")

let private changing =
    testCase "a producer goes on long before a lease ends when brokers are killed, join and stop" (fun () ->
        use brokers = start [ "a"; "a"; "a" ]
        let caller = brokers[0].Connect()
        use producer = producerOf brokers[0] "app"
        writeToAll producer 10

        brokers[2].Process.Kill()
        writeToAll producer 10
        Expect.equal (leaders caller) (set [ 1; 2 ]) "the leaders after the kill"
        soon "after the kill" (fun () -> listed caller = [ 1; 2 ])

        let joined = brokers.Add("a", []).Connect()

        for one in [ caller; brokers[1].Connect(); joined ] do
            soon "the same leaders after the join" (fun () -> leaders one = set [ 1; 2; 4 ])

        Expect.equal (listed joined) [ 1; 2; 4 ] "the new broker does not list the killed one"
        brokers[1].Process.Terminate() |> ignore
        writeToAll producer 10
        soon "after the stop" (fun () -> listed caller = [ 1; 4 ]))

let private rolling =
    testCase "a broker that starts after another has stopped is linked at once with an idle one" (fun () ->
        use brokers = start [ "a"; "b" ]

        // Each of the two may be the last writer of the catalog, which is the broker that a new one dials.
        for index, rack in [ 0, "a"; 1, "b" ] do
            brokers[index].Process.Terminate() |> ignore
            let caller = brokers.Add(rack, []).Connect()

            soon $"linked in {rack}" (fun () ->
                [ for broker in caller.Metadata().Brokers -> isNull broker.Rack ] = [ false; false ]))

let private siblings =
    testCase "a node stays until the last broker behind its address is gone" (fun () ->
        use brokers = start [ "a" ]
        let caller = brokers[0].Connect()
        let shared = [ "--advertised-listener-url"; "tcp://127.0.0.1:1" ]
        let racks () = [ for broker in caller.Metadata().Brokers -> broker.Rack ]
        let first = brokers.Add("b", shared)
        soon "linked" (fun () -> racks () = [ "a"; "b" ])
        let second = brokers.Add("c", shared)
        soon "a node in two zones has no rack" (fun () -> racks () = [ "a"; null ])
        first.Process.Kill()
        soon "the node has the rack of the broker that is left" (fun () -> racks () = [ "a"; "c" ])
        second.Process.Kill()
        soon "the node is gone" (fun () -> racks () = [ "a" ]))

let tests = testList "zones" [ staying; changing; rolling; siblings ]
