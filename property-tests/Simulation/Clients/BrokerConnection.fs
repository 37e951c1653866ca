namespace Tansu.PropertyTests.Simulation.Clients

open System
open System.Collections.Generic
open System.IO
open System.Threading.Tasks
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests.Simulation

/// A client has one connection to each node.
type Node = {
    NodeId: int
    Address: string * int
} with

    /// Coordinators have ids at the end of the range.
    member this.IsCoordinator = this.NodeId > Int32.MaxValue / 2

    member this.IsAlias = this.NodeId >= 1_000_000 && not this.IsCoordinator

type ConnectionSetup = {
    SoftwareVersion: string
    MaxInFlight: int
    /// Correlation ids continue from the node's previous connection, by which a broker recognizes a reconnect.
    LastCorrelationId: int
}

/// The result of one attempt.
type Reply<'Response> =
    | Answered of response: 'Response
    /// The connection closed before the request was written.
    | NotSent
    /// The request timed out, or the connection closed after it was written.
    | NoResponse

    member this.Response =
        match this with
        | Answered response -> Some response
        | NotSent
        | NoResponse -> None

    member this.Error =
        match this.Response with
        | Some response -> Errors.firstIn response
        | None -> ErrorCode.NetworkException

[<NoComparison; NoEquality>]
type private Exchange = { Frame: byte[]; Finish: Reply<byte[]> -> unit }

/// A connection as both libraries manage it: requests wait for the ApiVersions response, replies are handled in order,
/// and a timeout closes the connection.
type BrokerConnection(context: ClientContext, node: Node, ?setup: ConnectionSetup) =
    let setup =
        defaultArg setup { SoftwareVersion = "2.12.0"; MaxInFlight = Int32.MaxValue; LastCorrelationId = 0 }

    let unsent = List<Exchange>()
    let inFlight = Queue<Exchange * IDisposable>()
    let mutable socket: ClientSocket option = None
    let mutable requests = 0
    let mutable sentAt = context.Now
    let mutable isReady = false
    let mutable isClosed = false
    let mutable throttles = 0

    let close () =
        if not isClosed then
            isClosed <- true
            socket |> Option.iter _.Close()

            for exchange, timeout in inFlight do
                timeout.Dispose()
                exchange.Finish NoResponse

            for exchange in unsent do
                exchange.Finish NotSent

    let timeOut () =
        context.Note "request timeout"
        close ()

    let write (exchange: Exchange) =
        inFlight.Enqueue((exchange, context.After(context.RequestTimeout, timeOut)))
        sentAt <- context.Now
        socket.Value.Send exchange.Frame

    let flush () =
        while isReady
              && not isClosed
              && throttles = 0
              && unsent.Count > 0
              && inFlight.Count < setup.MaxInFlight do
            write unsent[0]
            unsent.RemoveAt 0

    let endThrottle () =
        throttles <- throttles - 1
        flush ()

    /// Only the Java client pauses (KIP-219). librdkafka keeps sending to the muted connection.
    let throttle (response: obj) =
        match response with
        | :? IThrottled as throttled when throttled.ThrottleTimeMs > 0 ->
            context.Note "throttled"

            if context.Library = Java then
                let pause = TimeSpan.FromMilliseconds(float throttled.ThrottleTimeMs)
                throttles <- throttles + 1
                context.After(pause, endThrottle) |> ignore
        | _ -> ()

    let receive () =
        task {
            try
                while not isClosed do
                    let! frame = socket.Value.Receive()

                    if not isClosed then
                        let exchange, timeout = inFlight.Dequeue()
                        timeout.Dispose()
                        exchange.Finish(Answered frame)
                        flush ()
            with :? IOException ->
                close ()
        }

    member _.IsClosed = isClosed
    member _.Close() = close ()
    member _.IsReady = isReady
    member _.IdleTime = context.Now - sentAt
    member _.LastCorrelationId = setup.LastCorrelationId + requests

    /// Whether another request would have to wait for a response.
    member _.IsFull =
        unsent.Count + (if isReady then inFlight.Count else 0) >= setup.MaxInFlight

    member private _.Prepare<'Request, 'Response
        when 'Request :> IRequest<'Request, 'Response> and 'Response :> IMessage<'Response>>
        (request: 'Request, version: int16, onReply: Reply<'Response> -> unit)
        : Exchange =
        requests <- requests + 1
        let correlationId = setup.LastCorrelationId + requests

        let finish (frame: Reply<byte[]>) =
            let reply =
                match frame with
                | Answered bytes -> Answered(Frames.decode<'Response> correlationId version bytes)
                | NotSent -> NotSent
                | NoResponse -> NoResponse

            let outcome () =
                if frame.IsAnswered then
                    string reply.Error
                else
                    string frame

            context.Log(fun () -> $"{typeof<'Request>.Name} at {fst node.Address}: {outcome ()}")

            if frame.IsAnswered && reply.Error <> ErrorCode.None then
                context.Note $"response with {reply.Error}"

            if reply.Error = ErrorCode.KafkaStorageError then
                context.Note "storage error"

            reply.Response |> Option.iter (box >> throttle)
            onReply reply

        { Frame = Frames.encode context.Name correlationId version request; Finish = finish }

    member private this.Open() : Task<unit> =
        let software =
            if context.Library = Java then
                "apache-kafka-java"
            else
                "librdkafka"

        let request =
            ApiVersionsRequest(ClientSoftwareName = software, ClientSoftwareVersion = setup.SoftwareVersion)

        let onVersions (reply: Reply<ApiVersionsResponse>) = isReady <- reply.IsAnswered

        task {
            let! connected = context.Connect node.Address
            socket <- Some connected
            write (this.Prepare(request, 3s, onVersions))
            do! receive ()
        }

    /// Queues a request. The first one opens the connection. librdkafka sends Metadata before queued batches.
    member this.Send<'Request, 'Response
        when 'Request :> IRequest<'Request, 'Response> and 'Response :> IMessage<'Response>>
        (request: 'Request, version: int16, onReply: Reply<'Response> -> unit)
        : unit =
        let isUrgent =
            context.Library = Librdkafka && 'Request.ApiKey = MetadataRequest.ApiKey

        unsent.Insert((if isUrgent then 0 else unsent.Count), this.Prepare(request, version, onReply))

        if requests = 1 then
            context.Start(this.Open())
        else
            flush ()

    member this.Ask<'Request, 'Response
        when 'Request :> IRequest<'Request, 'Response> and 'Response :> IMessage<'Response>>
        (request: 'Request, version: int16)
        : Task<Reply<'Response>> =
        let reply =
            TaskCompletionSource<Reply<'Response>> TaskCreationOptions.RunContinuationsAsynchronously

        this.Send(request, version, fun result -> reply.SetResult result)
        reply.Task
