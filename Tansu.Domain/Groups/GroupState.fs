namespace Tansu.Domain

open System.Collections.Generic
open System.Collections.Immutable

/// Applies events to a group of any kind, and reads its state.
[<RequireQualifiedAccess; CompilationRepresentation(CompilationRepresentationFlags.ModuleSuffix)>]
module Group =
    /// The most departed members that a group remembers.
    [<Literal>]
    let private MaxDeparted = 1000

    /// A group without members and offsets.
    let initial: Group = {
        Kind = Classic ClassicGroup.Initial
        ProtocolType = null
        Generation = 0
        Members = Map.empty
        Tally = MemberTally.empty
        Departed = [||]
        Offsets = ImmutableDictionary<TopicPartition, CommittedOffset>.Empty
        EmptySinceMs = 0L
        Transactions = ImmutableDictionary<int64, GroupTransaction>.Empty
    }

    /// Whether the group is of the classic kind.
    let isClassic (group: Group) = GroupKinds.typeName group = "classic"

    /// Finds a transactional producer; one that never committed here has no transaction.
    let transactionOf (producerId: int64) (group: Group) : GroupTransaction =
        CommittedOffsets.transactionOf producerId group.Transactions

    /// Whether an open transaction has a pending offset for the partition (KIP-447).
    let isUnstable (partition: TopicPartition) (group: Group) =
        group.Transactions.Values
        |> Seq.exists (fun transaction -> transaction.Offsets.ContainsKey partition)

    /// Whether an open transaction has any pending offset in the group.
    let hasPendingOffsets (group: Group) =
        group.Transactions.Values
        |> Seq.exists (fun transaction -> not transaction.Offsets.IsEmpty)

    /// Whether clients must not see the group any more. Only the numbers of ended transactions are left, so that
    /// offsets cannot come after their transaction's end.
    let isForgotten (group: Group) =
        group.Members.IsEmpty
        && isNull group.ProtocolType
        && group.Offsets.IsEmpty
        && not (hasPendingOffsets group)

    // Applying events.

    let private seen (context: EntryContext) (memberIds: string[]) (group: Group) : Group =
        let mark members memberId =
            match Map.tryFind memberId members with
            | Some groupMember -> Map.add memberId { groupMember with SeenAtEntry = context.EntryNumber } members
            | None -> members

        { group with Members = Array.fold mark group.Members memberIds }

    let private admit (context: EntryContext) (admitted: GroupMember) (group: Group) : Group =
        let before = defaultArg (group.Members.TryFind admitted.MemberId) admitted

        let after = {
            admitted with
                SeenAtEntry = context.EntryNumber
                CommitEntry = before.CommitEntry
                CommitBroker = before.CommitBroker
        }

        GroupMembers.add after group

    let private depart (context: EntryContext) (memberIds: string[]) (group: Group) : Group =
        let stillNew = group.Departed |> Array.filter (MemberIds.isHandedOut context.TimeMs)
        { group with Departed = Array.append memberIds stillNew |> Array.truncate MaxDeparted }

    /// A classic group becomes empty only with its next generation.
    let private remove (context: EntryContext) (memberIds: string[]) (group: Group) : Group =
        let rest = GroupMembers.remove memberIds group

        {
            rest with
                Kind = GroupKinds.withoutMembers memberIds group
                EmptySinceMs =
                    if rest.Members.IsEmpty && not (isClassic group) then
                        context.TimeMs
                    else
                        group.EmptySinceMs
        }

    /// Sets offsets that a member has committed, which is also a sign of life.
    let private commit (context: EntryContext) memberId broker offsets (group: Group) : Group = {
        group with
            Offsets = CommittedOffsets.commit context.TimeMs offsets group.Offsets
            Members =
                match Map.tryFind memberId group.Members with
                | Some committer ->
                    Map.add
                        memberId
                        {
                            committer with
                                SeenAtEntry = context.EntryNumber
                                CommitEntry = context.EntryNumber
                                CommitBroker = broker
                        }
                        group.Members
                | None -> group.Members
    }

    let private endTransaction (context: EntryContext) producerId producerEpoch number isCommit (group: Group) : Group =
        let pending = (transactionOf producerId group).Offsets

        {
            group with
                Offsets =
                    if isCommit then
                        group.Offsets.SetItems(CommittedOffsets.counting pending group.Offsets)
                    else
                        group.Offsets
                Transactions =
                    CommittedOffsets.endTransaction context.TimeMs producerId producerEpoch number group.Transactions
        }

    /// Applies one event. After `GroupDeleted` the shard forgets a group of which no transactions are left.
    let evolve (group: Group) (event: GroupEvent) (context: EntryContext) : Group =
        match event with
        | MemberJoined(protocolType, replaces, newcomer) ->
            ClassicState.joined context protocolType replaces newcomer group
        | RebalanceStarted isInitial -> ClassicState.startRebalance context isInitial group
        | GenerationStarted(generation, leader, protocolName, removed) ->
            ClassicState.startGeneration context generation leader protocolName removed group
        | MembersAssigned assignments -> ClassicState.assign context assignments group
        | ConsumersChanged event -> ConsumerState.evolve context event group
        | ShareChanged change -> ShareState.evolve context change group
        | StreamsChanged event -> StreamsState.evolve event group
        | MemberAdmitted admitted -> admit context admitted group
        | EpochRaised epoch -> { group with Generation = epoch }
        | MembersDeparted memberIds -> depart context memberIds group
        | MembersRemoved memberIds -> remove context memberIds group
        | MembersSeen memberIds -> seen context memberIds group
        | OffsetsCommitted(memberId, broker, offsets) -> commit context memberId broker offsets group
        | OffsetRetentionSet(seconds, partitions) -> {
            group with
                Offsets = CommittedOffsets.retain seconds partitions group.Offsets
          }
        | OffsetsDeleted partitions -> { group with Offsets = group.Offsets.RemoveRange partitions }
        | PendingOffsetsCommitted(producerId, producerEpoch, number, offsets) -> {
            group with
                Transactions =
                    CommittedOffsets.pend context.TimeMs producerId producerEpoch number offsets group.Transactions
          }
        | PendingOffsetsEnded(producerId, producerEpoch, number, isCommit) ->
            endTransaction context producerId producerEpoch number isCommit group
        | GroupProducersForgotten producerIds -> {
            group with
                Transactions = group.Transactions.RemoveRange producerIds
          }
        | GroupDeleted -> { initial with Transactions = CommittedOffsets.dropPending group.Transactions }

    /// Drops the offsets of deleted topics.
    let forgetTopics (topicIds: HashSet<TopicId>) (group: Group) : Group =
        let offsets = CommittedOffsets.withoutTopics topicIds group.Offsets

        let transactions =
            CommittedOffsets.withoutPendingOfTopics topicIds group.Transactions

        let kind = GroupKinds.withoutTopics topicIds group

        // A shard keeps a group that has not changed as it is.
        if
            obj.ReferenceEquals(offsets, group.Offsets)
            && obj.ReferenceEquals(transactions, group.Transactions)
            && obj.ReferenceEquals(kind, group.Kind)
        then
            group
        else
            { group with Kind = kind; Offsets = offsets; Transactions = transactions }

    // Answering the requests of the classic protocol.

    /// Whether a classic group waits for members to join.
    let isPreparing (group: Group) = ClassicState.isPreparing group

    /// The progress of a SyncGroup.
    let syncProgress (sync: GroupSync) (group: Group) : SyncProgress =
        match group.Kind with
        | Consumers consumers -> ClassicConsumers.syncProgress sync consumers group
        | _ -> ClassicState.syncProgress sync group

    /// The progress of a JoinGroup that waits for the generation after `generation`.
    let joinProgress (memberId: string) (instanceId: string | null) (generation: int) (group: Group) : JoinProgress =
        // The group has become a consumer group meanwhile, which answers the next JoinGroup at once.
        if group.Kind.IsConsumers then
            JoinFailed RebalanceInProgress
        else
            ClassicState.joinProgress memberId instanceId generation group

    /// Whether an event can change the result of `joinProgress` or `syncProgress` for a request that waits.
    let mayEndWaits (event: GroupEvent) =
        match event with
        | MemberJoined(replaces = replaces) -> not (isNull replaces)
        | MembersSeen _
        | OffsetsCommitted _
        | PendingOffsetsCommitted _
        | PendingOffsetsEnded _ -> false
        | _ -> true

    /// The refusal of a Heartbeat; none if the member may go on.
    let heartbeat (memberId: string) (instanceId: string | null) (generation: int) (group: Group) : Refusal voption =
        if group.Kind.IsConsumers then
            ClassicConsumers.heartbeat memberId instanceId generation group
        else
            ClassicState.heartbeat memberId instanceId generation group
