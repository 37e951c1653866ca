/// Kafka listener on loopback with a request processor that the test controls, and clients that send bytes.
module Tansu.PropertyTests.Host.Fixture

open System
open System.Buffers.Binary
open System.Collections.Concurrent
open System.Diagnostics
open System.Net
open System.Net.Security
open System.Net.Sockets
open System.Threading
open System.Threading.Channels
open System.Threading.Tasks
open Expecto
open Serilog
open Serilog.Core
open Serilog.Events
open Tansu.Codec
open Tansu.CommandLine
open Tansu.Broker.Network
open Tansu.Host.Network

/// Longest wait of a test for one step; far more than any step takes.
let patience = TimeSpan.FromSeconds 20.0

/// Lets time pass in steps until a task has ended, and returns how much has passed. Once the end is due, each step
/// waits a second for it, so that the clock does not run away from a slow thread.
let advanceUntilEnded (time: ManualTime) (step: TimeSpan) (due: TimeSpan) (ending: Task) =
    task {
        let mutable passed = TimeSpan.Zero

        while not ending.IsCompleted do
            time.Advance step
            passed <- passed + step
            let waitMs = if passed < due then 20 else 1000
            let! (_: Task) = Task.WhenAny(ending, Task.Delay waitMs)
            ()

        do! ending
        return passed
    }

/// Log sink that keeps the lines.
type LogLines() =
    let lines = ConcurrentQueue<LogEventLevel * string>()

    member _.AtLeast level = [
        for at, text in lines do
            if at >= level then
                text
    ]

    interface ILogEventSink with
        member _.Emit event =
            lines.Enqueue(event.Level, event.RenderMessage())

/// Request that the processor has received. Completing it sends the reply.
type ToyRequest(id: int, frame: FrameBuffer, cancellation: CancellationToken, connection: ConnectionInfo) =
    let reply =
        TaskCompletionSource<Reply>(TaskCreationOptions.RunContinuationsAsynchronously)

    member _.Id = id
    member _.Cancellation = cancellation
    member _.Connection = connection
    member _.Reply = reply.Task

    /// Replies with the request itself. Its memory is borrowed and not copied.
    member _.Echo() =
        let writer = new KafkaWriter()
        writer.WriteRecords(RecordBytes frame.Memory, false)
        reply.TrySetResult(new Reply(writer)) |> ignore

    member _.ReplyWith(result: Reply) = reply.TrySetResult result |> ignore
    member _.NoReply() = reply.TrySetResult null |> ignore
    member _.Fail(error: exn) = reply.TrySetException error |> ignore

/// Request processor for requests that begin with a four-byte id, whose first two bytes are also the API key. The
/// test decides when each is answered.
type Toy(onRequest: ToyRequest -> unit, ?isPipelined: int16 -> bool) =
    let started = Channel.CreateUnbounded<ToyRequest>()

    /// Waits for the next request that was started.
    member _.Next() =
        started.Reader.ReadAsync().AsTask().WaitAsync patience

    member _.StartedCount = started.Reader.Count

    interface IRequestProcessor with
        member _.IsPipelined api =
            isPipelined |> Option.forall (fun isPipelined -> isPipelined api)

        member _.ProcessAsync(connection, frame, cancellation) =
            let id = BinaryPrimitives.ReadInt32BigEndian frame.Memory.Span
            let request = ToyRequest(id, frame, cancellation, connection)
            onRequest request
            started.Writer.TryWrite request |> ignore
            ValueTask<Reply> request.Reply

/// Processor whose requests the test answers one by one.
let manualToy () = Toy ignore

/// Processor that echoes each request at once.
let echoToy () = Toy _.Echo()

let loopback = { Host = "127.0.0.1"; Port = 0 }

let private overTls = AsyncLocal<bool>()

/// Certificate for tests that do not care about certificates.
let private trialTls =
    lazy
        (let directory = IO.Directory.CreateTempSubdirectory("tansu-tls-").FullName
         let log = LoggerConfiguration().CreateLogger()

         let options = {
             Certificate = null
             Key = null
             SelfSigned = directory
             ClientAuth = TlsClientAuth.None
             ClientAuthorities = null
             PrincipalMappingRules = "DEFAULT"
         }

         ServerTls.From(options, [ "localhost" ], log, TimeProvider.System))

/// Copies the options, with a certificate. F# cannot copy records of C#.
let private withTls (options: NetworkOptions) =
    let copy = typeof<NetworkOptions>.GetMethod("<Clone>$").Invoke(options, null)

    typeof<NetworkOptions>.GetProperty(nameof options.Tls).SetValue(copy, trialTls.Value)
    copy :?> NetworkOptions

/// Runs the same tests once more, with clients and server that speak TLS.
let alsoOverTls (tests: Test) =
    let during (body: Async<unit>) =
        async {
            overTls.Value <- true

            try
                do! body
            finally
                overTls.Value <- false
        }

    let run (code: TestCode) =
        match code with
        | Sync body ->
            Sync(fun () ->
                overTls.Value <- true

                try
                    body ()
                finally
                    overTls.Value <- false)
        | Async body -> Async(during body)
        | AsyncFsCheck(config, stress, body) -> AsyncFsCheck(config, stress, body >> during)
        | SyncWithCancel _ -> code

    testList "over TLS" [
        Test.replaceTestCode (fun name code -> TestLabel(name, TestCase(run code, Normal), Normal)) tests
    ]

type Server(toy: IRequestProcessor, options: NetworkOptions) =
    let options =
        if overTls.Value && isNull options.Tls then
            withTls options
        else
            options

    let lines = LogLines()

    let log =
        LoggerConfiguration().MinimumLevel.Verbose().WriteTo.Sink(lines).CreateLogger()

    let listener = SocketAcceptor.Bind(loopback, options, log)
    do listener.Start toy
    member _.Listener = listener
    member _.Lines = lines

    member _.HeldBytes =
        listener.Budget.Small.HeldBytes
        + listener.Budget.Beginnings.HeldBytes
        + listener.Budget.Large.HeldBytes

    interface IAsyncDisposable with
        member _.DisposeAsync() = listener.DisposeAsync()

/// Request for this processor: length, id, and filler that shows mixed-up bytes.
let frame (id: int) (length: int) =
    let bytes = Array.init (4 + length) (fun index -> byte (id * 31 + index))
    BinaryPrimitives.WriteInt32BigEndian(bytes.AsSpan 0, length)
    BinaryPrimitives.WriteInt32BigEndian(bytes.AsSpan 4, id)
    bytes

/// Length of a request, without the request.
let claim (length: int) =
    let bytes = Array.zeroCreate<byte> 4
    BinaryPrimitives.WriteInt32BigEndian(bytes.AsSpan(), length)
    bytes

/// Client without TLS, unless the test runs over TLS.
type Client(server: Server) =
    let socket =
        new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp, NoDelay = true)

    do socket.Connect(IPAddress.Loopback, server.Listener.Endpoint.Port)

    let stream =
        if overTls.Value then
            new SslStream(new NetworkStream(socket), false, (fun _ _ _ _ -> true))
        else
            null

    // Sending and receiving may both begin the handshake.
    let handshake =
        lazy
            (if isNull stream then
                 Task.CompletedTask
             else
                 stream.AuthenticateAsClientAsync "localhost")

    let mutable isSending = false

    let send (bytes: ReadOnlyMemory<byte>) =
        task {
            if isNull stream then
                return! socket.SendAsync(bytes, SocketFlags.None)
            else
                try
                    do! handshake.Value
                    do! stream.WriteAsync bytes
                    return bytes.Length
                with :? IO.IOException ->
                    return raise (SocketException(int SocketError.ConnectionReset))
        }

    let receive (bytes: Memory<byte>) (cancellation: CancellationToken) =
        task {
            if isNull stream then
                return! socket.ReceiveAsync(bytes, SocketFlags.None, cancellation)
            else
                try
                    do! handshake.Value
                    return! stream.ReadAsync(bytes, cancellation)
                with :? IO.IOException ->
                    return 0
        }

    member _.Socket = socket

    member _.Send(bytes: byte array) : Task =
        task {
            let mutable sent = 0
            isSending <- true

            while sent < bytes.Length do
                let! count = send (ReadOnlyMemory(bytes, sent, bytes.Length - sent))
                sent <- sent + count

            isSending <- false
        }

    /// Receives exactly this many bytes, or fewer if the broker closes the connection before.
    member _.Receive(count: int) =
        task {
            let bytes = Array.zeroCreate<byte> count
            let mutable filled = 0
            let mutable isOpen = true
            use deadline = new CancellationTokenSource(patience)

            while isOpen && filled < count do
                try
                    let! received = receive (bytes.AsMemory filled) deadline.Token
                    filled <- filled + received
                    isOpen <- received > 0
                with :? SocketException ->
                    isOpen <- false

            return bytes[.. filled - 1]
        }

    /// Receives the next reply of `Echo`, which is a request.
    member this.ReceiveEcho() =
        task {
            let! lengths = this.Receive 8
            Expect.equal lengths.Length 8 "a reply"
            let length = BinaryPrimitives.ReadInt32BigEndian(ReadOnlySpan(lengths, 4, 4))
            return! this.Receive length
        }

    /// Returns the id of the next echoed request.
    member this.ReceiveId() =
        task {
            let! echo = this.ReceiveEcho()
            return BinaryPrimitives.ReadInt32BigEndian echo
        }

    member this.ExpectClosed() =
        task {
            let! rest = this.Receive 1
            Expect.isEmpty rest "the connection is closed"
        }

    interface IDisposable with
        member _.Dispose() =
            // End in order, as Kafka's clients do.
            if not (isNull stream) && stream.IsAuthenticated && not isSending then
                try
                    stream.ShutdownAsync().Wait 100 |> ignore
                with _ ->
                    ()

            socket.Dispose()
