/// Brokers on one store with several listeners each: the addresses that clients are told, and what is stored of them.
module Tansu.PropertyTests.Handlers.SeveralListeners

open System
open System.Collections.Generic
open System.Net
open System.Threading
open Expecto
open Serilog
open Serilog.Events
open Tansu.Engine
open Tansu.Engine.Nodes
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Domain
open Tansu.CommandLine
open Tansu.Broker.Network
open Tansu.Broker.Requests
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Host
open Tansu.PropertyTests.Waiting

/// Lets the clock creep until work ends. A broker that loses a race for the catalog backs off on that clock.
let private settled (time: ManualTime) (work: Tasks.Task<'Result>) =
    task {
        while not work.IsCompleted do
            let! _ = Tasks.Task.WhenAny(work, Tasks.Task.Delay 10)

            if not work.IsCompleted then
                time.Advance(TimeSpan.FromMilliseconds 1.0)

        return! work
    }

let private leave (time: ManualTime) (desk: Desk) =
    settled time (task { do! desk.Broker.Cluster.LeaveAsync(TimeSpan.FromSeconds 10.0) })

let private catchUp (time: ManualTime) (desk: Desk) =
    settled time (task { return! desk.Broker.Topics.CatchUpCatalogAsync() })

/// Opens a broker whose first listener is advertised as `inside` with this port.
let private join (space: MemorySpace) (time: ManualTime) port (further: (string * int) list) =
    let options =
        ClusterOptions(
            AdvertisedHost = "inside",
            AdvertisedPort = port,
            FurtherListeners = readOnlyDict [ for name, port in further -> name, struct ("outside", port) ],
            TimeProvider = time
        )

    Desk.Open(time = time, store = new MemoryStore(space, StoreOptions.Default), options = options)
    |> settled time

/// Ends a broker as a kill does.
let private kill (desk: Desk) =
    (desk.Broker.Cluster :> IAsyncDisposable).DisposeAsync().AsTask()

let private sharedAddress =
    testCaseTask "nodes that share an address are one broker for its clients, whichever they reach" (fun () ->
        task {
            let space, time = MemorySpace(), ManualTime()
            let! one = join space time 9001 [ "outside", 19001 ]

            let topic =
                CreateTopicsRequest.CreatableTopic(Name = "t", NumPartitions = 1, ReplicationFactor = 1s)

            let! _ =
                one.Ask<_, CreateTopicsResponse>(CreateTopicsRequest(Topics = [| topic |]), 7)

            let! _ =
                one.Ask<_, OffsetCommitResponse>(GroupRequests.commitRequest "g" "t" [ 0, 0L ], 8)

            let! other = join space time 9002 [ "outside", 19001 ]
            time.Advance(TimeSpan.FromSeconds 1.1)
            let topics = [| MetadataRequest.MetadataRequestTopic(Name = "t") |]

            for desk in [ one; other ] do
                let! metadata =
                    desk.Ask<_, MetadataResponse>(MetadataRequest(Topics = topics, AllowAutoTopicCreation = false), 12)

                Expect.equal [ for broker in metadata.Brokers -> broker.NodeId, broker.Port ] [ 1, 19001 ] "brokers"
                Expect.equal metadata.Topics[0].Partitions[0].LeaderId 1 "the leader"

                let! listed = desk.Ask<_, ListGroupsResponse>(ListGroupsRequest(), 4)
                Expect.equal [ for group in listed.Groups -> group.GroupId ] [ "g" ] "groups"

                let resource =
                    DescribeConfigsRequest.DescribeConfigsResource(ResourceType = 4y, ResourceName = "1")

                let! configs =
                    desk.Ask<_, DescribeConfigsResponse>(DescribeConfigsRequest(Resources = [| resource |]), 4)

                Expect.equal configs.Results[0].ErrorCode ErrorCode.None "the listed broker's configuration"

                for nodeId, expected in [ 1, ErrorCode.None; 2, ErrorCode.None; 3, ErrorCode.RebootstrapRequired ] do
                    let hello =
                        ApiVersionsRequest(ClientSoftwareName = "a", ClientSoftwareVersion = "1", NodeId = nodeId)

                    hello.ClusterId <- metadata.ClusterId
                    let! response = desk.Ask<_, ApiVersionsResponse>(hello, 5)
                    Expect.equal response.ErrorCode expected $"a client that expects node {nodeId}"

            time.Advance(TimeSpan.FromSeconds 1.0)
            do! leave time one
            let! _ = catchUp time other
            let! alone = other.Ask<_, MetadataResponse>(MetadataRequest(Topics = topics), 12)
            Expect.equal [ for node in other.Broker.Cluster.Nodes.All -> node.Id ] [ 2 ] "one node is left"
            Expect.equal [ for broker in alone.Brokers -> broker.NodeId ] [ 1 ] "the address keeps its id"
            let! listed = other.Ask<_, ListGroupsResponse>(ListGroupsRequest(), 4)
            Expect.equal listed.Groups.Length 1 "and its groups"
        })

let private inheritedAddress =
    testCaseTask "a node that only inherits an address is listed with its own id" (fun () ->
        task {
            let space, time = MemorySpace(), ManualTime()
            let! witness = join space time 9001 [ "outside", 19001 ]
            let! former = join space time 9002 [ "outside", 19002 ]
            do! leave time former
            let! _ = catchUp time witness
            Expect.equal witness.Broker.Cluster.Nodes.All.Count 1 "the witness has seen it leave"

            // The leaving node has also revoked the witness's unconfirmed lease, which a background job renews.
            do!
                eventually "the witness has registered again" (fun () ->
                    witness.Broker.Cluster.Catalog.Nodes[1].LeaseUntilMs <> Lease.Ended)

            time.Advance(TimeSpan.FromSeconds 2.0)
            let! successor = join space time 9003 [ "outside", 19002 ]
            let! _ = catchUp time witness

            for desk in [ witness; successor ] do
                let nodes = desk.Broker.Cluster.NodesBehind "outside"
                Expect.equal [ for node in nodes.All -> node.Id, node.Port ] [ 1, 19001; 3, 19002 ] "nodes"
        })

let private addresses =
    testCaseTask "clients are told the addresses of their listener, and a node's only address if it has none" (fun () ->
        task {
            let space, time = MemorySpace(), ManualTime()
            let! one = join space time 9001 [ "OUTSIDE", 19001; "elsewhere", 29001 ]
            let! _ = join space time 9002 [ "outside", 19002 ]
            // A released version stores no listeners, as a broker with one listener.
            let! _ = join space time 9003 []
            time.Advance(TimeSpan.FromSeconds 1.1)

            let expected = [ 1, "outside", 19001; 2, "outside", 19002; 3, "inside", 9003 ]

            let! metadata = one.Ask<_, MetadataResponse>(MetadataRequest(Topics = null), 12)

            Expect.equal
                [ for broker in metadata.Brokers -> broker.NodeId, broker.Host, broker.Port ]
                expected
                "Metadata"

            let! cluster =
                one.Ask<_, DescribeClusterResponse>(DescribeClusterRequest(EndpointType = 1y), 1)

            Expect.equal
                [ for broker in cluster.Brokers -> broker.BrokerId, broker.Host, broker.Port ]
                expected
                "DescribeCluster"

            let! old =
                one.Ask<_, FindCoordinatorResponse>(FindCoordinatorRequest(Key = "group"), 3)

            Expect.contains expected (old.NodeId, old.Host, old.Port) "FindCoordinator for one key"

            let! found =
                one.Ask<_, FindCoordinatorResponse>(FindCoordinatorRequest(CoordinatorKeys = [| "group" |]), 4)

            let found = found.Coordinators[0]
            Expect.contains expected (found.NodeId, found.Host, found.Port) "FindCoordinator for many keys"

            let told listener = [ for node in one.Broker.Cluster.NodesBehind(listener).All -> node.Port ]
            Expect.equal (told "inside") [ 9001; 9002; 9003 ] "the first listener"
            Expect.equal (told "Elsewhere") [ 29001; 9002; 9003 ] "a listener that only one broker has"
        })

let private stored =
    testCaseTask "the catalog gets further listeners at a start, only if they have changed" (fun () ->
        task {
            let space, time = MemorySpace(), ManualTime()

            let restart further =
                task {
                    let! before = SeveralNodes.catalogEntries space
                    let! desk = join space time 9001 further
                    let stored = desk.Broker.Cluster.Catalog.Listeners
                    do! kill desk
                    let! after = SeveralNodes.catalogEntries space

                    return
                        after - before,
                        [
                            for listeners in stored.Values ->
                                [
                                    for KeyValue(name, struct (host, port)) in listeners -> name, $"{host}:{port}"
                                ]
                        ]
                }

            let! first = restart []
            Expect.equal first (1, []) "one listener: only the node is registered"
            let! added = restart [ "outside", 19001 ]
            Expect.equal added (1, [ [ "outside", "outside:19001" ] ]) "a further listener"
            let! same = restart [ "outside", 19001 ]
            Expect.equal same (0, [ [ "outside", "outside:19001" ] ]) "the same"
            let! moved = restart [ "outside", 19002 ]
            Expect.equal moved (1, [ [ "outside", "outside:19002" ] ]) "another port"
            let! removed = restart []
            Expect.equal removed (1, []) "no further listener any more"
        })

/// Tells clients at these addresses of a node. Returns the warnings.
let private warnings host (clients: string list) =
    let lines = Fixture.LogLines()
    let log = LoggerConfiguration().WriteTo.Sink(lines).CreateLogger()

    let warning =
        LocalhostWarning([| Listener.Unnamed(ListenerProtocol.Tcp, { Host = "::"; Port = 9092 }) |], log)

    let node: Node = { Id = 1; Host = host; Port = 9092; LeaseUntilMs = Lease.WithoutEnd }

    for client in clients do
        let address = IPAddress.Parse client

        let info =
            ConnectionInfo(
                1L,
                client,
                "PLAINTEXT",
                CancellationToken.None,
                TimeProvider = TimeProvider.System,
                Address = address
            )

        warning.Check(info, LiveNodes([| node |], [| 1 |], 1, [| 1 |]))

    lines.AtLeast LogEventLevel.Warning

let private localhost =
    testCase "a client on another machine that is told localhost gives one warning, with the flag that mends it"
    <| fun () ->
        for host in [ "localhost"; "127.0.0.1"; "::1" ] do
            let lines = warnings host [ "127.0.0.1"; "203.0.113.7"; "203.0.113.8" ]
            Expect.hasLength lines 1 "warnings"
            Expect.stringContains lines[0] "203.0.113.7" "the client"
            Expect.stringContains lines[0] "--advertised-listener-url tcp://" "the flag"

        Expect.isEmpty (warnings "localhost" [ "127.0.0.1"; "::1" ]) "clients on this machine"
        Expect.isEmpty (warnings "kafka.example.com" [ "203.0.113.7" ]) "a good address"

let tests =
    testList "several listeners" [ addresses; sharedAddress; inheritedAddress; stored; localhost ]
