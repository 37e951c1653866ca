/// Posts to the HTTP listener of a real broker, and reads the records back with librdkafka.
module Tansu.PropertyTests.EndToEnd.PostRig

open System
open System.Net.Http
open System.Text
open System.Text.Json.Nodes
open System.Text.RegularExpressions
open Confluent.Kafka
open Expecto
open Tansu.PropertyTests.EndToEnd.RealBroker

let withHttp = [ "--http-listener-url"; "tcp://127.0.0.1:0" ]

let asJson = "Content-Type", "application/vnd.kafka.json.v2+json"

let asBinary = "Content-Type", "application/vnd.kafka.binary.v2+json"

/// The header for `USER:PASSWORD`.
let basic (login: string) =
    "Authorization", "Basic " + Convert.ToBase64String(Encoding.UTF8.GetBytes login)

let private http =
    new HttpClient(
        new SocketsHttpHandler(UseProxy = false, RequestHeaderEncodingSelector = fun _ _ -> Encoding.UTF8),
        Timeout = patience
    )

/// The URL of a broker's HTTP listener.
let listenerOf (broker: RealBroker) =
    Regex.Match(broker.Log, @"Producing over HTTP on .* at (\S+)").Groups[1].Value

type Posted = {
    status: int
    text: string
    retryAfter: TimeSpan option
} with

    member this.Json = JsonNode.Parse this.text

    /// The partition and offset of each record; None for one that was not stored.
    member this.Places = [
        for place in this.Json["offsets"].AsArray() ->
            match place["offset"] with
            | null -> None
            | offset -> Some(int place["partition"], int64 offset)
    ]

let sendAsync (method: string) (url: string) (headers: (string * string) list) (body: byte array) =
    task {
        use request =
            new HttpRequestMessage(HttpMethod method, url, Content = new ByteArrayContent(body))

        for name, value in headers do
            if not (request.Headers.TryAddWithoutValidation(name, value)) then
                request.Content.Headers.TryAddWithoutValidation(name, value) |> ignore

        use! response = http.SendAsync request
        let! text = response.Content.ReadAsStringAsync()

        return {
            status = int response.StatusCode
            text = text
            retryAfter = response.Headers.RetryAfter |> Option.ofObj |> Option.map _.Delta.Value
        }
    }

let postBytes (broker: RealBroker) (path: string) headers body =
    (sendAsync "POST" (listenerOf broker + path) headers body).Result

let post broker path headers (body: string) =
    postBytes broker path headers (Encoding.UTF8.GetBytes body)

/// Returns the places of records that must have been stored.
let stored (posted: Posted) =
    Expect.equal posted.status 200 posted.text
    List.map Option.get posted.Places

let expectError (status: int, code: int, reason: string) (posted: Posted) =
    Expect.equal (posted.status, int posted.Json["error_code"]) (status, code) posted.text
    Expect.stringContains (string posted.Json["message"]) reason "the message"

/// Reads all records of a topic, by their partition and offset.
let recordsOf (broker: RealBroker) (topic: string) =
    let config =
        ConsumerConfig(
            BootstrapServers = broker.Bootstrap,
            GroupId = "reader",
            EnableAutoCommit = false,
            EnablePartitionEof = true
        )

    use consumer = ConsumerBuilder<byte array, byte array>(config).Build()
    use admin = DependentAdminClientBuilder(consumer.Handle).Build()
    let count = admin.GetMetadata(topic, patience).Topics[0].Partitions.Count

    consumer.Assign [
        for partition in 0 .. count - 1 -> TopicPartitionOffset(topic, Partition partition, Offset.Beginning)
    ]

    let ended = Collections.Generic.HashSet<int>()

    Map [
        while ended.Count < count do
            match consumer.Consume patience with
            | null -> failtest $"the end of {topic} was not reached"
            | record when record.IsPartitionEOF -> ended.Add record.Partition.Value |> ignore
            | record -> (record.Partition.Value, record.Offset.Value), record.Message
    ]

/// The text of a key or value; None for null.
let textOf (bytes: byte array) =
    bytes |> Option.ofObj |> Option.map Encoding.UTF8.GetString
