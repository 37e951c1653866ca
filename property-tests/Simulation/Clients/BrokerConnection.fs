namespace Tansu.PropertyTests.Simulation.Clients

open System
open System.Collections.Generic
open System.IO
open System.Threading.Tasks
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests.Simulation

/// A client has one connection to each node.
type Node = { NodeId: int; Address: string * int }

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
type private Exchange = { Frame: byte[]; IsProduce: bool; Finish: Reply<byte[]> -> unit }

/// A connection as both libraries manage it: requests wait for the ApiVersions response, replies are handled in order,
/// and a timeout closes the connection.
type BrokerConnection(context: ClientContext, node: Node) =
    let unsent = Queue<Exchange>()
    let inFlight = Queue<Exchange * IDisposable>()
    let mutable socket: ClientSocket option = None
    let mutable requests = 0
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
        socket.Value.Send exchange.Frame

    let flush () =
        while isReady && not isClosed && throttles = 0 && unsent.Count > 0 do
            write (unsent.Dequeue())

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
            with :? IOException ->
                close ()
        }

    member _.IsClosed = isClosed
    member _.Close() = close ()

    member _.ProducesInFlight =
        Seq.append unsent (Seq.map fst inFlight) |> Seq.filter _.IsProduce |> Seq.length

    member private _.Prepare<'Request, 'Response
        when 'Request :> IRequest<'Request, 'Response> and 'Response :> IMessage<'Response>>
        (request: 'Request, version: int16, onReply: Reply<'Response> -> unit)
        : Exchange =
        requests <- requests + 1
        let correlationId = requests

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

            if reply.Error = ErrorCode.KafkaStorageError then
                context.Note "storage error"

            reply.Response |> Option.iter (box >> throttle)
            onReply reply

        {
            Frame = Frames.encode context.Name correlationId version request
            IsProduce = 'Request.ApiKey = ProduceRequest.ApiKey
            Finish = finish
        }

    member private this.Open() : Task<unit> =
        let software =
            if context.Library = Java then
                "apache-kafka-java"
            else
                "librdkafka"

        let request =
            ApiVersionsRequest(ClientSoftwareName = software, ClientSoftwareVersion = "1")

        let onVersions (reply: Reply<ApiVersionsResponse>) =
            isReady <- reply.IsAnswered
            flush ()

        task {
            let! connected = context.Connect node.Address
            socket <- Some connected
            write (this.Prepare(request, 3s, onVersions))
            do! receive ()
        }

    /// Queues a request. The first one opens the connection.
    member this.Send<'Request, 'Response
        when 'Request :> IRequest<'Request, 'Response> and 'Response :> IMessage<'Response>>
        (request: 'Request, version: int16, onReply: Reply<'Response> -> unit)
        : unit =
        unsent.Enqueue(this.Prepare(request, version, onReply))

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
