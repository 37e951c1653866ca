namespace Tansu.PropertyTests.Simulation

open System
open System.Buffers.Binary
open System.Collections.Generic
open System.IO
open System.Threading.Tasks
open Tansu.Codec
open Tansu.Codec.Messages

/// Raised if no broker is there to respond: the connection was refused, reset or closed.
exception NotThereException of unit

/// Kafka's framing, on the client's side.
[<RequireQualifiedAccess>]
module Frames =
    /// Writes a request with its length and header.
    let encode<'Request when 'Request :> IMessage<'Request>> clientId correlationId version (request: 'Request) =
        use writer = new KafkaWriter()
        writer.WriteInt32 0

        let header =
            RequestHeader(
                RequestApiKey = 'Request.ApiKey,
                RequestApiVersion = version,
                CorrelationId = correlationId,
                ClientId = clientId
            )

        header.Write(writer, (if version >= 'Request.FirstFlexibleVersion then 2s else 1s))
        request.Write(writer, version)
        let frame = writer.ToArray()
        BinaryPrimitives.WriteInt32BigEndian(Span frame, frame.Length - 4)
        frame

    /// Reads a response from a frame without its length.
    let decode<'Response when 'Response :> IMessage<'Response>> correlationId version (frame: byte[]) =
        let mutable reader =
            KafkaReader(ReadOnlyMemory frame, KafkaReader.DefaultMaxElements)

        if reader.ReadInt32() <> correlationId then
            invalidOp $"the response to request {correlationId} is out of order"

        if
            version >= 'Response.FirstFlexibleVersion
            && 'Response.ApiKey <> ApiVersionsRequest.ApiKey
        then
            reader.SkipTags()

        let response = 'Response.Read(&reader, version)
        reader.RequireEnd()
        response

/// A client's connection with pipelined requests. It opens with the first request, and closes at the first timeout.
type WireClient(tcp: Tcp, client: Process, host: string) =
    /// Requests in flight, each with the functions that complete and fail it.
    let pending = Queue<(byte[] -> unit) * (exn -> unit)>()

    let inspectors = Dictionary<int, byte[] -> unit>()
    let mutable requests = 0
    let mutable isClosed = false
    let mutable isReceiving = false

    let rec inspect (frames: byte[]) =
        if inspectors.Count > 0 && frames.Length > 0 then
            let next = 4 + BinaryPrimitives.ReadInt32BigEndian(ReadOnlySpan frames)
            let correlationId = BinaryPrimitives.ReadInt32BigEndian(ReadOnlySpan(frames, 4, 4))

            if inspectors.ContainsKey correlationId then
                inspectors[correlationId] frames[4 .. next - 1]

            inspect frames[next..]

    let socket =
        lazy
            (let opened = tcp.Connect(client, host)
             opened.Connection.OnResponses <- inspect
             opened)

    let close (failure: exn) =
        isClosed <- true

        if socket.IsValueCreated then
            socket.Value.Close()

        while pending.Count > 0 do
            snd (pending.Dequeue()) failure

    let receive () =
        task {
            isReceiving <- true

            try
                while pending.Count > 0 do
                    let! frame = socket.Value.Receive()

                    if not isClosed then
                        fst (pending.Dequeue()) frame
            with :? EndOfStreamException ->
                close (NotThereException())

            isReceiving <- false
        }

    /// Whether either side has closed the connection, as far as the client knows.
    member _.IsClosed =
        isClosed || (socket.IsValueCreated && socket.Value.Connection.Outbound.HasEnded)

    /// Closes the connection. Requests that were sent still reach the broker.
    member _.Close() = close (NotThereException())

    /// Sends a request. Fails with `TimeoutException` or `NotThereException`. A checker can pass `onSent` to see the
    /// response at the moment when it leaves the broker.
    member _.Send<'Request, 'Response
        when 'Request :> IRequest<'Request, 'Response> and 'Response :> IMessage<'Response>>
        (timeout: TimeSpan, version: int, request: 'Request, ?onSent: 'Response -> unit)
        : Task<'Response> =
        let frame = TaskCompletionSource<byte[]>()
        requests <- requests + 1
        let decode = Frames.decode<'Response> requests (int16 version)

        let expire () =
            if not frame.Task.IsCompleted then
                close (TimeoutException())

        if isClosed then
            frame.SetException(NotThereException())
        else
            onSent |> Option.iter (fun check -> inspectors[requests] <- decode >> check)
            pending.Enqueue((frame.SetResult, (fun failure -> frame.SetException failure)))
            socket.Value.Send(Frames.encode client.Name requests (int16 version) request)
            tcp.Scheduler.After(client, timeout, expire)

            if not isReceiving then
                receive () |> ignore

        task {
            let! bytes = frame.Task
            return decode bytes
        }
