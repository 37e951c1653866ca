namespace Tansu.Domain

open System.Collections.Generic
open System.Collections.Immutable

/// Applies events to a classic group, and reads its state.
[<RequireQualifiedAccess; CompilationRepresentation(CompilationRepresentationFlags.ModuleSuffix)>]
module Group =
    /// A group without members and offsets.
    let initial = {
        ProtocolType = null
        Phase = Empty
        PhaseEntry = 0L
        LastJoinEntry = 0L
        Generation = 0
        ProtocolName = null
        Leader = null
        Members = Map.empty
        Offsets = ImmutableDictionary<TopicPartition, CommittedOffset>.Empty
        EmptySinceMs = 0L
        Transactions = ImmutableDictionary<int64, GroupTransaction>.Empty
    }

    /// Whether the group waits for members to join.
    let isPreparing (group: Group) =
        match group.Phase with
        | PreparingRebalance _ -> true
        | Empty
        | CompletingRebalance
        | Stable -> false

    /// The longest rebalance timeout of all members, in milliseconds.
    let rebalanceTimeoutMs (group: Group) =
        group.Members
        |> Map.fold (fun longest _ groupMember -> max longest groupMember.RebalanceTimeoutMs) 0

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

    let private joined
        (context: EntryContext)
        (protocolType: string)
        (replaces: string | null)
        (newcomer: GroupMember)
        (group: Group)
        : Group =
        let replaced =
            match replaces with
            | null -> Map.tryFind newcomer.MemberId group.Members
            | old -> Map.tryFind old group.Members

        let same = Map.tryFind newcomer.MemberId group.Members

        let others =
            match replaces with
            | null -> group.Members
            | old -> Map.remove old group.Members

        {
            group with
                ProtocolType = protocolType
                LastJoinEntry = context.EntryNumber
                Leader =
                    if not (isNull replaces) && group.Leader = replaces then
                        newcomer.MemberId
                    else
                        group.Leader
                Members =
                    others
                    |> Map.add newcomer.MemberId {
                        newcomer with
                            Assignment =
                                match replaced with
                                | Some old -> old.Assignment
                                | None -> [||]
                            HasJoined = isPreparing group
                            SeenAtEntry = context.EntryNumber
                            CommitEntry =
                                match same with
                                | Some before -> before.CommitEntry
                                | None -> 0L
                            CommitBroker =
                                match same with
                                | Some before -> before.CommitBroker
                                | None -> 0L
                    }
        }

    let private startGeneration
        (context: EntryContext)
        (generation: int)
        (leader: string | null)
        (protocolName: string | null)
        (removed: string[])
        (group: Group)
        : Group =
        let members =
            Array.fold (fun members id -> Map.remove id members) group.Members removed

        {
            group with
                Generation = generation
                Leader = leader
                ProtocolName = protocolName
                Phase = if isNull leader then Empty else CompletingRebalance
                PhaseEntry = context.EntryNumber
                EmptySinceMs = if isNull leader then context.TimeMs else group.EmptySinceMs
                // Members that waited for the generation are alive: they are answered now.
                Members =
                    members
                    |> Map.map (fun _ groupMember -> {
                        groupMember with
                            Assignment = [||]
                            HasJoined = false
                            SeenAtEntry =
                                if groupMember.HasJoined then
                                    context.EntryNumber
                                else
                                    groupMember.SeenAtEntry
                    })
        }

    let private assign (context: EntryContext) (assignments: struct (string * byte[])[]) (group: Group) : Group =
        let give members (struct (memberId, assignment)) =
            match Map.tryFind memberId members with
            | Some groupMember -> Map.add memberId { groupMember with Assignment = assignment } members
            | None -> members

        {
            group with
                Members = Array.fold give group.Members assignments
                Phase = Stable
                PhaseEntry = context.EntryNumber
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
        | MemberJoined(protocolType, replaces, newcomer) -> joined context protocolType replaces newcomer group
        | RebalanceStarted isInitial -> {
            group with
                Phase = PreparingRebalance isInitial
                PhaseEntry = context.EntryNumber
                Members =
                    group.Members
                    |> Map.map (fun _ groupMember -> { groupMember with HasJoined = false })
          }
        | GenerationStarted(generation, leader, protocolName, removed) ->
            startGeneration context generation leader protocolName removed group
        | MembersAssigned assignments -> assign context assignments group
        | MembersRemoved memberIds -> {
            group with
                Members = Array.fold (fun members id -> Map.remove id members) group.Members memberIds
          }
        | MembersSeen memberIds -> seen context memberIds group
        | OffsetsCommitted(memberId, broker, offsets) -> commit context memberId broker offsets group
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

        // A shard keeps a group that has not changed as it is.
        if
            obj.ReferenceEquals(offsets, group.Offsets)
            && obj.ReferenceEquals(transactions, group.Transactions)
        then
            group
        else
            { group with Offsets = offsets; Transactions = transactions }

    // Reading the state.

    /// Finds the member with an instance id.
    let instance (instanceId: string) (group: Group) =
        group.Members
        |> Map.tryPick (fun _ groupMember ->
            if groupMember.InstanceId = instanceId then
                Some groupMember
            else
                None)

    /// The refusal for a client that is not this member of the group; none if it is.
    let problem (memberId: string) (instanceId: string | null) (group: Group) =
        match instanceId with
        | null when group.Members.ContainsKey memberId -> ValueNone
        | null -> ValueSome UnknownMemberId
        | instanceId ->
            match instance instanceId group with
            | None -> ValueSome UnknownMemberId
            | Some holder when holder.MemberId <> memberId -> ValueSome FencedInstanceId
            | Some _ -> ValueNone

    /// Describes the generation to a member.
    let describe canSkip (memberId: string) (group: Group) : JoinedGroup = {
        MemberId = memberId
        Generation = group.Generation
        ProtocolType = group.ProtocolType |> Option.ofObj |> Option.defaultValue ""
        ProtocolName = group.ProtocolName |> Option.ofObj |> Option.defaultValue ""
        Leader = group.Leader |> Option.ofObj |> Option.defaultValue ""
        SkipAssignment = canSkip && group.Leader = memberId
        Members =
            if group.Leader = memberId then
                group.Members.Values |> Seq.toArray
            else
                [||]
    }

    /// The progress of a SyncGroup.
    let syncProgress (sync: GroupSync) (group: Group) : SyncProgress =
        let differs (wanted: string | null) (actual: string | null) = not (isNull wanted) && wanted <> actual

        match problem sync.MemberId sync.InstanceId group with
        | ValueSome refusal -> SyncFailed refusal
        | ValueNone when sync.Generation <> group.Generation -> SyncFailed IllegalGeneration
        | ValueNone when
            differs sync.ProtocolType group.ProtocolType
            || differs sync.ProtocolName group.ProtocolName
            ->
            SyncFailed InconsistentGroupProtocol
        | ValueNone ->
            match group.Phase with
            | Empty -> SyncFailed UnknownMemberId
            | PreparingRebalance _ -> SyncFailed RebalanceInProgress
            | CompletingRebalance when group.Leader = sync.MemberId -> BringsAssignment
            | CompletingRebalance -> StillSyncing
            | Stable ->
                IsAssigned(
                    group.ProtocolType |> Option.ofObj |> Option.defaultValue "",
                    group.ProtocolName |> Option.ofObj |> Option.defaultValue "",
                    group.Members[sync.MemberId].Assignment
                )

    /// The progress of a JoinGroup that waits for the generation after `generation`.
    let joinProgress (memberId: string) (instanceId: string | null) (generation: int) (group: Group) : JoinProgress =
        match problem memberId instanceId group with
        | ValueSome refusal -> JoinFailed refusal
        | ValueNone when group.Generation > generation -> HasJoinedGroup(describe false memberId group)
        | ValueNone -> StillJoining

    /// The refusal of a Heartbeat; none if the member may go on.
    let heartbeat (memberId: string) (instanceId: string | null) (generation: int) (group: Group) : Refusal voption =
        match problem memberId instanceId group with
        | ValueSome refusal -> ValueSome refusal
        | ValueNone when generation <> group.Generation -> ValueSome IllegalGeneration
        | ValueNone when isPreparing group -> ValueSome RebalanceInProgress
        | ValueNone -> ValueNone
