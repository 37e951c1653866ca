/// The store, brokers and load balancer of one cell of the client matrix.
module Tansu.PropertyTests.EndToEnd.MatrixCluster

open System
open System.Collections.Concurrent
open System.IO
open Expecto
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.FlagRig
open Tansu.PropertyTests.EndToEnd.MatrixClients
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores

type Addresses =
    | Separate
    | Shared
    /// Each broker has its own inside address, and shares an outside one.
    | Mixed
    /// Each broker has its own outside address, at which all clients log in as one user, and few connections.
    | Sasl

type Store =
    | S3
    | Postgres
    | S3WithStandby

/// The connection limit of a broker with `Sasl`.
let maxConnections = 600

let private password = "secret"

/// Up to five brokers, numbered from 0. Each returns to its addresses when it starts again.
type Cluster(store: Store, addresses: Addresses) =
    let scratch = new Scratch()

    let mock =
        new S3Mock.S3Mock({ S3Mock.everyday with delay = TimeSpan.FromMilliseconds 20.0 })

    let newAddress _ = $"127.0.0.1:{Machine.freePort ()}"

    let inside, outside, front =
        Array.init 5 newAddress, Array.init 5 newAddress, newAddress ()

    let started = ResizeArray<FlaggedBroker>()
    let running = ConcurrentDictionary<int, FlaggedBroker>()

    let storeFlags =
        match store with
        | S3 -> "--storage-engine s3://test/a"
        | S3WithStandby -> StandbyScene.bothStores
        | Postgres ->
            let server = PostgresServer.shared.Value
            $"--storage-engine {server.Url(server.NewDatabase().Result)}"

    let balance (policy: string) (servers: string[]) =
        Machine.need "haproxy"
        let path = $"{scratch.Path}/haproxy.cfg"

        File.WriteAllLines(
            path,
            [
                $"global\nmaxconn 2000\nlisten kafka\nbind {front}\nbalance {policy}"
                "timeout connect 2s\nretries 5\noption redispatch 1"
                for server in servers do
                    $"server {server} {server} check inter 250ms fall 1 rise 1"
            ]
        )

        Some(new Child([ "/usr/sbin/haproxy"; "-db"; "-f"; path ], ignore))

    let balancer =
        match addresses with
        | Separate
        | Sasl -> None
        | Shared -> balance "roundrobin" inside
        // Like Fly's proxy, it prefers the nearest open port.
        | Mixed -> balance "first" outside

    let listenersOf number =
        let own = $"tcp://{inside[number]}"

        match addresses with
        | Separate -> own, own
        | Shared -> own, $"tcp://{front}"
        | Mixed -> $"inside={own},outside=tcp://{outside[number]}", $"inside={own},outside=tcp://{front}"
        | Sasl ->
            let both = $"inside={own},outside=sasl+tcp://{outside[number]}"
            both, both

    let loginVariables = [
        if addresses = Sasl then
            "ADMIN_USER", "matrix"
            "ADMIN_PASSWORD", password
            "SUPER_USERS", "User:ANONYMOUS"
            "MAX_CONNECTIONS", string maxConnections
    ]

    let remove (number: int) =
        (snd (running.TryRemove number)).Process

    member _.Addresses = addresses
    member _.Mock = mock
    member _.Running = List.ofSeq running.Values
    member _.Broker(number: int) = running[number]
    member _.Log = String.Join("\n--\n", started |> Seq.map _.Process.Log)

    /// The bootstrap servers for a client.
    member _.Bootstrap(isOutside: bool) =
        if addresses = Shared || (addresses = Mixed && isOutside) then
            front
        else
            let own = if addresses = Sasl && isOutside then outside else inside
            String.Join(',', running.Keys |> Seq.map (Array.get own))

    /// The environment variables of the clients.
    member _.ClientVariables = [
        if addresses = Sasl then
            $"MATRIX_PASSWORD={password}"
    ]

    /// Takes all free connections of the first broker as the clients' user, until the result is disposed.
    member this.Fill() =
        let sockets = ResizeArray<Net.Sockets.TcpClient>()

        let connect () =
            let socket = new Net.Sockets.TcpClient(NoDelay = true)
            sockets.Add socket
            socket.Connect(Net.IPEndPoint.Parse outside[0])
            TeamRig.logIn "matrix" password (Caller(socket.GetStream())) |> _.Metadata()

        while isServed connect do
            ()

        this.Broker(0).Process.Until("the last one is closed", fun () -> this.ConnectionCount <= maxConnections)

        {
            new IDisposable with
                member _.Dispose() = sockets.ForEach _.Dispose()
        }

    /// The open connections of the first broker.
    member this.ConnectionCount = int (this.Broker(0).Metric "tansu_connections")

    member _.Start(number: int) =
        let bound, advertised = listenersOf number
        let listeners = $"--listener-url {bound} --advertised-listener-url {advertised}"

        let flags =
            $"{storeFlags} {listeners} --link-url tcp://127.0.0.1:0 --shards 3 --rack a --memory-limit 256MiB"

        // As in the chart with autoscaling. Older releases ignore the variable.
        let balancing =
            "BALANCE_CONNECTIONS", (if addresses = Shared then "true" else "false")

        let broker =
            new FlaggedBroker(
                words flags,
                balancing :: loginVariables
                @ Map.toList (S3Server.environment (mock.Endpoint 0))
            )

        started.Add broker

        broker.Process.Until(
            "the broker has its peers",
            fun () -> int (broker.Metric "tansu_link_peers") >= running.Count
        )

        running[number] <- broker

    member _.Stop(number: int) =
        let broker = remove number
        Expect.equal (fst (broker.Terminate())) 0 broker.Log

    member _.Kill(number: int) =
        let broker = remove number
        broker.Kill()

    /// Runs a command of the tool, which must succeed.
    member this.Tool(line: string) =
        StandbyScene.tell this.Running.Head line

    interface IDisposable with
        member _.Dispose() =
            for part: IDisposable in
                [
                    yield! Seq.cast<IDisposable> started
                    yield! Seq.cast<IDisposable>(Option.toList balancer)
                    mock
                    scratch
                ] do
                part.Dispose()
