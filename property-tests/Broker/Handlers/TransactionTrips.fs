/// Number of round trips to the store that a transaction over three shards takes, at three brokers that lead one
/// shard each. In virtual time nothing else takes any.
module Tansu.PropertyTests.Handlers.TransactionTrips

open System
open System.Threading.Tasks
open Expecto
open Tansu.Codec
open Tansu.Domain
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Handlers.GroupRig
open Tansu.PropertyTests.Handlers.TransactionRig

let private shards = 3
let private trip = TimeSpan.FromMilliseconds 100.0

/// Starts three brokers that know each other, and creates a topic with a partition in each shard. Returns the brokers
/// by the shard that they lead.
let private gather (rig: Rig) =
    task {
        let nodes = ResizeArray<Node>()

        for index in 0 .. shards - 1 do
            let! node = rig.Start(port = 9092 + index, shards = shards)
            nodes.Add node

        let! _ = nodes[0].Do(fun desk -> desk.Create("out", shards, []))
        do! rig.Sleep(TimeSpan.FromMinutes 3.0)

        for node in nodes do
            let! _ = node.Do(fun desk -> desk.Broker.Topics.CatchUpCatalogAsync())
            ()

        return [|
            for shard in 0 .. shards - 1 ->
                let port = nodes[0].Desk.Broker.Cluster.Nodes.HousekeeperOf(shard).Port
                nodes[port - 9092]
        |]
    }

let private partitionIn (node: Node) shard =
    let broker = node.Desk.Broker
    let topic = broker.Topics.Find "out"

    Seq.find (fun partition -> broker.Cluster.ShardOf(topic, partition).Index = shard) (seq { 0 .. shards - 1 })

/// Runs a transaction that writes to all shards at their leaders, and commits it.
let private transact (leaders: Node[]) (client: Transactor) (number: int) =
    task {
        let coordinator = leaders[Placement.shardOfKey shards client.TransactionalId]

        if not client.IsV2 then
            let! added =
                coordinator.Do(fun desk -> client.AddPartitions(desk, "out", [ 0 .. shards - 1 ]))

            Expect.allEqual added ErrorCode.None "added"

        let sending = [|
            for shard in 0 .. shards - 1 ->
                leaders[shard]
                    .Do(fun desk -> client.Send(desk, "out", [ partitionIn leaders[shard] shard, $"{number}" ]))
        |]

        for sent in sending do
            let! answers = sent

            Expect.allEqual
                [ for answer in answers -> answer.ErrorCode ]
                ErrorCode.None
                $"transaction {number} is taken at once"

        do! coordinator.Do(fun desk -> client.End(desk, true))
    }

/// Transactions in a run. With only ten of them, the median differed by a quarter from one order of events to the next.
[<Literal>]
let private Transactions = 30

/// Runs transactions one right after another. Returns the round trips that each took.
let private measure (rig: Rig) isV2 isBusy =
    task {
        let! leaders = gather rig
        let client = Transactor("mover", isV2)
        do! leaders[0].Do client.Initialize

        for node in leaders do
            node.Far trip

        let mutable isOver = false

        /// Two connections for each shard produce all the time, so that an append is always under way.
        let writing = [|
            for shard in 0 .. shards - 1 do
                for _ in 1..2 do
                    leaders[shard]
                        .Do(fun desk ->
                            task {
                                while isBusy && not isOver do
                                    let! _ = desk.Produce("out", [ partitionIn leaders[shard] shard, batch 1 ])
                                    ()
                            })
        |]

        let trips = ResizeArray<float>()

        for number in 1..Transactions do
            let! took = rig.Timed(fun () -> transact leaders client number)
            trips.Add(Math.Round(took / trip, 1))

        isOver <- true

        for one in writing do
            do! one

        return List.ofSeq trips
    }

let private takes isV2 isBusy (most: float) (worst: float) name =
    ordersTest 3 name (fun rig ->
        task {
            let! trips = measure rig isV2 isBusy
            let told = String.Join(" ", trips)

            // Skip the first two, in which the brokers find out that others write as well.
            let steady = List.sort (List.skip 2 trips)
            Expect.isLessThanOrEqual (List.item (steady.Length / 2) steady) most $"half of {told}"
            Expect.isLessThanOrEqual (List.last steady) worst $"all of {told}"
        })

let tests =
    testList "a transaction over three shards" [
        takes false false 6.0 6.0 "takes six round trips"
        takes false true 20.0 40.0 "takes about fifteen while all brokers append all the time"
        takes true false 12.0 16.0 "takes about ten in transactions v2, which every broker adds to"
        takes true true 32.0 60.0 "takes about twenty in transactions v2 while all brokers append all the time"
    ]
