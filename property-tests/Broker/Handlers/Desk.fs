/// Broker on a memory store, for tests of single requests. They are sent and answered as bytes, but without a socket.
module Tansu.PropertyTests.Handlers.Desk

open System
open System.Threading
open System.Threading.Tasks
open Expecto
open Serilog
open Tansu.Engine
open Tansu.Adapters.Stores
open Tansu.Broker.Core
open Tansu.Broker.Handlers
open Tansu.Broker.Network
open Tansu.Host.Network
open Tansu.Broker.Requests
open Tansu.Broker.Settings
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records

let patience = TimeSpan.FromSeconds 20.0

/// Waits for a condition, and returns how long that took. A standstill of the whole process counts as 100 ms at most.
let timeUntil (time: TimeProvider) (isDone: unit -> bool) : Task<TimeSpan> =
    task {
        let mutable took = TimeSpan.Zero

        while not (isDone ()) do
            let begun = time.GetTimestamp()
            do! Task.Delay(TimeSpan.FromMilliseconds 10.0, time)
            took <- took + min (time.GetElapsedTime begun) (TimeSpan.FromMilliseconds 100.0)

        return took
    }

let private decode<'Response when 'Response :> IMessage<'Response>> (bytes: byte array) isFlexible version =
    let mutable reader =
        KafkaReader(ReadOnlyMemory bytes, KafkaReader.DefaultMaxElements)

    Expect.equal (reader.ReadInt32()) 77 "correlation id"

    if isFlexible && 'Response.ApiKey <> 18s then
        reader.SkipTags()

    let response = 'Response.Read(&reader, version)
    reader.RequireEnd()
    response

/// Writes a request with its header.
let frameOf<'Request when 'Request :> IMessage<'Request>> (request: 'Request) (version: int) =
    use writer = new KafkaWriter()
    let isFlexible = int16 version >= 'Request.FirstFlexibleVersion

    let header =
        RequestHeader(RequestApiKey = 'Request.ApiKey, RequestApiVersion = int16 version, CorrelationId = 77)

    header.Write(writer, (if isFlexible then 2s else 1s))
    request.Write(writer, int16 version)
    writer.ToArray()

let produceRequest (transactionalId: string) (topic: string) (batches: (int * byte array) list) =
    ProduceRequest(
        TransactionalId = transactionalId,
        Acks = -1s,
        TimeoutMs = 20_000,
        TopicData = [|
            ProduceRequest.TopicProduceData(
                Name = topic,
                PartitionData = [|
                    for partition, batch in batches ->
                        ProduceRequest.PartitionProduceData(
                            Index = partition,
                            Records = RecordBytes(ReadOnlyMemory batch)
                        )
                |]
            )
        |]
    )

/// Broker with one connection to it, by the listener "outside".
type Desk private (broker: BrokerCore, handlers: ApiTable, stopping: CancellationTokenSource) =
    let log = LoggerConfiguration().CreateLogger()
    let dispatcher = RequestDispatcher(handlers, log, Quotas = broker.Quotas)

    let connection =
        ConnectionInfo(1L, "test", "outside", stopping.Token, TimeProvider = broker.TimeProvider)

    let mutable budget = RequestBudget(NetworkOptions())
    let mutable disconnects = 0

    /// Connects to a broker that has been started.
    static member Of(broker: BrokerCore) : Desk =
        Desk(broker, HandlerList.Create broker, new CancellationTokenSource())

    static member Open
        (
            ?settings: BrokerSettings,
            ?time: TimeProvider,
            ?store: IStore,
            ?options: ClusterOptions,
            ?measures: StoreMeasures,
            ?authorizer: IAuthorizer,
            ?acls: AclSettings,
            ?log: ILogger
        ) =
        task {
            let store =
                store
                |> Option.defaultWith (fun () -> new MemoryStore(MemorySpace(), StoreOptions.Default))

            let options =
                defaultArg
                    options
                    (ClusterOptions(
                        AdvertisedHost = "localhost",
                        AdvertisedPort = 9092,
                        GroupInitialRebalanceDelay = Tansu.CommandLine.BrokerFlags.GroupInitialRebalanceDelay.Default
                    ))

            let! cluster = Cluster.OpenAsync(store, options, CancellationToken.None)

            let broker =
                BrokerCore(
                    cluster,
                    defaultArg settings (BrokerSettings()),
                    log |> Option.defaultWith (fun () -> LoggerConfiguration().CreateLogger()),
                    defaultArg time TimeProvider.System,
                    StoreMeasures = (measures |> Option.toObj),
                    Authorizer =
                        match acls with
                        | Some settings -> AclAuthorizer(settings, (fun () -> cluster.Catalog)) :> IAuthorizer
                        | None -> defaultArg authorizer (AllowEverything())
                )

            return Desk.Of broker
        }

    member _.Broker = broker
    member _.Handlers = handlers

    /// The memory for the bytes of requests. Each connection has its own, unless a test shares one.
    member _.Requests
        with get () = budget
        and set value = budget <- value

    /// Number of replies after which a real connection would have been closed.
    member _.Disconnects = disconnects

    /// Opens another connection to the broker.
    member _.Connect() = Desk(broker, handlers, stopping)

    /// Closes the sending side of the client.
    member _.HalfClose() =
        connection.IsClientGone <- fun () -> true

    /// The user of the next requests.
    member _.Principal
        with get () = connection.Principal
        and set value = connection.Principal <- value

    /// Returns the broker's state of a partition.
    member _.Partition(topic: string, partition: int) =
        let topic = broker.Topics.Find topic
        broker.Cluster.ShardOf(topic, partition).Partition({ TopicId = topic.Id; Partition = partition })

    /// Returns the task for which the connection waits before it takes its next request.
    member _.UntilNext() : Task =
        match connection.TakeHold() with
        | null -> Task.CompletedTask
        | hold -> hold

    /// Begins to stop the broker, which answers its long polls.
    member _.Stop() = stopping.Cancel()

    /// Sends a request as bytes. Returns the reply, or null if there is none.
    member _.Send(frame: byte array) =
        task {
            let! buffer = FrameBuffer.RentAsync(budget, frame.Length, CancellationToken.None)
            let mutable sent = 0

            while not buffer.IsComplete do
                if buffer.NeedsGrowth then
                    do! buffer.GrowAsync CancellationToken.None

                let next = frame.AsMemory(sent, buffer.Free.Length)
                next.CopyTo buffer.Free
                buffer.Advance next.Length
                sent <- sent + next.Length

            let! reply = dispatcher.ProcessAsync(connection, buffer, CancellationToken.None)

            match reply with
            | null ->
                buffer.Dispose()
                return null
            | reply ->
                let bytes = [| for segment in reply.Frame -> segment.ToArray() |] |> Array.concat

                if reply.EndsConnection then
                    disconnects <- disconnects + 1

                reply.Dispose()
                buffer.Dispose()
                // Leave out the length.
                return bytes[4..]
        }

    /// Sends a request in this version. Returns the response, or null if there is none.
    member this.Ask<'Request, 'Response
        when 'Request :> IMessage<'Request>
        and 'Response: not struct
        and 'Response: null
        and 'Response :> IMessage<'Response>>
        (request: 'Request, version: int)
        =
        task {
            let! bytes = this.Send(frameOf request version)

            match bytes with
            | null -> return null
            | bytes -> return decode<'Response> bytes (int16 version >= 'Request.FirstFlexibleVersion) (int16 version)
        }

    /// Creates a topic. Returns its id.
    member this.Create(name: string, partitions: int, configs: (string * string) list) =
        task {
            let request =
                CreateTopicsRequest(
                    Topics = [|
                        CreateTopicsRequest.CreatableTopic(
                            Name = name,
                            NumPartitions = partitions,
                            ReplicationFactor = -1s,
                            Configs = [|
                                for name, value in configs ->
                                    CreateTopicsRequest.CreatableTopicConfig(Name = name, Value = value)
                            |]
                        )
                    |]
                )

            let! response = this.Ask<_, CreateTopicsResponse>(request, 7)
            Expect.equal response.Topics[0].ErrorCode ErrorCode.None "created"
            return response.Topics[0].TopicId
        }

    /// Produces a batch to each of these partitions. Returns the partitions' answers in order.
    member this.Produce(topic: string, batches: (int * byte array) list, ?acks: int16) =
        task {
            let request = produceRequest null topic batches
            request.Acks <- defaultArg acks -1s
            let! response = this.Ask<_, ProduceResponse>(request, 9)

            match response with
            | null -> return []
            | response -> return List.ofArray response.Responses[0].PartitionResponses
        }

    interface IAsyncDisposable with
        member _.DisposeAsync() = broker.DisposeAsync()

/// Runs a test on a new broker.
let deskTest name (body: Desk -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            let! desk = Desk.Open()
            do! body desk
            do! (desk :> IAsyncDisposable).DisposeAsync()
        })

let private timestamp = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()

/// Creates a batch of records with keys. Record n is n milliseconds later than the first.
let batchAt (codec: CompressionCodec) (first: int64) (records: int) (valueBytes: int) =
    let builder = RecordBatchBuilder(Codec = codec)

    for index in 0 .. records - 1 do
        builder.Append(
            first + int64 index,
            ReadOnlyMemory [| byte index |],
            ReadOnlyMemory(Array.create valueBytes 1uy),
            ReadOnlySpan.Empty
        )

    builder.Build()

let batch records =
    batchAt CompressionCodec.None timestamp records 20

/// Partition as a fetch request asks for it.
let wanted partition offset maxBytes =
    FetchRequest.FetchPartition(Partition = partition, FetchOffset = offset, PartitionMaxBytes = maxBytes)

let fetch (topic: string) (partitions: FetchRequest.FetchPartition list) =
    FetchRequest(
        MaxWaitMs = 0,
        MinBytes = 1,
        Topics = [|
            FetchRequest.FetchTopic(Topic = topic, Partitions = Array.ofList partitions)
        |]
    )

/// Returns the base offsets of the batches in a partition's answer.
let baseOffsets (data: FetchResponse.PartitionData) =
    let offsets = ResizeArray()
    let mutable batches = (RecordBatches(data.Records.Joined())).GetEnumerator()

    while batches.MoveNext() do
        offsets.Add(batches.Current.Header.BaseOffset)

    List.ofSeq offsets
