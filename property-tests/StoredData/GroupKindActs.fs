/// Writes consumer groups (KIP-848), share groups and streams groups, and lets their members go on.
module Tansu.PropertyTests.StoredData.GroupKindActs

open System
open System.Threading.Tasks
open Expecto
open Tansu.Codec
open Tansu.Codec.Messages
open Tansu.PropertyTests.EndToEnd.RealBroker
open Tansu.PropertyTests.StoredData.Asking
open Tansu.PropertyTests.StoredData.TopicActs

/// Flags that make the sessions of these groups longer than any test.
let longSessions = [
    for kind in [ "consumer"; "share"; "streams" ] do
        $"--group-{kind}-session-timeout-ms"
        "1800000"
]

let private consumerBeat (broker: IBroker) (group: string) (id: string) (request: ConsumerGroupHeartbeatRequest) =
    task {
        request.GroupId <- group
        request.MemberId <- id
        let! response = broker.Ask<_, ConsumerGroupHeartbeatResponse>(request, 1)
        Expect.equal response.ErrorCode ErrorCode.None $"{id} in {group}: {response.ErrorMessage}"
        return response
    }

let private shareBeat (broker: IBroker) (group: string) (id: string) (request: ShareGroupHeartbeatRequest) =
    task {
        request.GroupId <- group
        request.MemberId <- id
        let! response = broker.Ask<_, ShareGroupHeartbeatResponse>(request, 1)
        Expect.equal response.ErrorCode ErrorCode.None $"{id} in {group}: {response.ErrorMessage}"
        return response
    }

let private streamsBeat (broker: IBroker) (group: string) (id: string) (request: StreamsGroupHeartbeatRequest) =
    task {
        request.GroupId <- group
        request.MemberId <- id
        let! response = broker.Ask<_, StreamsGroupHeartbeatResponse>(request, 1)
        Expect.equal response.ErrorCode ErrorCode.None $"{id} in {group}: {response.ErrorMessage}"
        return response
    }

/// Leaves a group in which a member has yet to hand partitions over. A static member has restarted, and one has left.
let private consumers (real: RealBroker) (broker: IBroker) (topic: string) =
    task {
        let group = $"consumers-of-{topic}"
        do! admin real $"config set --group {group} consumer.assignment.interval.ms=0"

        let join id instance =
            ConsumerGroupHeartbeatRequest(
                InstanceId = instance,
                RackId = "a",
                RebalanceTimeoutMs = 1_800_000,
                SubscribedTopicNames = [| topic |],
                SubscribedTopicRegex = topic + ".*",
                ServerAssignor = "range",
                TopicPartitions = [||]
            )
            |> consumerBeat broker group id

        let! _ = join "passing" null

        let! _ =
            consumerBeat broker group "passing" (ConsumerGroupHeartbeatRequest(MemberEpoch = -1))

        let! _ = join "restarted" "till-1"

        let! _ =
            consumerBeat
                broker
                group
                "restarted"
                (ConsumerGroupHeartbeatRequest(MemberEpoch = -2, InstanceId = "till-1"))

        let! first = join "first" "till-1"
        let! _ = join "second" null

        let! told =
            consumerBeat broker group "first" (ConsumerGroupHeartbeatRequest(MemberEpoch = first.MemberEpoch))

        Expect.isNotNull told.Assignment "the first member is told to give partitions up"

        do!
            commit
                broker
                { Group = $"idle-{group}"; Member = ""; Instance = null; Generation = -1 }
                (place topic 1)
                1L
                ""
    }

/// Sends a worker's ShareFetch for partition 1 of a topic. Returns the answer for that partition.
let private shareFetch (broker: IBroker) (group: string) (id: string) (topicId: Guid) (epoch: int) batches =
    task {
        let wanted =
            ShareFetchRequest.Partition(PartitionIndex = 1, AcknowledgementBatches = batches)

        let request =
            ShareFetchRequest(
                GroupId = group,
                MemberId = id,
                ShareSessionEpoch = epoch,
                MaxWaitMs = 40_000,
                MinBytes = 1,
                MaxRecords = 10,
                BatchSize = 10,
                Topics = [| ShareFetchRequest.Topic(TopicId = topicId, Partitions = [| wanted |]) |]
            )

        let! response = broker.Ask<_, ShareFetchResponse>(request, 1)
        return response.Responses[0].Partitions[0]
    }

/// Leaves a queue with finished, released and rejected jobs. Another queue has been reset, and has dropped its topic.
let private workers (real: RealBroker) (broker: IBroker) (topic: string) =
    task {
        let group = $"workers-of-{topic}"
        do! admin real $"config set --group {group} share.auto.offset.reset=earliest share.assignment.interval.ms=0"
        do! deleteRecords broker (place topic 1) 1L

        let join group id =
            shareBeat broker group id (ShareGroupHeartbeatRequest(RackId = "a", SubscribedTopicNames = [| topic |]))

        let! joined = join group "worker"

        let fetch =
            shareFetch broker group "worker" joined.Assignment.TopicPartitions[0].TopicId

        let! _ = fetch 0 [||]

        // The types are accept (1), release (2) and reject (3).
        let outcomes =
            ShareFetchRequest.AcknowledgementBatch(
                FirstOffset = 1L,
                LastOffset = 4L,
                AcknowledgeTypes = [| 1y; 2y; 1y; 3y |]
            )

        let! answer = fetch -1 [| outcomes |]
        Expect.equal answer.AcknowledgeErrorCode ErrorCode.None "the acknowledgement"
        let! _ = join $"former-{group}" "worker"

        let! _ =
            shareBeat broker $"former-{group}" "worker" (ShareGroupHeartbeatRequest(MemberEpoch = -1))

        do! admin real $"group reset-offsets former-{group} --topic {topic} --to-latest --execute"
        do! admin real $"group delete-offsets former-{group} --topic {topic}"
    }

/// Lets a worker at `holder` lock a job. A worker at the linked broker `other` must then get only the next job.
let shareOneQueue (holder: RealBroker) (other: RealBroker) (topic: string) =
    task {
        let group = $"workers-of-{topic}"
        do! admin holder $"topic create {topic} --partitions 2 --config retention.ms=-1"
        do! admin holder $"config set --group {group} share.auto.offset.reset=earliest share.assignment.interval.ms=0"
        use first = new DistantBroker(holder.Bootstrap)
        use second = new DistantBroker(other.Bootstrap)
        let accepting = ResizeArray()

        for id, broker in [ "first", first; "second", second ] do
            let! offset = produce first null (place topic 1) (plain id)

            let! joined =
                shareBeat first group id (ShareGroupHeartbeatRequest(SubscribedTopicNames = [| topic |]))

            let fetch = shareFetch broker group id joined.Assignment.TopicPartitions[0].TopicId
            let! fetched = fetch 0 [||]

            let jobs = [
                for one in fetched.AcquiredRecords -> one.FirstOffset, one.LastOffset, one.DeliveryCount
            ]

            Expect.equal jobs [ offset, offset, 1s ] $"the jobs of the {id} worker: {fetched.ErrorCode}"

            let accepted =
                ShareFetchRequest.AcknowledgementBatch(
                    FirstOffset = offset,
                    LastOffset = offset,
                    AcknowledgeTypes = [| 1y |]
                )

            accepting.Add((fetch, accepted))

        for fetch, accepted in accepting do
            let! answer = fetch -1 [| accepted |]
            Expect.equal answer.AcknowledgeErrorCode ErrorCode.None "the holder has kept the lock"
    }

let private topologyOf (group: string) (topic: string) =
    let made name partitions =
        StreamsGroupHeartbeatRequest.TopicInfo(
            Name = $"{group}-{name}",
            Partitions = partitions,
            ReplicationFactor = 1s,
            TopicConfigs = [| StreamsGroupHeartbeatRequest.KeyValue(Key = "retention.ms", Value = "-1") |]
        )

    StreamsGroupHeartbeatRequest.TopologyData(
        Epoch = 1,
        Subtopologies = [|
            StreamsGroupHeartbeatRequest.Subtopology(
                SubtopologyId = "0",
                SourceTopics = [| topic |],
                RepartitionSinkTopics = [| $"{group}-repartition" |]
            )
            StreamsGroupHeartbeatRequest.Subtopology(
                SubtopologyId = "1",
                RepartitionSourceTopics = [| made "repartition" 4 |],
                StateChangelogTopics = [| made "changelog" 0 |],
                CopartitionGroups = [|
                    StreamsGroupHeartbeatRequest.CopartitionGroup(RepartitionSourceTopics = [| 0s |])
                |]
            )
        |]
    )

/// Sends the heartbeat of a member that runs all tasks which its last answer gave it.
let private runTasks (broker: IBroker) (group: string) (id: string) (last: StreamsGroupHeartbeatResponse) =
    let running (tasks: StreamsGroupHeartbeatResponse.TaskIds array) =
        if isNull tasks then
            null
        else
            tasks
            |> Array.map (fun one ->
                StreamsGroupHeartbeatRequest.TaskIds(SubtopologyId = one.SubtopologyId, Partitions = one.Partitions))

    let offsets (offset: int64) = [|
        for number in 0..3 ->
            StreamsGroupHeartbeatRequest.TaskOffset(SubtopologyId = "1", Partition = number, Offset = offset)
    |]

    StreamsGroupHeartbeatRequest(
        MemberEpoch = last.MemberEpoch,
        ActiveTasks = running last.ActiveTasks,
        StandbyTasks = running last.StandbyTasks,
        WarmupTasks = running last.WarmupTasks,
        TaskOffsets = offsets (if id = "first" then 100_000L else 1L),
        TaskEndOffsets = offsets 100_000L
    )
    |> streamsBeat broker group id

/// Leaves an application of three members with active, standby and warm-up tasks, of which one asks all to shut down.
let private streams (real: RealBroker) (broker: IBroker) (topic: string) =
    task {
        let group = $"streams-of-{topic}"

        do!
            admin
                real
                $"config set --group {group} streams.num.standby.replicas=1 streams.assignment.interval.ms=0 streams.initial.rebalance.delay.ms=0"

        // Tasks with empty changelogs would move without a warm-up.
        do! admin real $"config set --group {group} streams.acceptable.recovery.lag=0"
        do! admin real $"topic create {group}-changelog --partitions 4 --config retention.ms=-1"

        for number in 0..3 do
            do! produce broker null (place $"{group}-changelog" number) (plain "state") :> Task

        let told =
            Collections.Generic.SortedDictionary<string, StreamsGroupHeartbeatResponse>()

        for id, rounds in [ "first", 3; "second", 3; "third", 1 ] do
            let! joined =
                StreamsGroupHeartbeatRequest(
                    RebalanceTimeoutMs = 1_800_000,
                    Topology = topologyOf group topic,
                    ActiveTasks = [||],
                    StandbyTasks = [||],
                    WarmupTasks = [||],
                    ProcessId = $"process of {id}",
                    UserEndpoint = StreamsGroupHeartbeatRequest.UserEndpointData(Host = id, Port = 7000us),
                    ClientTags = [| StreamsGroupHeartbeatRequest.KeyValue(Key = "zone", Value = id) |]
                )
                |> streamsBeat broker group id

            told[id] <- joined

            for _ in 1..rounds do
                // The broker creates the internal topics beside the heartbeats.
                do! Task.Delay 100

                for id in List.ofSeq told.Keys do
                    let! answer = runTasks broker group id told[id]
                    told[id] <- answer

        let node =
            StreamsGroupTopologyDescriptionUpdateRequest.Node(
                Name = "source",
                NodeType = 1y,
                SourceTopics = [| topic |]
            )

        let description =
            StreamsGroupTopologyDescriptionUpdateRequest(
                GroupId = group,
                MemberId = "first",
                TopologyEpoch = 1,
                TopologyDescription =
                    StreamsGroupTopologyDescriptionUpdateRequest.TopologyDescriptionData(
                        Subtopologies = [|
                            StreamsGroupTopologyDescriptionUpdateRequest.Subtopology(
                                SubtopologyId = "0",
                                Nodes = [| node |]
                            )
                        |]
                    )
            )

        let! described =
            broker.Ask<_, StreamsGroupTopologyDescriptionUpdateResponse>(description, 0)

        Expect.equal described.ErrorCode ErrorCode.None described.ErrorMessage

        let! _ =
            StreamsGroupHeartbeatRequest(MemberEpoch = told["third"].MemberEpoch, ShutdownApplication = true)
            |> streamsBeat broker group "third"

        return ()
    }

/// Creates a topic with records, and groups of all three kinds that read it.
let groupsOfEveryKind (real: RealBroker) (broker: IBroker) (topic: string) =
    task {
        do! admin real $"topic create {topic} --partitions 4 --config retention.ms=-1"

        for number in 0..5 do
            let! _ = produce broker null (place topic 1) (plain $"job {number}")
            ()

        do! consumers real broker topic
        do! workers real broker topic
        do! streams real broker topic
    }

/// Describes all groups of these kinds, and the progress of share groups.
let describeKinds (broker: IBroker) =
    task {
        let! listed = broker.Ask<_, ListGroupsResponse>(ListGroupsRequest(), 5)

        let named (kind: string) =
            Array.sort [|
                for group in listed.Groups do
                    if group.GroupType.Equals(kind, StringComparison.OrdinalIgnoreCase) then
                        group.GroupId
            |]

        let! consumers =
            broker.Ask<_, ConsumerGroupDescribeResponse>(ConsumerGroupDescribeRequest(GroupIds = named "consumer"), 1)

        let! shares =
            broker.Ask<_, ShareGroupDescribeResponse>(ShareGroupDescribeRequest(GroupIds = named "share"), 1)

        let! streams =
            let request =
                StreamsGroupDescribeRequest(GroupIds = named "streams", IncludeTopologyDescription = true)

            broker.Ask<_, StreamsGroupDescribeResponse>(request, 1)

        let! progress =
            let groups = [|
                for id in named "share" -> DescribeShareGroupOffsetsRequest.Group(GroupId = id)
            |]

            broker.Ask<_, DescribeShareGroupOffsetsResponse>(DescribeShareGroupOffsetsRequest(Groups = groups), 1)

        return consumers.Groups, shares.Groups, streams.Groups, progress.Groups
    }

/// Lets every member go on in its epoch. The queue of `topic` must deliver exactly its unfinished jobs.
let membersGoOn (broker: IBroker) (topic: string) =
    task {
        let! consumers, shares, streams, _ = describeKinds broker
        Expect.all [ consumers.Length; shares.Length; streams.Length ] (fun count -> count > 0) "groups of every kind"

        for group in consumers do
            for one in group.Members do
                let request =
                    ConsumerGroupHeartbeatRequest(MemberEpoch = one.MemberEpoch, InstanceId = one.InstanceId)

                do! consumerBeat broker group.GroupId one.MemberId request :> Task

        for group in streams do
            for one in group.Members do
                let request = StreamsGroupHeartbeatRequest(MemberEpoch = one.MemberEpoch)
                do! streamsBeat broker group.GroupId one.MemberId request :> Task

        let queue =
            shares |> Array.find (fun group -> group.GroupId = $"workers-of-{topic}")

        let worker = queue.Members[0]

        do!
            shareBeat broker queue.GroupId "worker" (ShareGroupHeartbeatRequest(MemberEpoch = worker.MemberEpoch))
            :> Task

        let! fetched =
            shareFetch broker queue.GroupId "worker" worker.Assignment.TopicPartitions[0].TopicId 0 [||]

        let delivered = [
            for range in fetched.AcquiredRecords do
                yield! [ range.FirstOffset .. range.LastOffset ]
        ]

        Expect.equal delivered [ 2L; 5L ] "the released job, and the one without an acknowledgement"
    }
