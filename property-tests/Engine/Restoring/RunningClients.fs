/// Clients that keep running while their cluster goes back to a copy.
module Tansu.PropertyTests.Restoring.RunningClients

open System
open Expecto
open Tansu.Engine
open Tansu.Log
open Tansu.Engine.Schemas
open Tansu.Adapters.Stores
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.PropertyTests.Handlers.Desk
open Tansu.PropertyTests.Restoring.World
open Tansu.PropertyTests.Stores.Helpers

let private withSource name (body: World -> Broker -> unit) =
    testCase name (fun () ->
        use world = new World(false)
        use source = new Broker(world, "source")
        source.KeepHistory 60_000L
        source.Create("orders", 1, [])
        body world source)

let private copyOf (world: World) source name isFork =
    world.Copy(source, name, None, isFork) |> ignore
    new Broker(world, name)

/// Asks a source, a restore, a fork and a copy of the restore for something new. All copies are older than that.
let private askAll (world: World) source (ask: Broker -> 'Answer) =
    use restored = copyOf world "source" "restored" false
    use fork = copyOf world "source" "fork" true
    use second = copyOf world "restored" "second" false
    List.map ask [ source; restored; fork; second ]

let private produce (broker: Broker) count =
    for _ in 1..count do
        broker.Produce(broker.Topic "orders", 0, 0uy, "tea")

/// Sends requests to a copy on which no broker runs.
let private withDesk (world: World) name (steps: Desk -> unit) =
    let store = wait (world.Open.Invoke(world.Url name, StoreOptions.Default, none))

    let options =
        ClusterOptions(
            AdvertisedHost = name,
            AdvertisedPort = 9092,
            OpenParent = world.Open,
            TimeProvider = world.Clock
        )

    let desk = wait (Desk.Open(store = store, options = options))

    try
        steps desk
    finally
        finish (desk.Broker.Cluster.DisposeAsync().AsTask())

let private ids = [
    withSource "no two copies give the same producer id" (fun world source ->
        let given =
            askAll world source (fun broker -> wait (broker.Cluster.ProducerIds.NextAsync(patience).AsTask()))

        Expect.equal (List.distinct given) given "the ids"
        Expect.all given (fun id -> id < (1L <<< 53)) "JSON's readers get them right")

    testCase "a store that other tools have put back gives no producer id again" (fun () ->
        let allocate nowMs =
            let context: DecideContext = { NowMs = nowMs; DataObject = null; PayloadPositions = ReadOnlyMemory.Empty }
            let settings: CatalogSettings = { ShardCount = 1; MaxPartitionsPerTopic = 1 }

            match (Catalog.decide settings Catalog.initial (AllocateProducerIds 1000) context).Reply with
            | ProducerIdBlock(first, _) -> first
            | other -> failtest $"{other}"

        Expect.isGreaterThanOrEqual (allocate 1_790_000_000_001L) (allocate 1_790_000_000_000L + 1000L) "a later block")

    withSource "no two copies give one id to different schemas" (fun world source ->
        let size = ref 0

        let given =
            askAll world source (fun broker ->
                size.Value <- size.Value + 1

                [
                    for subject in [ "a"; ":.test:a" ] do
                        let text = $$"""{"type":"fixed","name":"F","size":{{size.Value}}}"""
                        let request = SchemaRequest("AVRO", text, [||])

                        let struct (version, _) =
                            wait (broker.Cluster.Schemas.Registrar.RegisterAsync(subject, request))

                        subject, version.Id
                ])
            |> List.concat

        Expect.equal (List.distinct given) given "the ids"
        Expect.equal given.Head ("a", 1) "the source counts")

    withSource "a producer's retry is no duplicate in a copy, and its lost records are an error" (fun world source ->
        let send (broker: Broker) sequence =
            let builder =
                RecordBatchBuilder(ProducerId = 7L, ProducerEpoch = 0s, BaseSequence = sequence)

            builder.Append(0L, ReadOnlyMemory [| 1uy |], ReadOnlyMemory [| 1uy |], ReadOnlySpan.Empty)
            let bytes, topic = builder.Build(), broker.Topic "orders"

            let batch: BatchToAppend = {
                Partition = { TopicId = topic.Id; Partition = 0 }
                Length = bytes.Length
                LastOffsetDelta = 0
                MaxTimestampMs = 0L
                ProducerId = 7L
                ProducerEpoch = 0s
                BaseSequence = sequence
                Transaction = 0L
                BumpsEpoch = false
            }

            let shard = broker.Cluster.ShardOf(topic, 0)

            match broker.Submit(shard, AppendBatches [| batch |], Payload [| ReadOnlyMemory bytes |]) with
            | BatchesJudged [| Appended(offset, _) |] -> Ok offset
            | BatchesJudged [| Refused refusal |] -> Error refusal
            | other -> failtest $"{other}"

        send source 0 |> ignore
        use copy = copyOf world "source" "copy" false
        Expect.equal (List.map (send copy) [ 0; 5; 1 ]) [ Ok 0L; Error OutOfOrderSequence; Ok 1L ] "the replies")
]

let private consumers = [
    withSource
        "a consumer learns where the records of its leader epoch end, also in a copy of a copy"
        (fun world source ->
            produce source 3

            let firstEpoch =
                use first = copyOf world "source" "first" false
                produce first 2
                world.Copy("first", "second", None, true) |> ignore
                RememberedIds.leaderEpoch first.Cluster.Catalog.EpochStarts

            do
                use second = new Broker(world, "second")
                produce second 4

            withDesk world "second" (fun desk ->
                let metadata: MetadataResponse = wait (desk.Ask(MetadataRequest(Topics = null), 12))
                let topic = metadata.Topics |> Array.find (fun topic -> topic.Name = "orders")
                let epoch = topic.Partitions[0].LeaderEpoch
                Expect.isGreaterThan epoch firstEpoch "the epoch"

                let fetch known offset =
                    let partition =
                        FetchRequest.FetchPartition(
                            CurrentLeaderEpoch = known,
                            FetchOffset = offset,
                            PartitionMaxBytes = 9999
                        )

                    let topics = [| FetchRequest.FetchTopic(Topic = "orders", Partitions = [| partition |]) |]
                    let response: FetchResponse = wait (desk.Ask(FetchRequest(Topics = topics), 12))
                    response.Responses[0].Partitions[0]

                Expect.equal (fetch 0 5L).ErrorCode ErrorCode.FencedLeaderEpoch "a consumer of the source"

                for offset in 0L .. 8L do
                    let bytes = (fetch epoch offset).Records.Joined().ToArray()

                    Expect.equal
                        (Buffers.Binary.BinaryPrimitives.ReadInt32BigEndian(ReadOnlySpan(bytes, 12, 4)))
                        epoch
                        "a batch"

                let endOf asked =
                    let partition =
                        OffsetForLeaderEpochRequest.OffsetForLeaderPartition(
                            CurrentLeaderEpoch = epoch,
                            LeaderEpoch = asked
                        )

                    let topics = [|
                        OffsetForLeaderEpochRequest.OffsetForLeaderTopic(
                            Topic = "orders",
                            Partitions = [| partition |]
                        )
                    |]

                    let response: OffsetForLeaderEpochResponse =
                        wait (desk.Ask(OffsetForLeaderEpochRequest(Topics = topics), 4))

                    response.Topics[0].Partitions[0].EndOffset

                Expect.equal (List.map endOf [ 0; firstEpoch; epoch; epoch + 1 ]) [ 3L; 5L; 9L; -1L ] "the ends"))

    withSource "members of groups that a copy lacks are told to join again" (fun world _ ->
        world.Copy("source", "copy", None, false) |> ignore

        withDesk world "copy" (fun desk ->
            let consumer: ConsumerGroupHeartbeatResponse =
                wait (desk.Ask(ConsumerGroupHeartbeatRequest(GroupId = "a", MemberId = "m", MemberEpoch = 5), 1))

            let share: ShareGroupHeartbeatResponse =
                wait (desk.Ask(ShareGroupHeartbeatRequest(GroupId = "b", MemberId = "m", MemberEpoch = 5), 1))

            let streams: StreamsGroupHeartbeatResponse =
                wait (desk.Ask(StreamsGroupHeartbeatRequest(GroupId = "c", MemberId = "m", MemberEpoch = 5), 0))

            let errors = [ consumer.ErrorCode; share.ErrorCode; streams.ErrorCode ]
            Expect.allEqual errors ErrorCode.UnknownMemberId "the errors"))
]

let private security = [
    let pattern = { Type = ResourceType.Topic; Name = "orders"; Pattern = PatternType.Literal }
    let entry = { Principal = "User:a"; Host = "*"; Operation = Operation.Read; Permission = PermissionType.Allow }

    let copyBefore (world: World) (source: Broker) commands =
        let momentMs = world.Clock.NowMs
        world.Clock.Pass 10L

        for command in commands do
            source.Submit(AlterSecurity(command, false)) |> ignore

        world.Copy("source", "copy", Some momentMs, false) |> ignore
        use copy = new Broker(world, "copy")
        Security.isClosed copy.Cluster.Catalog.Security, (Security.acls copy.Cluster.Catalog.Security).Length

    for how, commands, expected in
        [
            "closed", [ SetClosed true; AddAcls(pattern, [| entry |]) ], (true, 1)
            "given SASL", [ CreateDecoySecret [| 1uy |] ], (true, 0)
            "given ACLs", [ AddAcls(pattern, [| entry |]) ], (false, 1)
        ] do
        withSource $"a copy is secured if its source was {how} after its moment" (fun world source ->
            Expect.equal (copyBefore world source commands) expected "the copy")

    withSource "a copy of a secured moment has the ACLs of that moment" (fun world source ->
        source.Submit(AlterSecurity(AddAcls(pattern, [| entry |]), false)) |> ignore
        let later = AddAcls(pattern, [| { entry with Principal = "User:*" } |])
        Expect.equal (snd (copyBefore world source [ later ])) 1 "the ACLs")
]

let tests = testList "running clients" (ids @ consumers @ security)
