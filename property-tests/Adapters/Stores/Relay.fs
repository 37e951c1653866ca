/// Relay in front of a server on loopback, which can refuse, drop or forward connections as a test wants.
module Tansu.PropertyTests.Stores.Relay

open System
open System.Net
open System.Net.Sockets
open System.Threading.Tasks
open Tansu.PropertyTests

/// Relay to the port `target`. Listens at `host`, or on loopback. Refuses all connections until it is opened.
type Relay(target: int, ?host: IPAddress) =
    let port = Machine.freePort ()
    let mutable listener: TcpListener | null = null
    let mutable bytesPerSecond = infinity
    let mutable drops = 0
    let mutable resets = 0
    let mutable hiddenBefore = 0

    let forward (source: NetworkStream) (sink: NetworkStream) =
        task {
            let buffer, dropsAtStart = Array.zeroCreate<byte> 16_384, drops
            let resetsAtStart = resets
            let mutable isOpen = true

            while isOpen do
                let! count = source.ReadAsync(Memory buffer)
                isOpen <- count > 0 && resets = resetsAtStart
                do! Task.Delay(TimeSpan.FromSeconds(float count / bytesPerSecond))

                if isOpen && drops = dropsAtStart then
                    do! sink.WriteAsync(ReadOnlyMemory(buffer, 0, count))
        }

    let copy (source: TcpClient) (sink: TcpClient) =
        task {
            let dropsAtStart = drops

            try
                do! forward (source.GetStream()) (sink.GetStream())
            with _ ->
                ()

            if dropsAtStart < hiddenBefore then
                do! Task.Delay(TimeSpan.FromMinutes 2.0)

            source.Dispose()
            sink.Dispose()
        }

    let serve (client: TcpClient) =
        task {
            let server = new TcpClient(NoDelay = true)
            client.NoDelay <- true
            do! server.ConnectAsync(IPAddress.Loopback, target)
            copy client server |> ignore
            copy server client |> ignore
        }

    let accept (listener: TcpListener) (loses: unit -> bool) =
        task {
            try
                while true do
                    let! client = listener.AcceptTcpClientAsync()

                    if loses () then
                        client.Dispose()
                    else
                        serve client |> ignore
            with
            | :? SocketException
            | :? ObjectDisposedException -> ()
        }

    member _.Port = port

    /// The bandwidth of each connection in each direction.
    member _.BytesPerSecond
        with set value = bytesPerSecond <- value

    /// Silently discards all further bytes of the open connections.
    member _.DropConnections() = drops <- drops + 1

    /// Drops the open connections, and does not pass on that one side has closed them.
    member _.HideConnections() =
        drops <- drops + 1
        hiddenBefore <- drops

    /// Closes each open connection when it next carries bytes.
    member _.ResetConnections() = resets <- resets + 1

    /// Accepts connections from now on, and drops those for which `loses` returns true.
    member _.Open(loses: unit -> bool) =
        let opened = new TcpListener(defaultArg host IPAddress.Loopback, port)
        opened.Start()
        listener <- opened
        accept opened loses |> ignore

    interface IDisposable with
        member _.Dispose() =
            match listener with
            | null -> ()
            | opened -> opened.Dispose()
