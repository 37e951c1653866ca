// The network between simulated clients and brokers, with the behaviour of the kernels at both ends.
namespace Tansu.PropertyTests.Simulation

open System
open System.Buffers.Binary
open System.Collections.Generic
open System.IO
open System.Net
open System.Threading.Tasks
open Tansu.Broker.Network

/// Both directions of a connection, named as the broker sees them.
[<Sealed>]
type TcpConnection(scheduler: Scheduler, network: Process, client: Process, host: string, server: Process) =
    member _.Host = host
    member _.Client = client
    member val Inbound = Pipe(scheduler, network, client, server)
    member val Outbound = Pipe(scheduler, network, server, client)
    member val IsReset = false with get, set

    /// Gets whole response frames at the moment when the broker sends them.
    member val OnResponses: byte[] -> unit = ignore with get, set

    /// Breaks the connection. Bytes that have already arrived can still be read.
    member this.Reset() =
        this.IsReset <- true
        this.Inbound.Cut()
        this.Outbound.Cut()

    /// Closes the client's sending side.
    member this.HalfClose() = this.Inbound.Shut()

/// The client's end of a connection.
[<Sealed>]
type ClientSocket(connection: TcpConnection) =
    let incoming = connection.Outbound

    let read (length: int) =
        task {
            let bytes = Array.zeroCreate<byte> length
            let mutable count = 0

            while count < length do
                if incoming.Available > 0 then
                    count <- count + incoming.Read(bytes.AsSpan count)
                elif incoming.HasEnded then
                    raise (EndOfStreamException())
                else
                    do! incoming.UntilReadable()

            return bytes
        }

    member _.Connection = connection

    member _.Send(bytes: byte[]) =
        connection.Inbound.Write(ReadOnlyMemory bytes)

    /// Receives the next frame, without its length. Raises `EndOfStreamException` once the connection has ended.
    member _.Receive() : Task<byte[]> =
        task {
            let! prefix = read 4
            return! read (BinaryPrimitives.ReadInt32BigEndian(ReadOnlySpan prefix))
        }

    member _.HalfClose() = connection.HalfClose()

    /// Closes the socket. The bytes that were sent still reach the broker.
    member _.Close() =
        connection.HalfClose()
        incoming.Discard()

/// The broker's end of a connection. Like a kernel, it measures silence by its machine's monotonic clock.
[<Sealed>]
type internal SimulatedTransport(connection: TcpConnection, time: TimeProvider) =
    let inbound, outbound = connection.Inbound, connection.Outbound
    let mutable receivedAt = time.GetTimestamp()
    let mutable sentAt = receivedAt
    let mutable isStopped = false
    let mutable isDisposed = false

    let isReadable () = inbound.IsReadable || isStopped

    let isBroken () =
        isDisposed || (connection.IsReset && inbound.HasEnded)

    let send (pieces: byte[][]) (onProgress: Action) : Task =
        task {
            for piece in pieces do
                outbound.Write(ReadOnlyMemory piece)

                while not (outbound.IsWritable || isBroken ()) do
                    do! outbound.UntilWritable()

                if isBroken () then
                    raise (EndOfStreamException())

                onProgress.Invoke()
        }

    do
        inbound.OnArrival <- fun () -> receivedAt <- time.GetTimestamp()
        outbound.OnArrival <- fun () -> sentAt <- time.GetTimestamp()

    interface ITransport with
        member _.Tls = null
        member _.HasHungUp = inbound.HasEnded
        member _.IsDrained = isReadable () && inbound.Available = 0

        member _.Silence flow =
            Nullable(time.GetElapsedTime(if flow = Flow.Inbound then receivedAt else sentAt))

        member _.IsReady flow =
            if flow = Flow.Inbound then
                isReadable ()
            else
                outbound.IsWritable

        member _.WaitAsync() =
            if isReadable () then
                ValueTask.CompletedTask
            else
                ValueTask(inbound.UntilReadable())

        member _.TryReceive(destination, received) =
            received <- inbound.Read destination

            if received = 0 && isBroken () then
                raise (EndOfStreamException())

            received > 0 || isReadable ()

        member _.SendAsync(pieces, onProgress) =
            let bytes = Array.concat [ for piece in pieces -> piece.ToArray() ]
            connection.OnResponses bytes
            ValueTask(send (Array.chunkBySize ReplySender.MaxPieceBytes bytes) onProgress)

        member _.StopReceiving() =
            isStopped <- true
            inbound.WakeReader()

        member _.Dispose() =
            isDisposed <- true
            inbound.Discard()
            outbound.Shut()

/// A listening socket. Connections wait in its backlog while the broker is paused or does not accept.
[<Sealed>]
type internal SimulatedAcceptor(owner: Process) =
    let backlog = Queue<ITransport * IPEndPoint>()
    let changed = Wakeup()
    let mutable isBound = true
    let mutable isRefusing = false

    let resetBacklog () =
        while backlog.Count > 0 do
            (fst (backlog.Dequeue())).Dispose()

    member _.Owner = owner
    member _.IsBound = isBound && not isRefusing && not owner.IsDead

    member _.Add(connection: TcpConnection, client: IPEndPoint) =
        backlog.Enqueue((new SimulatedTransport(connection, owner.Time), client))
        changed.Signal()

    interface IAcceptor with
        member _.AcceptAsync(listener, stopping) =
            task {
                use _ = stopping.Register(Action changed.Signal)

                while not stopping.IsCancellationRequested do
                    if backlog.Count = 0 then
                        do! changed.Wait owner
                    else
                        let transport, client = backlog.Dequeue()
                        listener.Admit(transport, client)
                        do! listener.UntilRoomAsync stopping
            }

        member _.Unbind() =
            isBound <- false
            resetBacklog ()

        member _.SetRefusing refuses =
            isRefusing <- refuses

            if refuses then
                resetBacklog ()

        member _.Dispose() = ()

/// The hosts and connections of one run.
[<Sealed>]
type Tcp(scheduler: Scheduler) =
    let network = scheduler.NewProcess("tcp", TimeSpan.Zero)
    let acceptors = Dictionary<string, SimulatedAcceptor>()
    let addresses = Dictionary<Process, IPAddress>()
    let connections = List<TcpConnection>()
    let mutable opened = 0

    let endpointOf (client: Process) =
        let number = addresses.Count + 1

        addresses.TryAdd(client, IPAddress [| 127uy; 1uy; byte (number / 256); byte number |])
        |> ignore

        opened <- opened + 1
        IPEndPoint(addresses[client], 1024 + opened % 60_000)

    let forgetClosed () =
        connections.RemoveAll(fun one -> one.IsReset || (one.Inbound.HasEnded && one.Outbound.HasEnded))
        |> ignore

    /// Resets a connection to a machine that does not respond. The client notices that only after a while.
    let timeOut (connection: TcpConnection) =
        connection.Outbound.Stall(TimeSpan.FromSeconds(scheduler.Random.NextDouble() * 15.0))
        connection.Reset()

    member _.Scheduler = scheduler

    /// Bandwidth of new connections in each direction; 0 for no limit.
    member val BytesPerSecond = 0 with get, set

    /// The open connections, the oldest first.
    member _.Connections =
        forgetClosed ()
        List.ofSeq connections

    member _.IsListening(host: string) =
        acceptors.ContainsKey host && acceptors[host].IsBound

    member internal _.Listen(owner: Process, host: string) : IAcceptor =
        acceptors[host] <- new SimulatedAcceptor(owner)
        acceptors[host]

    /// Opens a connection. If that fails, the client sees a reset.
    member this.Connect(client: Process, host: string) =
        let server =
            if this.IsListening host then
                acceptors[host].Owner
            else
                network

        let connection = TcpConnection(scheduler, network, client, host, server)
        connection.Inbound.BytesPerSecond <- this.BytesPerSecond
        connection.Outbound.BytesPerSecond <- this.BytesPerSecond

        if not (this.IsListening host) then
            connection.Reset()
        elif server.IsSuspended then
            timeOut connection
        else
            forgetClosed ()
            connections.Add connection
            acceptors[host].Add(connection, endpointOf client)

        ClientSocket connection

    /// Closes the sockets of a killed client, as its kernel does.
    member this.CloseAll(client: Process) =
        for connection in this.Connections do
            if connection.Client = client then
                ClientSocket(connection).Close()

    /// Breaks the connections of a killed broker.
    member this.ResetAll(host: string, withMachine: bool) =
        for connection in this.Connections do
            if connection.Host = host then
                if withMachine then
                    timeOut connection
                else
                    connection.Reset()
