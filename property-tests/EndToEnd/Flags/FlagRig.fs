/// Rows of the table of flags, and the broker and client with which a row looks for its flag's effect.
module Tansu.PropertyTests.EndToEnd.FlagRig

open System
open System.Buffers.Binary
open System.Diagnostics
open System.IO
open System.Net
open System.Net.Http
open System.Net.Sockets
open System.Text.RegularExpressions
open System.Threading
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Waiting

/// Flag with the test of its effect.
[<NoComparison; NoEquality>]
type Row = { flag: string; test: Test }

/// Makes a row. `check` gets a function that turns a value into arguments for the broker.
let row (flag: string) (effect: string) (check: (string -> string list) -> unit) = {
    flag = flag
    test = testCase $"{flag} {effect}" (fun () -> check (fun value -> [ flag; value ]))
}

/// Waits for a condition. The wait is shorter than the default of each time that a row shortens.
let soon what isSo =
    untilWithin (TimeSpan.FromSeconds 15.0) what isSo

/// Checks that an action takes at least this time, less a tenth for coarse timers.
let takesAtLeast (leastMs: int) (action: unit -> unit) =
    let clock = Stopwatch.StartNew()
    action ()
    Expect.isGreaterThanOrEqual (int clock.ElapsedMilliseconds) (leastMs * 9 / 10) "milliseconds"

/// Connection, with or without TLS, whose calls block. They throw an IOException if the broker has closed it.
type Caller(stream: Stream) =
    member _.Send(frame: byte array) = stream.Write(frame, 0, frame.Length)

    member this.Ask<'Response when 'Response :> IMessage<'Response>>(frame: byte array) : 'Response =
        let read count =
            let bytes = Array.zeroCreate<byte> count
            stream.ReadExactlyAsync(bytes, 0, count).AsTask().WaitAsync(patience).GetAwaiter().GetResult()
            bytes

        this.Send frame
        let length = BinaryPrimitives.ReadInt32BigEndian(ReadOnlySpan(read 4))
        // The version follows the request's length and API key.
        let version = BinaryPrimitives.ReadInt16BigEndian(ReadOnlySpan(frame, 6, 2))
        RawClients.decode<'Response> (ReadOnlyMemory(read length)) (int version)

    /// Asks for the topic `t`, which creates it if the broker allows that.
    member this.Metadata() =
        let topics = [| MetadataRequest.MetadataRequestTopic(Name = "t") |]
        this.Ask<MetadataResponse>(RawClients.frame (MetadataRequest(Topics = topics, AllowAutoTopicCreation = true)) 9)

    /// Returns the error of the topic `t` in Metadata.
    member this.TopicError() = this.Metadata().Topics[0].ErrorCode

    /// Produces a record of this size to the topic `t`.
    member this.Produce(valueBytes: int) =
        this.Metadata() |> ignore
        let response = this.Ask<ProduceResponse>(RawClients.produceFrame "t" 0 valueBytes)
        Expect.equal response.Responses[0].PartitionResponses[0].ErrorCode ErrorCode.None "produced"

/// Returns the result of an exchange, or None if the broker closes the connection.
let answerOf (exchange: unit -> 'Result) =
    try
        Some(exchange ())
    with
    | :? IOException
    | :? Security.Authentication.AuthenticationException -> None

let isServed (exchange: unit -> 'Result) = (answerOf exchange).IsSome

/// Real broker with these flags. Its other settings are environment variables, over which a flag takes precedence.
type FlaggedBroker(flags: string list, ?variables: (string * string) list, ?command: string list) =
    let scratch = new Scratch()
    let sockets = ResizeArray<Socket>()
    let http = new HttpClient(Timeout = patience)

    let usual = [
        "LISTENER_URL", "tcp://127.0.0.1:0"
        "METRICS_LISTENER_URL", "tcp://127.0.0.1:0"
        "STORAGE_ENGINE", "memory://"
    ]

    let broker =
        RealBroker.Start(scratch.Path, flags, usual @ defaultArg variables [], ?command = command)

    member _.Process = broker

    /// Opens a connection from this loopback address. It stays open as long as the broker runs.
    member _.Open(source: string) : Stream =
        let socket =
            new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp, NoDelay = true)

        sockets.Add socket
        socket.Bind(IPEndPoint(IPAddress.Parse source, 0))
        socket.Connect(IPEndPoint.Parse broker.Bootstrap)
        new NetworkStream(socket)

    member this.Connect() = Caller(this.Open "127.0.0.1")

    member _.MetricsPort =
        int (Regex.Match(broker.Log, @"Metrics and health on tcp://[^\s""]*:(\d+)").Groups[1].Value)

    /// Returns the status and the text of a page of the metrics port.
    member this.Page(path: string) =
        use response = http.GetAsync($"http://127.0.0.1:{this.MetricsPort}{path}").Result
        response.StatusCode, response.Content.ReadAsStringAsync().Result

    /// Returns the value of a metric without labels.
    member this.Metric(name: string) =
        float (Regex.Match(snd (this.Page "/metrics"), $@"(?m)^{name} (\S+)$").Groups[1].Value)

    interface IDisposable with
        member _.Dispose() =
            (broker :> IDisposable).Dispose()
            sockets |> Seq.iter _.Dispose()
            http.Dispose()
            (scratch :> IDisposable).Dispose()

/// Makes a row that checks one broker, which has the flag with this value, and these environment variables.
let brokerRow flag (value: string) (variables: (string * string) list) effect (check: FlaggedBroker -> unit) =
    row flag effect (fun given ->
        use broker = new FlaggedBroker(given value, variables)
        check broker)
