/// Counts the store requests in sequence for common client actions. In virtual time nothing else takes any time.
module Tansu.PropertyTests.Host.RoundTrips

open System
open System.Threading.Tasks
open Expecto
open Tansu.Broker.Network
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Log
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd
open Tansu.PropertyTests.Handlers.GroupRequests
open Tansu.PropertyTests.Handlers.GroupRig
open Tansu.PropertyTests.Stores

let private trip = TimeSpan.FromMilliseconds 100.0

let private tripsTest name (body: Rig -> Node -> Task<unit>) =
    ordersTest 5 name (fun rig ->
        task {
            let! node = rig.Start(delay = TimeSpan.FromMilliseconds 1.0)
            let! _ = create node "t" 1
            node.Far trip
            do! body rig node
        })

let private expectTrips (rig: Rig) (count: int) (action: unit -> Task<unit>) =
    task {
        let! took = rig.Timed action
        Expect.equal (Math.Round(took / trip, 1)) (float count) "round trips"
    }

/// Polls the shard as a waiting fetch does.
let private follow (node: Node) =
    node.Do(fun desk -> Task.FromResult(desk.Broker.Cluster.Shards[0].Replica.Follow()))

let private commitOffset node offset =
    commit node (commitRequest "g" "t" [ 0, offset ]) :> Task

let private offsetFetch group =
    let topic =
        OffsetFetchRequest.OffsetFetchRequestTopic(Name = "t", PartitionIndexes = [| 0 |])

    OffsetFetchRequest(GroupId = group, Topics = [| topic |])

/// Fetches the committed offset with the ticket that a connection gives to a read.
let private expectOffset (node: Node) (arrival: int64) (expected: int64) =
    node.Do(fun desk ->
        task {
            use disruptions = new Disruptions(node.Process.Time)
            let source = RequestSource(disruptions, Nullable(), (fun () -> false), ignore)
            use ticket = source.Admit(disruptions.NowMs()).Enter()
            ticket.ReadArrival <- arrival
            let! response = desk.Ask<_, OffsetFetchResponse>(offsetFetch "g", 5)
            Expect.equal response.Topics[0].Partitions[0].CommittedOffset expected "the committed offset"
        })

let private queuedOnOneConnection () =
    use scratch = new RealBroker.Scratch()
    use mock = new S3Mock.S3Mock(S3Mock.ordinary)
    let flags = [ "--listener-url"; "tcp://127.0.0.1:0"; "--storage-engine"; "s3://test/x" ]

    use broker =
        RealBroker.RealBroker.Start(scratch.Path, flags, Map.toList (S3Server.environment (mock.Endpoint 0)))

    use client = new RawClients.RawClient(broker.Bootstrap)
    mock.Forget()

    let frames = [
        for number in 1..200 do
            RawClients.frame (offsetFetch $"g{number}") 5
            RawClients.frame (DescribeGroupsRequest(Groups = [| $"g{number}" |])) 4
    ]

    client.Send(Array.concat frames).Wait()

    for _ in 1..200 do
        Expect.equal (client.Receive<OffsetFetchResponse> 5).Result.ErrorCode ErrorCode.None "fetched"
        client.Receive<DescribeGroupsResponse>(4).Wait()

    let reads = mock.Requests |> List.filter _.key.Contains("/shard-0/entries/")
    Expect.isNonEmpty reads "the log is read"
    Expect.isLessThanOrEqual reads.Length 5 "reads of the log"

let tests =
    testList "round trips" [
        tripsTest "ten offset commits beside a waiting consumer take ten" (fun rig node ->
            task {
                use! _following = follow node

                do!
                    expectTrips rig 10 (fun () ->
                        task {
                            for offset in 1L .. 10L do
                                do! commitOffset node offset
                        })
            })

        tripsTest "a write does not wait for a poll in flight" (fun rig node ->
            task {
                do! rig.Sleep(seconds 1.0)
                use! _following = follow node
                do! rig.Sleep(trip / 4.0)
                do! expectTrips rig 1 (fun () -> task { do! commitOffset node 1L })
            })

        tripsTest "a read does not wait for a write in flight" (fun rig node ->
            task {
                do! commitOffset node 1L
                node.Slow(trip * 5.0)
                let writing = commitOffset node 2L
                do! rig.Sleep trip
                do! expectTrips rig 1 (fun () -> expectOffset node ReadOrder.Now 1L)
                do! writing
            })

        tripsTest "200 reads that arrived together take one" (fun rig node ->
            task {
                let arrival = ReadOrder.Now

                do!
                    expectTrips rig 1 (fun () ->
                        task {
                            for _ in 1..200 do
                                do! expectOffset node arrival -1L
                        })
            })

        tripsTest "a read does not share a poll that began before its arrival" (fun rig node ->
            task {
                let! other = rig.Start()
                do! rig.Sleep(seconds 1.0)
                use! _following = follow node
                do! rig.Sleep(trip * 0.75)
                do! commitOffset other 7L
                do! expectOffset node ReadOrder.Now 7L
            })

        tripsTest "a read does not share a write that began before its arrival" (fun rig node ->
            task {
                let! other = rig.Start()
                node.Far(trip * 10.0)
                let writing = commitOffset node 1L
                do! rig.Sleep(trip * 6.0)
                do! commitOffset other 7L
                do! expectOffset node ReadOrder.Now 7L
                do! writing
            })

        tripsTest "joining a classic group and fetching its offsets takes four" (fun rig node ->
            expectTrips rig 4 (fun () ->
                task {
                    do! gather rig [ Consumer "g", node ]
                    do! expectOffset node ReadOrder.Now -1L
                }))

        testCase "a read that queued behind a write counts from the end of that write" (fun () ->
            let reads, arrival = SharedReads(), ReadOrder.Now
            Expect.equal (reads.ArrivalOf(ApiKeys.ListOffsets, arrival).Value) arrival "before the write"
            Expect.isFalse (reads.ArrivalOf(ApiKeys.EndTxn, arrival).HasValue) "a write shares no read"
            let during = ReadOrder.Next()
            Expect.isGreaterThanOrEqual (reads.ArrivalOf(ApiKeys.ListOffsets, arrival).Value) during "after it")

        testCase "400 requests that queue on one connection share their reads" queuedOnOneConnection
    ]
