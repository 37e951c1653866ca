/// A mock of Fly's proxy and deployments, after https://fly.io/docs/reference/fly-proxy-autostop-autostart/ and
/// https://fly.io/docs/reference/health-checks/.
module Tansu.PropertyTests.EndToEnd.FlyPlatform

open System
open System.Net
open System.Net.Sockets
open System.Security.Cryptography.X509Certificates
open System.Threading
open Tansu.PropertyTests.EndToEnd.FlyConfig
open Tansu.PropertyTests.EndToEnd.FlyMachine
open Tansu.PropertyTests.Stores.S3Mock

/// An app with a stopped machine for each item of `regions`. Each machine has its own endpoint of the bucket, and sees
/// the writes of the others after `lag`.
type FlyPlatform(config: FlyConfig, regions: string list, lag: TimeSpan) =
    let bucket = new S3Mock({ ordinary with regions = regions.Length; lag = lag })
    let listener = new TcpListener(IPAddress.Loopback, 0)
    do listener.Start()
    let address = string listener.LocalEndpoint
    let stop = new CancellationTokenSource()
    let gate = obj ()
    let mutable clientRegion = config.PrimaryRegion
    let mutable updating: FlyMachine list = []

    let machines =
        regions
        |> List.mapi (fun index region -> new FlyMachine(config, region, address, bucket.Endpoint index))

    let running () =
        machines |> List.filter _.State.IsRunning

    /// Prefers a machine below its soft limit, then the clients' region, then a machine that is already running.
    let choose () =
        List.except updating machines
        |> List.filter (fun one -> if one.State.IsRunning then one.Passes else config.AutoStart)
        |> List.filter (fun one -> one.Load < config.HardLimit)
        |> List.sortBy (fun one ->
            one.Load >= config.SoftLimit, one.Region <> clientRegion, not one.State.IsRunning, one.Load)
        |> List.tryHead

    let route (relay: FlyMachine -> TcpClient -> unit) (client: TcpClient) =
        match choose () with
        | None -> client.Dispose()
        | Some machine ->
            if not machine.State.IsRunning then
                machine.Wake()

            client.NoDelay <- true
            relay machine client

    let accept (listener: TcpListener) relay =
        Clients.onOwnThread (fun () ->
            while not stop.IsCancellationRequested do
                if listener.Server.Poll(TimeSpan.FromMilliseconds 100.0, SelectMode.SelectRead) then
                    lock gate (fun () -> route relay (listener.AcceptTcpClient())))

    let services =
        ResizeArray [
            listener,
            accept listener (fun machine client ->
                machine.Relay(client, client.GetStream(), config.InternalPort) |> ignore)
        ]

    let checking =
        Clients.onOwnThread (fun () ->
            while not (stop.Token.WaitHandle.WaitOne config.CheckInterval) do
                lock gate (fun () -> running () |> List.iter _.Check()))

    /// Changes a machine while the proxy sends new connections elsewhere.
    let update (machine: FlyMachine) (change: unit -> unit) =
        lock gate (fun () -> updating <- [ machine ])
        change ()
        lock gate (fun () -> updating <- [])

    let hasExcess region (awake: FlyMachine list) =
        match awake with
        | _ when region = config.PrimaryRegion && awake.Length <= config.MinRunning -> false
        | [ only ] -> only.Load = 0
        | _ -> awake.Length > 1 + (awake |> List.filter (fun one -> one.Load > config.SoftLimit)).Length

    member _.Bootstrap = address
    member _.Bucket = bucket
    member _.Machines = machines
    member _.Running = running ()

    member _.Log =
        String.Join("\n", [ for one in machines -> $"--- {one.Region}\n{one.Log}" ])

    /// Adds a service whose TLS ends at the proxy. Returns its host and port.
    member _.ServeHttps(certificate: X509Certificate2, internalPort: int) =
        let relay (machine: FlyMachine) (client: TcpClient) =
            let near = new Net.Security.SslStream(client.GetStream())
            near.AuthenticateAsServer certificate
            machine.AwaitPort internalPort
            machine.Relay(client, near, internalPort) |> ignore

        let https = new TcpListener(IPAddress.Loopback, 0)
        https.Start()
        services.Add((https, accept https relay))
        $"localhost:{(https.LocalEndpoint :?> IPEndPoint).Port}"

    /// The region from which new connections come.
    member _.ClientRegion
        with set region = clientRegion <- region

    /// Runs one round of autostop, which Fly does every few minutes: at most one machine per region goes to sleep.
    member _.AutoStop() =
        for region, awake in running () |> List.groupBy _.Region do
            if config.AutoStop <> "off" && hasExcess region awake then
                let machine = awake.Head

                update
                    machine
                    (if config.AutoStop = "suspend" then
                         machine.Suspend
                     else
                         machine.Stop)

    /// Replaces the machines one by one. Those that were asleep are left stopped.
    member _.Deploy() =
        for machine in machines do
            update machine (fun () ->
                let wasRunning = machine.State.IsRunning
                machine.Stop()

                if wasRunning then
                    machine.Wake())

    member _.Start(machine: FlyMachine) = update machine machine.Wake
    member _.Crash(machine: FlyMachine) = update machine machine.Kill

    /// Makes the bucket fail for exactly these machines.
    member _.CutFromBucket(struck: FlyMachine list) =
        bucket.Rule <-
            fun request ->
                if List.contains machines[request.region] struck then
                    Refuse(500, "InternalError")
                else
                    Serve

    interface IDisposable with
        member _.Dispose() =
            stop.Cancel()

            try
                checking.Wait()
                services.ForEach(fun (_, routing) -> routing.Wait())
            finally
                services.ForEach(fun (listener, _) -> listener.Dispose())
                machines |> List.iter (fun machine -> (machine :> IDisposable).Dispose())
                (bucket :> IDisposable).Dispose()
