namespace Tansu.Domain

open System
open System.Collections.Generic

/// Applies the events of a streams group, and reads its state.
[<RequireQualifiedAccess>]
module StreamsState =
    /// The longest warm-up, in milliseconds. A task then moves although its new owner has not caught up.
    [<Literal>]
    let MaxWarmupMs = 600_000

    /// A group without topology and members.
    let initial: StreamsGroup =
        let topology: StreamsTopology = { Epoch = 0; Subtopologies = [||] }
        let run: StreamsRun = { StartedAtMs = 0L; ShutdownBy = null; StandbyCount = 0 }

        {
            Topology = topology
            Active = ConsumerState.initial
            Members = Map.empty
            Run = run
            Description = [||]
        }

    /// A member before its first heartbeat.
    let newcomer: StreamsMember =
        let profile: StreamsProfile = {
            TopologyEpoch = 0
            ProcessId = ""
            Host = null
            Port = 0
            Tags = Map.empty
            ReportsOffsets = false
        }

        {
            Profile = profile
            Standby = Set.empty
            Warmup = Set.empty
            Closing = Set.empty
            TargetStandby = Set.empty
            TargetWarmup = Set.empty
            Offsets = Map.empty
            EndOffsets = Map.empty
        }

    /// The state of a streams group; the initial one for another kind.
    let ofGroup (group: Group) : StreamsGroup =
        match group.Kind with
        | Streams streams -> streams
        | _ -> initial

    /// Finds a member; a newcomer if the group has none of that id.
    let memberOf (memberId: string) (group: Group) : StreamsMember =
        defaultArg ((ofGroup group).Members.TryFind memberId) newcomer

    /// The number of partitions of a topic as the group knows it; at most 0 for a missing topic.
    let private countOf (streams: StreamsGroup) (name: string) =
        match streams.Active.Topics.TryFind name with
        | Some topic -> topic.PartitionCount
        | None -> 0

    /// The topology with the topics that the group knows.
    let layoutOf (streams: StreamsGroup) =
        StreamsLayout.create (countOf streams) streams.Topology

    let private noId = TopicId Guid.Empty

    let private idAt (place: int) =
        TopicId(Guid(place + 1, 0s, 0s, Array.zeroCreate<byte> 8))

    /// Makes the function that gives the partition which stands for a task in `StreamsGroup.Active`. Its topic id is
    /// the subtopology's place in the topology, counted from 1.
    let internal keyOf (streams: StreamsGroup) : StreamsTask -> TopicPartition =
        let ids = Dictionary<string, TopicId>()

        streams.Topology.Subtopologies
        |> Array.iteri (fun place part -> ids[part.Id] <- idAt place)

        fun one -> { TopicId = ids.GetValueOrDefault(one.Subtopology, noId); Partition = one.Number }

    /// The task that a partition in `StreamsGroup.Active` stands for.
    let internal taskOf (streams: StreamsGroup) (key: TopicPartition) : StreamsTask =
        let place = BitConverter.ToInt32(key.TopicId.Value.ToByteArray(), 0) - 1
        { Subtopology = streams.Topology.Subtopologies[place].Id; Number = key.Partition }

    let internal tasksOf (streams: StreamsGroup) (held: HeldPartition[]) =
        held |> Seq.map (fun one -> taskOf streams one.Key) |> Set.ofSeq

    /// The tasks that a member may run.
    let assignmentOf (memberId: string) (group: Group) : StreamsAssignment =
        let one = memberOf memberId group

        let active =
            tasksOf (ofGroup group) (ConsumerState.memberOf memberId group).Progress.Assigned

        { Active = active; Standby = one.Standby; Warmup = one.Warmup }

    /// The tasks that the assignor has given to a member.
    let targetOf (memberId: string) (group: Group) : StreamsAssignment =
        let one = memberOf memberId group

        let active =
            (ConsumerState.memberOf memberId group).Target
            |> Seq.map (taskOf (ofGroup group))

        { Active = Set.ofSeq active; Standby = one.TargetStandby; Warmup = one.TargetWarmup }

    /// All tasks that a member may still run, in any role.
    let heldBy (memberId: string) (group: Group) : Set<StreamsTask> =
        let one = memberOf memberId group

        let active =
            tasksOf (ofGroup group) (ConsumerState.ownedBy (ConsumerState.memberOf memberId group))

        Set.unionMany [ active; one.Standby; one.Warmup; one.Closing ]

    /// The partitions that tasks read, by topic.
    let partitionsOf (streams: StreamsGroup) (tasks: seq<StreamsTask>) : struct (string * int[])[] =
        let numbers =
            System.Linq.Enumerable.ToLookup(tasks, (fun one -> one.Subtopology), (fun one -> one.Number))

        [|
            for part in streams.Topology.Subtopologies do
                if numbers.Contains part.Id then
                    for name in StreamsLayout.readBy part do
                        let count = countOf streams name

                        match numbers[part.Id] |> Seq.filter (fun number -> number < count) |> Seq.toArray with
                        | [||] -> ()
                        | partitions -> struct (name, partitions)
        |]

    /// A number that changes with the tasks of members that have an endpoint; 0 if no member has one. Clients only
    /// send it back, so a hash serves, and every broker finds the same one.
    let endpointEpoch (group: Group) : int =
        let mix (hash: int) (memberId: string) (one: StreamsMember) =
            if isNull one.Profile.Host then
                hash
            else
                let entry = (ConsumerState.memberOf memberId group).ProgressEntry

                1
                + int ((int64 hash * 1_000_003L + entry * 65_599L + int64 group.Generation) % 2_147_483_629L)

        Map.fold mix 0 (ofGroup group).Members

    /// Whether a member has exactly the standby and warm-up tasks of its target.
    let internal isSettled (one: StreamsMember) =
        one.Closing.IsEmpty
        && one.Standby = one.TargetStandby
        && one.Warmup = one.TargetWarmup

    /// The state in Kafka's words.
    let internal stateName (streams: StreamsGroup) (group: Group) =
        match ConsumerState.stateName streams.Active group with
        | "Empty" -> "Empty"
        | _ when (layoutOf streams).Problem.IsSome -> "NotReady"
        | "Stable" when not (Seq.forall isSettled streams.Members.Values) -> "Reconciling"
        | name -> name

    /// A member has its rebalance timeout to give up tasks of any role, and a limited time to warm up.
    let internal timeouts (streams: StreamsGroup) (group: Group) : GroupTimeout[] =
        let entryOf memberId =
            (ConsumerState.memberOf memberId group).ProgressEntry

        Array.distinct [|
            yield! ConsumerState.timeouts streams.Active group

            for memberId, one in Map.toList streams.Members do
                if not one.Closing.IsEmpty then
                    {
                        AfterMs = group.Members[memberId].RebalanceTimeoutMs
                        Command = AskConsumers(ConsumerCommand.Fence(memberId, entryOf memberId))
                    }

                if not one.TargetWarmup.IsEmpty then
                    {
                        AfterMs = MaxWarmupMs
                        Command = AskStreams(StreamsCommand.EndWarmup(memberId, entryOf memberId))
                    }
        |]

    /// The topics that members read.
    let internal subscribedTopics (streams: StreamsGroup) =
        if streams.Members.IsEmpty then
            Set.empty
        else
            streams.Topology.Subtopologies |> Seq.collect StreamsLayout.readBy |> Set.ofSeq

    /// The refusal of a commit. An older epoch may commit for tasks that the member has owned since (KIP-1251).
    let internal commitProblem (committer: Committer) (streams: StreamsGroup) (group: Group) =
        let readers = Dictionary<TopicId, TopicId>()

        // Offsets matter only for an older epoch, so most commits need no look at the topology.
        if
            committer.Epoch
            <> (ConsumerState.memberOf committer.MemberId group).Progress.Epoch
        then
            for place, part in Array.indexed streams.Topology.Subtopologies do
                for topic in Array.choose streams.Active.Topics.TryFind (StreamsLayout.readBy part) do
                    readers[topic.Id] <- idAt place

        let ofTask (offset: OffsetToCommit) : OffsetToCommit =
            let reader = readers.GetValueOrDefault(offset.Partition.TopicId, noId)
            { offset with Partition = { offset.Partition with TopicId = reader } }

        ConsumerState.commitProblem { committer with Offsets = Array.map ofTask committer.Offsets } streams.Active group

    // Applying events.

    /// Drops members. The topics belong to the topology, and so stay in an emptied group.
    let internal withoutMembers (memberIds: string[]) (streams: StreamsGroup) : StreamsGroup =
        let rest = ConsumerState.withoutMembers memberIds streams.Active
        let active: ConsumerGroup = { rest with Topics = streams.Active.Topics }
        { streams with Active = active; Members = GroupMember.without memberIds streams.Members }

    /// Marks deleted topics, so that the next heartbeat raises the epoch. None if the group has none of them.
    let internal withoutTopics (topicIds: HashSet<TopicId>) (streams: StreamsGroup) : GroupKind option =
        ConsumerState.withoutTopics topicIds streams.Active
        |> Option.map (fun active -> Streams { streams with Active = active })

    let private apply (event: StreamsEvent) (streams: StreamsGroup) : StreamsGroup =
        match event with
        | StreamsEvent.TopologySet topology ->
            let topics =
                Map [
                    for name in StreamsLayout.topicsOf topology -> name, ConsumerState.missing name
                ]

            let active: ConsumerGroup = { ConsumerState.initial with Topics = topics }
            { initial with Topology = topology; Active = active }
        | StreamsEvent.MembersChanged members -> { streams with Members = Map.foldBack Map.add members streams.Members }
        | StreamsEvent.RunChanged run -> { streams with Run = run }
        | StreamsEvent.Described description -> { streams with Description = description }

    /// Applies one event.
    let internal evolve (event: StreamsEvent) (group: Group) : Group = {
        group with
            Kind = Streams(apply event (ofGroup group))
            ProtocolType = "streams"
    }
