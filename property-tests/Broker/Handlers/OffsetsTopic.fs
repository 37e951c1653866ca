/// `__consumer_offsets` as tools that watch consumer lag read it, and what clients may do with Kafka's internal
/// topics.
module Tansu.PropertyTests.Handlers.OffsetsTopic

open System
open System.Collections.Immutable
open System.Threading
open System.Threading.Tasks
open Expecto
open Tansu.Engine.Groups
open Tansu.Log
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.Codec.Records
open Tansu.Domain
open Tansu.PropertyTests.Domain
open Tansu.PropertyTests.Handlers.Desk

let private offsets = "__consumer_offsets"

/// Formats a record as Kafka's OffsetsMessageFormatter and GroupMetadataMessageFormatter do.
let private told (key: ReadOnlyMemory<byte>) (value: ReadOnlyMemory<byte>) =
    let mutable key = KafkaReader(key, KafkaReader.DefaultMaxElements)
    let mutable value = KafkaReader(value, KafkaReader.DefaultMaxElements)
    let kind = key.ReadInt16()
    let version = value.ReadInt16()
    let group = key.ReadString false

    let text =
        if kind = 1s then
            let topic = key.ReadString false
            let partition = key.ReadInt32()
            let offset = value.ReadInt64()
            let epoch = value.ReadInt32()
            let metadata = value.ReadString false
            value.ReadInt64() |> ignore

            $"{{\"type\":1,\"group\":\"{group}\",\"topic\":\"{topic}\",\"partition\":{partition}}} {{\"version\":{version},\"offset\":{offset},\"leaderEpoch\":{epoch},\"metadata\":\"{metadata}\"}}"
        else
            let protocolType = value.ReadString false
            let generation = value.ReadInt32()
            let protocol = value.ReadNullableString false
            let leader = value.ReadNullableString false
            value.ReadInt64() |> ignore

            let members = value.ReadInt32()

            $"{{\"type\":{kind},\"group\":\"{group}\"}} {{\"version\":{version},\"protocolType\":\"{protocolType}\",\"generation\":{generation},\"protocol\":\"{protocol}\",\"leader\":\"{leader}\",\"members\":{members}}}"

    text

let private tombstoneOf (key: ReadOnlyMemory<byte>) =
    let mutable key = KafkaReader(key, KafkaReader.DefaultMaxElements)

    if key.ReadInt16() = 1s then
        let group = key.ReadString false
        let topic = key.ReadString false
        let partition = key.ReadInt32()
        $"no {group} {topic}-{partition}"
    else
        "no " + key.ReadString false

/// Returns the offsets and formatted texts of all records.
let private all (records: RecordBytes) =
    let found = ResizeArray()

    for index in 0 .. records.Count - 1 do
        let mutable batches = (RecordBatches(records[index])).GetEnumerator()

        while batches.MoveNext() do
            use reader =
                new RecordReader(records[index].Slice(batches.Current.Position, batches.Current.TotalLength))

            let mutable each = reader.GetEnumerator()

            while each.MoveNext() do
                let record = each.Current

                if record.Value.HasValue then
                    found.Add((record.Offset, told record.Key.Value record.Value.Value))
                else
                    found.Add((record.Offset, tombstoneOf record.Key.Value))

    List.ofSeq found

let private partitionOf group = InternalTopics.PartitionOf(group, 0, 1)

let private commit (desk: Desk) group topic (offset: int64) =
    task {
        let request =
            OffsetCommitRequest(
                GroupId = group,
                GenerationIdOrMemberEpoch = -1,
                Topics = [|
                    OffsetCommitRequest.OffsetCommitRequestTopic(
                        Name = topic,
                        Partitions = [|
                            OffsetCommitRequest.OffsetCommitRequestPartition(
                                PartitionIndex = 0,
                                CommittedOffset = offset,
                                CommittedLeaderEpoch = 0,
                                CommittedMetadata = ""
                            )
                        |]
                    )
                |]
            )

        let! response = desk.Ask<_, OffsetCommitResponse>(request, 8)
        Expect.equal response.Topics[0].Partitions[0].ErrorCode ErrorCode.None "committed"
    }

let private read (desk: Desk) group (offset: int64) =
    task {
        let! response =
            desk.Ask<_, FetchResponse>(fetch offsets [ wanted (partitionOf group) offset 100_000 ], 11)

        let partition = response.Responses[0].Partitions[0]
        Expect.equal partition.ErrorCode ErrorCode.None "readable"
        return partition.HighWatermark, all partition.Records
    }

let private reading =
    deskTest "committed offsets are read as Kafka tells them, and a reader goes on at its position" (fun desk ->
        task {
            let! _ = desk.Create("orders", 1, [])
            do! commit desk "billing" "orders" 3L
            let! ending, records = read desk "billing" 0L

            // Kafka 4.4 prints the same, except for the version: the newer one also holds the topic's id.
            let expected offset =
                $"{{\"type\":1,\"group\":\"billing\",\"topic\":\"orders\",\"partition\":0}} {{\"version\":3,\"offset\":{offset},\"leaderEpoch\":0,\"metadata\":\"\"}}"

            Expect.equal (List.map snd records) [ expected 3 ] "one record"
            Expect.equal ending (fst records.Head + 1L) "the end"
            let! _, none = read desk "billing" ending
            Expect.isEmpty none "nothing new"
            do! commit desk "reader" offsets ending
            do! commit desk "billing" "orders" 5L
            let! later, records = read desk "billing" ending
            Expect.equal (List.map snd records) [ expected 5 ] "what has changed"
            Expect.isGreaterThan later ending "the end moves on"
            let! _, records = read desk "billing" 0L
            Expect.equal (List.map snd records) [ expected 5 ] "a compacted topic"

            let both =
                FetchRequest(
                    MinBytes = 1,
                    Topics = [|
                        for name in [ "__transaction_state"; offsets ] ->
                            FetchRequest.FetchTopic(
                                Topic = name,
                                Partitions = [| wanted (partitionOf "billing") 0L 100_000 |]
                            )
                    |]
                )

            let! response = desk.Ask<_, FetchResponse>(both, 11)

            Expect.equal
                [ for topic in response.Responses -> (all topic.Partitions[0].Records).Length ]
                [ 0; 1 ]
                "transactions are not told of"
        })

let private byTime =
    deskTest "ListOffsets finds a committed offset by its time" (fun desk ->
        task {
            let find (timeMs: int64) =
                task {
                    let asked =
                        ListOffsetsRequest.ListOffsetsPartition(PartitionIndex = partitionOf "g", Timestamp = timeMs)

                    let topic =
                        ListOffsetsRequest.ListOffsetsTopic(Name = offsets, Partitions = [| asked |])

                    let! response =
                        desk.Ask<_, ListOffsetsResponse>(ListOffsetsRequest(Topics = [| topic |]), 7)

                    return response.Topics[0].Partitions[0].Offset, response.Topics[0].Partitions[0].Timestamp
                }

            for topic in [ "a"; "b" ] do
                let! _ = desk.Create(topic, 1, [])
                do! Tasks.Task.Delay 20
                do! commit desk "g" topic 1L

            let! _, records = read desk "g" 0L
            let! first, firstMs = find 0L
            let! second, secondMs = find (firstMs + 1L)
            Expect.equal [ first; second ] (List.map fst records) "both records"

            for timeMs, expected in [ firstMs, first; -3L, second; secondMs + 1L, -1L ] do
                let! found, _ = find timeMs
                Expect.equal found expected $"at {timeMs}"
        })

let private rules =
    deskTest "Kafka's internal topics are there, belong to nobody, and take no records" (fun desk ->
        task {
            let names (response: MetadataResponse) = [
                for topic in response.Topics -> topic.Name, topic.IsInternal, topic.Partitions.Length
            ]

            let! listed = desk.Ask<_, MetadataResponse>(MetadataRequest(Topics = null), 12)
            Expect.isEmpty (names listed) "none as long as there is no group"

            for name in [ offsets; "__transaction_state" ] do
                let! named =
                    desk.Ask<_, MetadataResponse>(
                        MetadataRequest(
                            Topics = [| MetadataRequest.MetadataRequestTopic(Name = name) |],
                            AllowAutoTopicCreation = true
                        ),
                        9
                    )

                Expect.equal (names named) [ name, true, 50 ] "named"
                let! answers = desk.Produce(name, [ 0, batch 1 ])
                Expect.equal answers.Head.ErrorCode ErrorCode.InvalidTopicException "produced"

                let! created =
                    desk.Ask<_, CreateTopicsResponse>(
                        CreateTopicsRequest(
                            Topics = [|
                                CreateTopicsRequest.CreatableTopic(
                                    Name = name,
                                    NumPartitions = 1,
                                    ReplicationFactor = 1s
                                )
                            |]
                        ),
                        7
                    )

                Expect.equal created.Topics[0].ErrorCode ErrorCode.TopicAlreadyExists "created"
                Expect.isEmpty desk.Broker.Cluster.Catalog.TopicsByName "nothing is stored"

            let! _ = desk.Create("orders", 1, [])
            do! commit desk "billing" "orders" 3L
            let! listed = desk.Ask<_, MetadataResponse>(MetadataRequest(Topics = null), 12)

            Expect.equal
                (List.sort (names listed))
                [ offsets, true, 50; "orders", false, 1 ]
                "listed once there is a group"
        })

let private older =
    deskTest "an ordinary topic that an older version made of an internal one is hidden by it" (fun desk ->
        task {
            let topic = {
                Name = offsets
                Id = TopicId(Guid.NewGuid())
                PartitionCount = 1
                ReplicationFactor = 1
                Configs = Map.empty
            }

            let! _ = desk.Broker.Cluster.SubmitAsync(CreateTopics([| topic |], false), patience)
            let! _ = desk.Create("orders", 1, [])
            do! commit desk "billing" "orders" 3L
            let! _, records = read desk "billing" 0L
            Expect.hasLength records 1 "the records of the internal one"
            let! listed = desk.Ask<_, MetadataResponse>(MetadataRequest(Topics = null), 12)

            Expect.equal
                [
                    for topic in listed.Topics do
                        if topic.Name = offsets then
                            topic.IsInternal, topic.Partitions.Length
                ]
                [ true, 50 ]
                "listed once"

            let! deleted =
                desk.Ask<_, DeleteTopicsResponse>(
                    DeleteTopicsRequest(TopicNames = [| offsets |], TimeoutMs = 20000),
                    5
                )

            Expect.equal deleted.Responses[0].ErrorCode ErrorCode.None "deleted"
            let! _, records = read desk "billing" 0L
            Expect.hasLength records 1 "the internal one stays"
        })

/// State of a shard with these groups at this time.
let private shard (timeMs: int64) (groups: (string * Group) list) =
    Published<ShardState>(
        {
            Shard.initial with
                Groups = ImmutableDictionary.CreateRange(groups |> List.map System.Collections.Generic.KeyValuePair)
        },
        1L,
        timeMs
    )

let private recordsOf (current: unit -> Published<ShardState>) =
    GroupRecords(GroupDeletions(Func<_> current, (fun _ -> "t"), 1_000_000L), 0, 1)

let private places =
    testCase "a record has the same offset on every broker, and what comes later always comes after it"
    <| fun () ->
        let topic = TopicId(Guid.NewGuid())

        let group (committed: (int * int64 * int64) list) = {
            Group.initial with
                Offsets =
                    ImmutableDictionary.CreateRange [
                        for partition, offset, timeMs in committed ->
                            System.Collections.Generic.KeyValuePair(
                                { TopicId = topic; Partition = partition },
                                {
                                    Offset = offset
                                    LeaderEpoch = -1
                                    Metadata = ""
                                    CommitTimeMs = timeMs
                                    RetentionSeconds = 0
                                }
                            )
                    ]
        }

        let start =
            DateTimeOffset(2030, 1, 1, 0, 0, 0, TimeSpan.Zero).ToUnixTimeMilliseconds()

        let mutable state = shard start [ "g", group [ 0, 1L, start; 1, 1L, start ] ]
        let first = recordsOf (fun () -> state)

        let read (records: GroupRecords) offset =
            all (records.Read(partitionOf "g", offset, 100_000, fun _ -> "t"))
            |> List.map fst

        let before = read first 0L
        Expect.hasLength before 2 "two offsets"
        state <- shard (start + 5L) [ "g", group [ 0, 1L, start; 1, 2L, start + 5L ] ]
        let now = read first 0L
        Expect.equal (List.head now) (List.head before) "what has not changed stays"
        Expect.isGreaterThan (List.last now) (List.last before) "what has changed comes last"
        Expect.equal (read (recordsOf (fun () -> state)) 0L) now "on another broker"
        // The newest commit has an older time, because the clock of the broker that made it is behind.
        state <- shard (start + 5L) [ "g", group [ 0, 7L, start + 1L; 1, 2L, start + 5L ] ]
        Expect.hasLength (read first (List.last now + 1L)) 1 "a reader misses nothing"
        let ending = first.EndOf(partitionOf "g")
        state <- shard (start + 9L) []
        Expect.hasLength (read first ending) 3 "tombstones for two offsets and the group"
        Expect.equal (read first 0L) (read first ending) "nothing else is left"
        let ending = first.EndOf(partitionOf "g")
        state <- shard (start + 9L) [ "g", group [ 0, 9L, start ] ]
        let again = read first ending
        Expect.hasLength again 1 "one who was there before misses nothing"
        // GroupRecords forgets the offsets if no client has read since the last call. The next reader then finds them
        // as after a restart.
        first.ForgetIfUnread()
        Expect.equal (read first ending) again "somebody has read it"
        first.ForgetIfUnread()
        first.ForgetIfUnread()
        let afresh = read first 0L
        Expect.equal (List.take 1 afresh) (read (recordsOf (fun () -> state)) 0L) "nobody has"
        Expect.hasLength afresh 3 "the tombstones stay, but for that of the offset that is back"

let private groups =
    testCase "a group is told of when its members have their assignments"
    <| fun () ->
        let timeMs =
            DateTimeOffset(2030, 1, 1, 0, 0, 0, TimeSpan.Zero).ToUnixTimeMilliseconds()

        let classic: ClassicGroup = {
            ClassicGroup.Initial with
                Phase = CompletingRebalance
                PhaseEntry = 1L
                ProtocolName = "range"
                Leader = "m"
        }

        let joining = { Group.initial with Kind = Classic classic; ProtocolType = "consumer"; Generation = 1 }

        let mutable state = shard timeMs [ "g", joining ]
        let records = recordsOf (fun () -> state)

        let read () =
            all (records.Read(partitionOf "g", 0L, 100_000, fun _ -> "t")) |> List.map snd

        Expect.isEmpty (read ()) "not yet"

        state <-
            shard (timeMs + 1L) [
                "g", { joining with Kind = Classic { classic with Phase = Stable; PhaseEntry = 2L } }
            ]

        Expect.equal
            (read ())
            [
                "{\"type\":2,\"group\":\"g\"} {\"version\":3,\"protocolType\":\"consumer\",\"generation\":1,\"protocol\":\"range\",\"leader\":\"m\",\"members\":0}"
            ]
            "once"

let private tombstones =
    deskTest "deleted offsets, topics and groups get tombstones, also while no client reads" (fun desk ->
        task {
            for topic in [ "a"; "b"; "c" ] do
                let! _ = desk.Create(topic, 1, [])
                do! commit desk "g" topic 3L

            let! first, _ = read desk "g" 0L

            let deleteOffset =
                OffsetDeleteRequest(
                    GroupId = "g",
                    Topics = [|
                        OffsetDeleteRequest.OffsetDeleteRequestTopic(
                            Name = "a",
                            Partitions = [| OffsetDeleteRequest.OffsetDeleteRequestPartition() |]
                        )
                    |]
                )

            let! _ = desk.Ask<_, OffsetDeleteResponse>(deleteOffset, 0)
            let! second, records = read desk "g" first
            Expect.equal (List.map snd records) [ "no g a-0" ] "OffsetDelete"

            for _ in 1..2 do
                desk.Broker.Cluster.Shards[0].GroupRecords.ForgetIfUnread()

            let! _ =
                desk.Ask<_, DeleteTopicsResponse>(DeleteTopicsRequest(TopicNames = [| "b" |], TimeoutMs = 20000), 5)

            let! third, records = read desk "g" second
            Expect.equal (List.map snd records) [ "no g b-0" ] "DeleteTopics"

            let! _ =
                desk.Ask<_, DeleteGroupsResponse>(DeleteGroupsRequest(GroupsNames = [| "g" |]), 2)

            let! _, records = read desk "g" third
            Expect.equal (List.map snd records) [ "no g"; "no g c-0" ] "DeleteGroups"
            do! commit desk "g" "c" 4L
            let! _, records = read desk "g" 0L
            Expect.stringContains (snd (List.last records)) "\"offset\":4" "a new commit comes after its tombstone"
        })

let private limited =
    testCase "only the newest tombstones are kept"
    <| fun () ->
        let mutable state = shard 0L []
        let deletions = GroupDeletions((fun () -> state), (fun _ -> "t"), 10_000L)
        let records = GroupRecords(deletions, 0, 1)

        for _ in 1..1000 do
            for groups in [ [ "g", { Group.initial with ProtocolType = "consumer" } ]; [] ] do
                state <- shard 0L groups
                records.EndOf(partitionOf "g") |> ignore

        let kept = all (records.Read(partitionOf "g", 0L, 1_000_000, fun _ -> "t"))
        Expect.allEqual (List.map snd kept) "no g" "tombstones"
        Expect.isTrue (kept.Length > 10 && kept.Length < 100) $"{kept.Length} are kept"

let private expiring =
    testCaseTask "an offset expires while its group reads other topics, and gets a tombstone" (fun () ->
        task {
            let options =
                Tansu.Engine.ClusterOptions(
                    AdvertisedHost = "localhost",
                    AdvertisedPort = 9092,
                    CompactionInterval = TimeSpan.FromMilliseconds 50.0,
                    Groups = { GroupSettings.Default with OffsetsRetentionMs = 0L }
                )

            use! desk = Desk.Open(options = options)
            let! kept = desk.Create("t", 1, [])
            let! unread = desk.Create("u", 1, [])
            let coordinator = desk.Broker.Cluster.Shards[0].Groups
            let join = { GroupGiven.newcomer "m" with SessionTimeoutMs = 600_000 }
            let! _ = coordinator.JoinAsync("g", join, patience, CancellationToken.None).Unwrap()

            let sync: GroupSync = {
                MemberId = "m"
                InstanceId = null
                Generation = 1
                ProtocolType = null
                ProtocolName = null
                Assignments = [||]
            }

            let! _ = coordinator.SyncAsync("g", sync, patience, CancellationToken.None).Unwrap()

            let offsets = [
                for id in [ kept; unread ] ->
                    { GroupGiven.offset 0 0 1L with Partition = { TopicId = TopicId id; Partition = 0 } }
            ]

            let! _ =
                coordinator.AskAsync("g", CommitOffsets(GroupGiven.commitOf "m" 1 offsets), patience)

            let! _ =
                (timeUntil TimeProvider.System (fun () -> coordinator.Find("g").Offsets.Count = 1)).WaitAsync patience

            let! _, records = read desk "g" 0L
            Expect.equal (List.map snd records |> List.filter _.StartsWith("no ")) [ "no g u-0" ] "the members read t"
        })

let tests =
    testList "internal topics" [ reading; byTime; rules; older; places; groups; tombstones; limited; expiring ]
