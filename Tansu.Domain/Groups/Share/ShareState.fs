namespace Tansu.Domain

open System.Collections.Generic

/// Applies events to a share group, and reads its state.
[<RequireQualifiedAccess>]
module ShareState =
    /// A share group without members and progress.
    let initial: ShareGroup = { Sharers = Map.empty; SharedAtEpoch = 0; SharedTopics = Map.empty; Progress = Map.empty }

    /// The state of a share group; the initial one in a group of another kind.
    let ofGroup (group: Group) =
        match group.Kind with
        | Share share -> share
        | _ -> initial

    /// The progress in a partition; none before the group's first fetch there.
    let partition (key: TopicPartition) (share: ShareGroup) =
        match share.Progress.TryGetValue key.TopicId.Value with
        | true, partitions -> partitions.TryFind key.Partition |> ValueOption.ofOption
        | _ -> ValueNone

    /// The progress in all partitions; empty in a group of another kind.
    let partitions (group: Group) : struct (TopicPartition * SharePartition)[] = [|
        for KeyValue(topicId, numbered) in (ofGroup group).Progress do
            for KeyValue(number, progress) in numbered ->
                struct ({ TopicId = TopicId topicId; Partition = number }, progress)
    |]

    /// The number of partitions that a topic had at its last assignment; none for an unknown topic. Without an
    /// assignment, only the progress says that the group knows a topic.
    let private knownCount (name: string) (topicId: System.Guid) (share: ShareGroup) =
        match share.SharedTopics.TryFind name with
        | Some known when known.SharedId = topicId -> ValueSome known.SharedPartitions
        | _ when share.Progress.ContainsKey topicId -> ValueSome 0
        | _ -> ValueNone

    /// The partitions without progress that were added to a topic which the group knows. They begin at offset 0,
    /// whatever `share.auto.offset.reset` says, or their first records would be lost (KAFKA-20742).
    let added (topic: ShareTopic) (share: ShareGroup) = [|
        match knownCount topic.SharedName topic.SharedId share with
        | ValueSome count ->
            for number in count .. topic.SharedPartitions - 1 do
                let key: TopicPartition = { TopicId = TopicId topic.SharedId; Partition = number }

                if (partition key share).IsNone then
                    key
        | ValueNone -> ()
    |]

    /// The progress in a topic by partition, also in added partitions that no heartbeat has begun yet.
    let progressIn (topic: ShareTopic) (share: ShareGroup) =
        (defaultArg (share.Progress.TryFind topic.SharedId) Map.empty, added topic share)
        ||> Array.fold (fun all key -> all.Add(key.Partition, SharePartition.startingAt 0L))

    /// The names of a member's topics; none for an unknown member.
    let subscriptionOf (memberId: string) (share: ShareGroup) =
        match share.Sharers.TryGetValue memberId with
        | true, sharer -> sharer.ShareSubscription
        | _ -> [||]

    /// Finds the array that other members have for these names; the names themselves if there is none.
    let sharedSubscription (others: string[] seq) (names: string[]) =
        defaultArg
            (others
             |> Seq.tryFind (fun known -> System.Linq.Enumerable.SequenceEqual(known, names)))
            names

    /// The members' subscriptions, each array once.
    let internal subscriptions (share: ShareGroup) =
        HashSet<string[]>(share.Sharers.Values |> Seq.map _.ShareSubscription, HashIdentity.Reference)

    /// Drops members.
    let withoutMembers (memberIds: string[]) (share: ShareGroup) = {
        share with
            Sharers = GroupMember.without memberIds share.Sharers
    }

    /// Drops the progress in deleted topics. A topic that is created again has another id, and so begins anew.
    let withoutTopics (topicIds: HashSet<TopicId>) (kind: GroupKind) (share: ShareGroup) =
        match share.Progress |> Map.filter (fun id _ -> not (topicIds.Contains(TopicId id))) with
        | rest when rest.Count = share.Progress.Count -> kind
        | rest -> Share { share with Progress = rest }

    let private withPartition (key: TopicPartition) (progress: SharePartition) (share: ShareGroup) =
        let partitions = defaultArg (share.Progress.TryFind key.TopicId.Value) Map.empty

        {
            share with
                Progress = share.Progress.Add(key.TopicId.Value, partitions.Add(key.Partition, progress))
        }

    let private apply (context: EntryContext) (event: ShareEvent) (share: ShareGroup) : ShareGroup =
        match event with
        | ShareEvent.Subscribed(memberId, rackId, topics) ->
            let assignment =
                match share.Sharers.TryGetValue memberId with
                | true, known -> known.ShareAssignment
                | _ -> Map.empty

            let topics = sharedSubscription (subscriptions share) topics
            let sharer = { ShareRackId = rackId; ShareSubscription = topics; ShareAssignment = assignment }
            { share with Sharers = share.Sharers.Add(memberId, sharer) }
        | ShareEvent.Assigned(epoch, topics, changed) ->
            let assign (memberId: string) (sharer: ShareMember) =
                match changed.TryGetValue memberId with
                | true, assignment -> { sharer with ShareAssignment = assignment }
                | _ -> sharer

            {
                share with
                    Sharers = Map.map assign share.Sharers
                    SharedAtEpoch = epoch
                    SharedTopics = topics |> Array.map (fun topic -> topic.SharedName, topic) |> Map.ofArray
            }
        | ShareEvent.Taken(key, holderId, nodeId, startOffset) ->
            let holder = {
                HolderId = holderId
                HolderNodeId = nodeId
                HeldSinceEntry = context.EntryNumber
                HeardAtEntry = context.EntryNumber
            }

            let before =
                partition key share
                |> ValueOption.defaultValue (SharePartition.startingAt startOffset)

            withPartition key { before with Holder = ValueSome holder } share
        | ShareEvent.Settled(key, outcomes) ->
            match partition key share with
            | ValueSome before ->
                let holder =
                    before.Holder
                    |> ValueOption.map (fun holder -> { holder with HeardAtEntry = context.EntryNumber })

                withPartition key { SharePartition.settle outcomes before with Holder = holder } share
            | ValueNone -> share
        | ShareEvent.OffsetsSet offsets ->
            (share, offsets)
            ||> Array.fold (fun share one -> withPartition one.OffsetOf (SharePartition.startingAt one.StartsAt) share)
        | ShareEvent.TopicsDropped topicIds -> {
            share with
                Progress = Array.foldBack Map.remove topicIds share.Progress
          }

    /// Applies one event. The first one makes the group a share group.
    let evolve (context: EntryContext) (event: ShareEvent) (group: Group) : Group = {
        group with
            Kind = Share(apply context event (ofGroup group))
            ProtocolType = "share"
    }
