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

    /// The names of a member's topics; none for an unknown member.
    let subscriptionOf (memberId: string) (share: ShareGroup) =
        match share.Sharers.TryGetValue memberId with
        | true, sharer -> sharer.ShareSubscription
        | _ -> [||]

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
