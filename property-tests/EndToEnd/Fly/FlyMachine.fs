/// A mock of a Fly machine: a broker process on loopback with the environment of fly.toml. Suspension is SIGSTOP, so
/// its clocks keep running; the simulation covers frozen ones.
module Tansu.PropertyTests.EndToEnd.FlyMachine

open System
open System.Collections.Concurrent
open System.Net.Http
open System.Net.Sockets
open System.Text.RegularExpressions
open System.Threading.Tasks
open Tansu.PropertyTests
open Tansu.PropertyTests.EndToEnd.FlyConfig
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores

type MachineState =
    | Stopped
    | Suspended
    | Running

/// The platform calls the members that change the state one at a time.
type FlyMachine(config: FlyConfig, region: string, proxy: string, bucketEndpoint: string) =
    let scratch = new Scratch()

    let port, metricsPort, linkPort =
        Machine.freePort (), Machine.freePort (), Machine.freePort ()

    let httpPort = Machine.freePort ()
    let internalPorts = Map [ config.InternalPort, port; 8082, httpPort ]
    let connections = ConcurrentDictionary<TcpClient, unit>()
    let mutable brokers: RealBroker list = []
    let mutable state = Stopped

    let onLoopback (value: string) =
        let mapped =
            value
                .Replace($"[::]:{config.InternalPort}", $"127.0.0.1:{port}")
                .Replace($"[::]:{config.MetricsPort}", $"127.0.0.1:{metricsPort}")
                .Replace("[::]:8082", $"127.0.0.1:{httpPort}")
                .Replace("${FLY_APP_NAME}" + $".flycast:{config.Port}", proxy)
                .Replace("${FLY_APP_NAME}" + $".fly.dev:{config.Port}", proxy)

        if Regex.IsMatch(mapped, @"tcp://(?!127\.0\.0\.1:)") then
            failwith $"no service of fly.toml has the address {value}"

        mapped

    let environment = [
        for KeyValue(name, value) in Map config.Environment -> name, onLoopback value
        yield! Map.toList (S3Server.environment bucketEndpoint)
        yield "BUCKET_NAME", "test"
        yield "FLY_APP_NAME", config.App
        yield "FLY_REGION", region
        yield "LINK_URL", $"tcp://127.0.0.1:{linkPort}"
        yield "MEMORY_LIMIT", $"{config.MemoryMiB}MiB"
    ]

    let tryConnect (internalPort: int) =
        try
            Some(new TcpClient("127.0.0.1", internalPorts[internalPort], NoDelay = true))
        with :? SocketException ->
            None

    member _.Region = region
    member _.Broker = brokers.Head
    member _.Load = connections.Count
    member _.Log = String.Join("\n", brokers |> List.rev |> List.map _.Log)

    member _.State =
        if state = Running && brokers.Head.HasExited then
            Stopped
        else
            state

    /// The result of the last TCP check.
    member val Passes = false with get, set

    member _.PeerCount =
        use http = new HttpClient()
        let metrics = http.GetStringAsync($"http://127.0.0.1:{metricsPort}/metrics").Result
        int ("0" + Regex.Match(metrics, @"\ntansu_link_peers (\d+)").Groups[1].Value)

    member this.Check() =
        let connection = tryConnect config.InternalPort
        connection |> Option.iter _.Dispose()
        this.Passes <- connection.IsSome

    /// Starts or resumes the machine, and waits until its port is open or its broker has exited.
    member this.Wake() =
        match this.State with
        | Running -> ()
        | Suspended -> this.Broker.Signal "CONT"
        | Stopped -> brokers <- RealBroker.Begin(scratch.Path, [], environment) :: brokers

        state <- Running

        let isUp () =
            this.Check()
            this.Passes || this.Broker.HasExited

        this.Broker.Until("the port is open", isUp)

    member this.Suspend() =
        this.Broker.Signal "STOP"
        state <- Suspended
        connections.Keys |> Seq.iter _.Dispose()

    /// Sends the kill signal, and kills the broker after the kill timeout. A suspended machine gets no signal.
    member this.Stop() =
        if this.State = Running then
            this.Broker.Signal config.KillSignal

            Threading.SpinWait.SpinUntil((fun () -> this.Broker.HasExited), config.KillTimeout)
            |> ignore

        this.Kill()

    member _.Kill() =
        brokers |> List.iter _.Kill()
        state <- Stopped

    /// Waits until a further port is open, as the proxy does after it has started a machine.
    member this.AwaitPort(internalPort: int) =
        this.Broker.Until("the port is open", fun () -> (tryConnect internalPort |> Option.map _.Dispose()).IsSome)

    /// Relays a client's stream to a port of the machine until either side closes it.
    member _.Relay(client: TcpClient, near: IO.Stream, internalPort: int) =
        task {
            use client = client

            match tryConnect internalPort with
            | None -> ()
            | Some server ->
                use server = server
                let far = server.GetStream()
                connections[client] <- ()
                let! _ = Task.WhenAny(near.CopyToAsync far, far.CopyToAsync near)
                connections.TryRemove client |> ignore
        }

    interface IDisposable with
        member _.Dispose() =
            for broker in brokers do
                (broker :> IDisposable).Dispose()

            (scratch :> IDisposable).Dispose()
