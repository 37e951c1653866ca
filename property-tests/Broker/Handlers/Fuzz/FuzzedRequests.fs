/// Valid requests of every API with a few changes, one after the other at the same broker. The broker answers or
/// closes the connection, in bounded memory. Afterwards it serves other clients, compacts, and starts again.
module Tansu.PropertyTests.Fuzz.FuzzedRequests

open System
open System.Threading.Tasks
open Expecto
open Tansu.Engine
open Tansu.Log
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.Broker.Network
open Tansu.Broker.Settings
open Tansu.PropertyTests
open Tansu.PropertyTests.Codec
open Tansu.PropertyTests.Domain
open Tansu.PropertyTests.Handlers
open Tansu.PropertyTests.Handlers.Desk

/// The budgets of `--memory-limit 256MiB`.
let private heapBytes = 128L <<< 20

let openDesk (space: MemorySpace) =
    Desk.Open(
        BrokerSettings(MessageMemoryBytes = heapBytes / 4L, FetchMemoryBytes = heapBytes / 8L),
        store = new MemoryStore(space, StoreOptions.Default),
        options =
            ClusterOptions(
                AdvertisedHost = "localhost",
                AdvertisedPort = 9092,
                StateBytes = heapBytes / 8L * 3L,
                GroupInitialRebalanceDelay = TimeSpan.Zero
            )
    )

/// Changes fields of a request, and sometimes its version or its bytes.
let private mutated (random: Random) (valid: ValidRequests.ValidRequest) =
    let model = MessagesModel.named $"{valid.Api}Request"
    let _, _, _, firstFlexible = model.statics

    let headerVersion (version: int16) =
        if version >= firstFlexible then 2s else 1s

    let mutable reader =
        KafkaReader(ReadOnlyMemory valid.Frame, KafkaReader.DefaultMaxElements)

    let header = RequestHeader.Read(&reader, headerVersion (int16 valid.Frame[3]))
    let request = model.read reader.Rest header.RequestApiVersion
    Mutations.ofFields random request

    match random.Next 8 with
    | 0 -> header.RequestApiVersion <- int16 (Mutations.pick random (MessagesModel.versionsOf model))
    | 1 -> header.ClientId <- Mutations.pick random [ ""; String('c', 32_767); String('\u001A', 20_000) ]
    | _ -> ()

    let written =
        Mutations.tryWrite (fun writer ->
            header.Write(writer, headerVersion header.RequestApiVersion)
            model.write writer request header.RequestApiVersion)

    match written with
    | Some frame when random.Next 8 > 0 -> frame
    | _ -> Mutations.ofBytes random [] (defaultArg written valid.Frame)

/// Sends a frame on a new connection. The broker may close it, but neither fail, hang, nor take much memory.
let private send (desk: Desk) (api: string) (frame: byte array) =
    task {
        let before = GC.GetTotalAllocatedBytes false

        try
            let! _ = desk.Connect().Send(frame).WaitAsync patience
            ()
        with
        | :? CloseConnectionException -> ()
        | failure -> failtest $"{api} of {Mutations.show frame}: {failure}"

        if GC.GetTotalAllocatedBytes false - before > heapBytes then
            failtest $"{api} of {Mutations.show frame} has allocated more than the heap of a small broker"

        if desk.Broker.Cluster.Completion.IsCompleted then
            failtest $"{api} of {Mutations.show frame} has ended the broker: {desk.Broker.Cluster.Completion.Exception}"
    }

/// Asks for all that the broker lists. No client may have stored something that others cannot be told.
let private expectListed (desk: Desk) =
    let ask (frame: byte array) =
        task {
            try
                let! _ = desk.Connect().Send(frame).WaitAsync patience
                ()
            with :? CloseConnectionException as refused when refused.Message.Contains "--memory-limit" ->
                ()
        }

    task {
        let groups =
            Array.ofSeq desk.Broker.Cluster.Shards[0].Replica.Current.State.Groups.Keys

        do! ask (frameOf (MetadataRequest(Topics = null)) 12)
        do! ask (frameOf (ListGroupsRequest()) 4)
        do! ask (frameOf (DescribeGroupsRequest(Groups = groups)) 5)
        do! ask (frameOf (ListTransactionsRequest()) 0)

        do!
            ask (
                frameOf
                    (DescribeAclsRequest(
                        ResourceTypeFilter = 1y,
                        PatternTypeFilter = 1y,
                        Operation = 1y,
                        PermissionType = 1y
                    ))
                    3
            )

        do! ask (frameOf (DescribeClientQuotasRequest()) 1)
        do! ask (frameOf (DescribeUserScramCredentialsRequest(Users = null)) 0)
        do! ask (frameOf (fetch "__consumer_offsets" [ for index in 0..49 -> wanted index 0L 1_000_000 ]) 11)

        for group in groups do
            do! ask (frameOf (OffsetFetchRequest(GroupId = group, Topics = null)) 7)

        for topic in desk.Broker.Cluster.Catalog.TopicsByName.Keys do
            let resource =
                DescribeConfigsRequest.DescribeConfigsResource(ResourceType = 2y, ResourceName = topic)

            do! ask (frameOf (DescribeConfigsRequest(Resources = [| resource |], IncludeSynonyms = true)) 4)
            do! ask (frameOf (fetch topic [ wanted 0 0L 1_000_000 ]) 11)

            for timestamp in [ -3L; 1L; Int64.MaxValue ] do
                let partitions = [| ListOffsetsRequest.ListOffsetsPartition(Timestamp = timestamp) |]
                let topics = [| ListOffsetsRequest.ListOffsetsTopic(Name = topic, Partitions = partitions) |]
                do! ask (frameOf (ListOffsetsRequest(ReplicaId = -1, Topics = topics)) 7)
    }

let private expectSnapshot (codec: ILogCodec<'State, 'Event>) (state: 'State) =
    let entries = EntryCodec(codec, "log")
    use snapshot = entries.EncodeSnapshot(Published(state, 1L, 0L))
    entries.DecodeSnapshot(ReadOnlyMemory(snapshot.ToArray())) |> ignore

/// Runs each round on a new broker, and checks afterwards what must hold whatever clients have sent.
let private sessionTest name (rounds: int) (session: Random -> Desk -> Task<unit>) =
    testCaseTask name (fun () ->
        task {
            for seed in Mutations.rounds rounds do
                let space = MemorySpace()
                use! desk = openDesk space
                let cluster = desk.Broker.Cluster
                do! session (Random seed) desk
                do! expectListed desk
                expectSnapshot (ShardCodec()) cluster.Shards[0].Replica.Current.State
                expectSnapshot (CatalogCodec { ShardCount = 1; MaxPartitionsPerTopic = 100_000 }) cluster.Catalog

                for _ in 1..2 do
                    do! cluster.HousekeepAsync().WaitAsync patience

                Expect.equal desk.Broker.Messages.HeldBytes 0L "the memory of requests is free"
                use! next = openDesk space
                next.Stop()
                do! expectListed next
        })

let private requests =
    sessionTest "requests of every API" 8 (fun random desk ->
        task {
            let! things = ValidRequests.createThings desk

            // End waits at once, since a changed request may ask for a very long one.
            desk.Stop()

            for valid in ValidRequests.requestsFor things do
                for _ in 1..4 do
                    do! send desk valid.Api (mutated random valid)

                do! send desk valid.Api valid.Frame
        })

let private produceFrame (topic: string) (acks: int16) (records: byte array) version =
    let partition =
        ProduceRequest.PartitionProduceData(Records = RecordBytes(ReadOnlyMemory records))

    let topics = [|
        ProduceRequest.TopicProduceData(Name = topic, PartitionData = [| partition; partition |])
    |]

    frameOf (ProduceRequest(Acks = acks, TimeoutMs = 20_000, TopicData = topics)) version

let private batches =
    sessionTest "batches, on their way through recompression, searches and compaction" 3 (fun random desk ->
        task {
            let topics = [
                "plain", []
                "compacted",
                [
                    "cleanup.policy", "compact"
                    "segment.ms", "1"
                    "min.cleanable.dirty.ratio", "0"
                ]
                "recompressed",
                [
                    "compression.type", Mutations.pick random [ "uncompressed"; "gzip"; "snappy"; "lz4"; "zstd" ]
                ]
            ]

            for name, configs in topics do
                let! _ = desk.Create(name, 1, configs)

                for _ in 1..100 do
                    let codec =
                        Mutations.pick random (List.ofArray (Enum.GetValues<CompressionCodec>()))

                    let valid = batchAt codec (DateTimeOffset.UtcNow.ToUnixTimeMilliseconds()) 3 20

                    if random.Next 3 > 0 then
                        do! send desk "Produce" (produceFrame name -1s (Mutations.ofBatch random valid) 9)
                    else
                        // The broker does not read the records of a mirror's copies, so compaction meets them first.
                        let next = desk.Partition(name, 0).HighWatermark
                        RecordBatchEditor.SetBaseOffset(Span valid, next)
                        CopiedBatches.Adopt(Span valid) |> ignore

                        let copy =
                            Array.append (CopiedBatches.Prefix(next, 0L)) (Mutations.ofBatch random valid)

                        do! send desk "Produce" (produceFrame name CopiedBatches.Acks copy 9)

            desk.Stop()
        })

/// Returns the version and the partitions of a produce request; none if it is malformed.
let private partitionsOf (frame: byte array) =
    try
        let mutable reader =
            KafkaReader(ReadOnlyMemory frame, KafkaReader.DefaultMaxElements)

        let header =
            RequestHeader.Read(&reader, (if frame.Length > 3 && frame[3] >= 9uy then 2s else 1s))

        let request = ProduceRequest.Read(&reader, header.RequestApiVersion)

        Some(
            header.RequestApiKey,
            request.Acks,
            [
                for topic in request.TopicData -> topic.Name, topic.TopicId, topic.PartitionData |> Array.map _.Index
            ]
        )
        |> Option.filter (fun (apiKey, _, _) -> apiKey = 0s)
    with :? KafkaFormatException ->
        None

let private outlines =
    testCase "produce requests that are too large: the outline names what the request names"
    <| fun () ->
        let outline = Array.zeroCreate<byte> 8192

        for seed in Mutations.rounds 2000 do
            let random = Random seed

            let frame =
                Mutations.ofBytes random [] (produceFrame "a" -1s [| 1uy; 2uy; 3uy |] (random.Next(3, 14)))

            let taken = ref 0

            let take (most: int) =
                let piece = ReadOnlyMemory(frame, taken.Value, random.Next(1, most + 1))
                taken.Value <- taken.Value + piece.Length
                ValueTask<ReadOnlyMemory<byte>> piece

            let isRead =
                ProduceOutline(Memory outline, frame.Length, Func<_, _> take).TryReadAsync().Result

            if (partitionsOf frame).IsSome then
                Expect.isTrue (isRead && taken.Value = frame.Length) (Mutations.show frame)
                Expect.equal (partitionsOf outline) (partitionsOf frame) (Mutations.show frame)

let private unwritable =
    deskTest "a command whose event cannot be written fails alone" (fun desk ->
        task {
            let groups = desk.Broker.Cluster.Shards[0].Groups
            let commit = CommitOffsets(GroupGiven.simpleCommit [ GroupGiven.offset 1 0 1L ])
            let tooLong = groups.AskAsync(String('g', 40_000), commit, patience)
            let! reply = groups.AskAsync("g", commit, patience)
            Expect.isTrue reply.IsOffsetsJudged "the next command"
            Expect.throwsT<KafkaFormatException> (fun () -> tooLong.GetAwaiter().GetResult() |> ignore) "refused"
        })

// The tests count the allocations of the whole process, so they run alone.
let tests =
    testSequenced
    <| testList "requests" [ Tier.ci requests; Tier.ci batches; outlines; unwritable ]
