/// Real brokers that are paused or lose their store while requests wait in their sockets.
module Tansu.PropertyTests.Host.StaleRequests

open System
open System.IO
open System.Net.Http
open System.Threading
open Expecto
open Tansu.Client.Operations
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests
open Tansu.PropertyTests.CommandLine
open Tansu.PropertyTests.EndToEnd.RawClients
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.Stores
open Tansu.PropertyTests.Waiting

let private startOn (scratch: Scratch) (endpoint: string) (flags: string) =
    let ports =
        "--listener-url tcp://127.0.0.1:0 --schema-registry-listener-url tcp://127.0.0.1:0"

    let line = $"{ports} --storage-engine s3://test/x {flags}"
    RealBroker.Start(scratch.Path, List.ofArray (line.Split ' '), Map.toList (S3Server.environment endpoint))

let private tool (broker: RealBroker) (line: string) =
    (Running.succeed broker.Bootstrap (List.ofArray (line.Split ' '))).Result

let private pause (broker: RealBroker) =
    broker.Signal "STOP"

    until "all threads have stopped" (fun () ->
        Directory.GetDirectories $"/proc/{broker.ProcessId}/task"
        |> Array.forall (fun thread ->
            try
                File.ReadAllText($"{thread}/stat").Contains ") T "
            with :? IOException ->
                false))

let private outlastTakeover () = Thread.Sleep 2500

let private sent (broker: RealBroker) (bytes: byte array) =
    let client = new RawClient(broker.Bootstrap)
    client.Send(bytes).Wait()
    client

let private produced (client: RawClient) =
    client.Receive<ProduceResponse>(produceVersion).WaitAsync(patience).Result.Responses[0].PartitionResponses[0]

/// Produces one record, with retries as a client makes them. Returns its offset.
let private produce broker topic =
    let attempt () =
        use client = sent broker (produceFrame topic 0 10)
        produced client

    (askUntil patience attempt (fun one -> one.ErrorCode = ErrorCode.None) (fun one -> $"{one.ErrorCode}")).BaseOffset

let private withoutAcks topic =
    let records = RecordBytes(ReadOnlyMemory(Replica.Rig.recordBatch 1 10))
    let data = ProduceRequest.PartitionProduceData(Records = records)
    let topics = [| ProduceRequest.TopicProduceData(Name = topic, PartitionData = [| data |]) |]
    frame (ProduceRequest(Acks = 0s, TimeoutMs = 30_000, TopicData = topics)) produceVersion

let private awaitRecord broker topic =
    use client = sent broker (fetchFrame topic 0 0L 1000 30_000)
    let response = client.Receive<FetchResponse>(fetchVersion).Result
    Expect.equal response.Responses[0].Partitions[0].HighWatermark 1L "the record with acks=0"

let private erasure () =
    let json = OperationJson.Write(Erase() :> ClusterOperation)

    let resource =
        IncrementalAlterConfigsRequest.AlterConfigsResource(
            ResourceType = OperationForm.OperationType,
            ResourceName = string (Guid.NewGuid()),
            Configs = [|
                IncrementalAlterConfigsRequest.AlterableConfig(Name = "operation", Value = json)
            |]
        )

    frame (IncrementalAlterConfigsRequest(Resources = [| resource |])) 0

let private withTwo name flags (body: S3Mock.S3Mock -> RealBroker -> RealBroker -> unit) =
    testCase name (fun () ->
        use scratch = new Scratch()
        use mock = new S3Mock.S3Mock({ S3Mock.ordinary with regions = 2 })
        use first = startOn scratch (mock.Endpoint 0) flags
        tool first "topic create t unacknowledged" |> ignore
        produce first "t" |> ignore
        use second = startOn scratch (mock.Endpoint 1) flags
        body mock first second)

let private cutOffFirst (mock: S3Mock.S3Mock) isCut =
    mock.Rule <-
        fun request ->
            if isCut && request.region = 0 then
                S3Mock.Refuse(500, "InternalError")
            else
                S3Mock.Serve

let private linked = "--link-url tcp://127.0.0.1:0"

let private pausedInFleet _ (sleeper: RealBroker) (other: RealBroker) =
    use http = new HttpClient()
    use old = sent sleeper (produceFrame "t" 0 10)
    produced old |> ignore
    pause sleeper
    old.Send(Array.append (produceFrame "t" 0 10) (withoutAcks "unacknowledged")).Wait()

    use deleting =
        sent sleeper (frame (DeleteTopicsRequest(TopicNames = [| "t" |], TimeoutMs = 30_000)) 3)

    use erasing = sent sleeper (erasure ())
    use registry = new Net.Sockets.TcpClient("127.0.0.1", Uri(sleeper.Registry).Port)
    let body = """{"compatibility":"NONE"}"""

    let head =
        $"PUT /config HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: {body.Length}"

    registry.GetStream().Write(Text.Encoding.ASCII.GetBytes $"{head}\r\nHost: 127.0.0.1\r\n\r\n{body}")
    outlastTakeover ()
    let last = produce other "t"

    use full =
        new StringContent(body.Replace("NONE", "FULL"), Text.Encoding.UTF8, "application/json")

    let config (broker: RealBroker) = Uri(Uri broker.Registry, "/config")
    until "the newer setting is stored" (fun () -> http.PutAsync(config other, full).Result.IsSuccessStatusCode)
    sleeper.Signal "CONT"

    let errors = [
        (produced old).ErrorCode
        deleting.Receive<DeleteTopicsResponse>(3).Result.Responses[0].ErrorCode
        erasing.Receive<IncrementalAlterConfigsResponse>(0).Result.Responses[0].ErrorCode
    ]

    Expect.allEqual errors ErrorCode.RequestTimedOut "the stale requests"
    Expect.isFalse ((new StreamReader(registry.GetStream())).ReadToEnd().Contains "200 OK") "the stale setting"
    Expect.stringContains (http.GetStringAsync(config sleeper).Result) "FULL" "the setting"
    Expect.equal (produce sleeper "t") (last + 1L) "the next offset, on a new connection"
    awaitRecord other "unacknowledged"

let tests =
    Tier.all
    <| testList "stale requests" [
        withTwo "of every kind are dropped by a paused broker with links" linked pausedInFleet
        withTwo "of every kind are dropped by a paused broker without links" "--link-url none" pausedInFleet

        withTwo "are dropped by a broker that was cut off from the store" "--link-url none" (fun mock first second ->
            cutOffFirst mock true
            use client = sent first (produceFrame "t" 0 10)
            outlastTakeover ()
            let last = produce second "t"
            cutOffFirst mock false
            Expect.equal (produced client).ErrorCode ErrorCode.RequestTimedOut "the stale record"
            Expect.equal (produce first "t") (last + 1L) "the next offset")

        testCase "at a lone broker are only those of clients that hung up" (fun () ->
            use scratch = new Scratch()
            use broker = start scratch
            tool broker "topic create t unacknowledged" |> ignore
            pause broker

            for request in [ produceFrame "t" 0 10; withoutAcks "unacknowledged" ] do
                (sent broker request :> IDisposable).Dispose()

            use retry = sent broker (produceFrame "t" 0 10)
            outlastTakeover ()
            broker.Signal "CONT"
            Expect.equal (produced retry).BaseOffset 0L "the retry"
            awaitRecord broker "unacknowledged"
            Expect.equal (produce broker "t") 1L "the next offset")

        withTwo "do not pile up at a broker without store and peers, which is unhealthy" $"{linked} --rack a"
        <| fun mock first second ->
            // A broker learns the racks of others only over links.
            until "the brokers are linked" (fun () ->
                use client = sent first (frame (MetadataRequest(Topics = [||])) 4)
                [ for one in client.Receive<MetadataResponse>(4).Result.Brokers -> one.Rack ] = [ "a"; "a" ])

            pause second
            cutOffFirst mock true
            first.Until("unhealthy", fun () -> first.Log.Contains "cut off from the store and the other brokers")
            cutOffFirst mock false
            first.Until("healthy", fun () -> first.Log.Contains "is healthy again")
    ]
