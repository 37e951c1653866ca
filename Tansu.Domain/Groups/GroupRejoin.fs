/// Resets the offsets of a running group (decision 0094). One entry removes all members and sets the offsets, so the
/// members drop their positions and rejoin at those offsets.
[<RequireQualifiedAccess>]
module Tansu.Domain.GroupRejoin

/// A removed member of a consumer or streams group rejoins no sooner. Its client would send the commit of a batch in
/// progress with the new epoch, and the other members need a heartbeat, by default 5 s, to release their partitions.
[<Literal>]
let private WaitMs = 10_000L

/// The same for a classic group, whose members send a heartbeat every 3 s by default.
[<Literal>]
let private ClassicWaitMs = 6_000L

let private problem (context: GroupContext) (offsets: OffsetToCommit[]) (group: Group) =
    if group.Kind.IsShare then
        ValueSome(WrongGroupType "A share group has no committed offsets.")
    elif offsets |> Array.exists (fun one -> context.IsDeleted one.Partition.TopicId) then
        ValueSome UnknownTopicId
    elif
        not group.Members.IsEmpty
        && Group.isClassic group
        && group.ProtocolType <> ConsumerProtocol.Type
    then
        ValueSome(WrongGroupType "Its members are not consumers, so they would ignore the offsets.")
    else
        ValueNone

/// A classic group starts its next rebalance at once, because an empty one accepts commits that name no member.
/// aiokafka sends such a commit after its removal.
let private removeAll (group: Group) =
    let memberIds = Seq.toArray group.Members.Keys

    if memberIds.Length = 0 then
        GroupChange.unchanged group
    elif Group.isClassic group then
        ClassicRules.remove memberIds group
        |> GroupChange.add (MembersDeparted memberIds)
        |> GroupChange.add (RebalanceStarted true)
    else
        GroupChange.unchanged group
        |> GroupChange.remove memberIds
        |> GroupChange.add (MembersDeparted memberIds)

/// Replaces the pending offsets of open transactions, whose commit could otherwise undo the reset.
let private replacePending (offsets: OffsetToCommit[]) (change: GroupChange) =
    let replace change (producerId: int64, pending: GroupTransaction) =
        let replaced =
            offsets |> Array.filter (fun one -> pending.Offsets.ContainsKey one.Partition)

        let event =
            PendingOffsetsCommitted(producerId, pending.Epoch, pending.Number, replaced)

        GroupChange.addIf (replaced.Length > 0) event change

    change.Group.Transactions
    |> Seq.map (fun one -> one.Key, one.Value)
    |> Seq.sortBy fst
    |> Seq.fold replace change

/// The topics that the members read; none if that is unknown.
let topicsOfMembers (group: Group) =
    GroupKinds.subscribedTopics group |> ValueOption.defaultValue Set.empty

/// Whether a rejoin could skip waiting records, because the group has no valid offset in a partition with records.
let couldSkip (group: Group) (key: TopicPartition) (partition: Partition) =
    match group.Offsets.TryGetValue key with
    | true, one when one.Offset >= partition.LogStartOffset -> false
    | _ -> partition.LogStartOffset < partition.HighWatermark

/// Judges `ResetAndRejoin`.
let internal reset (context: GroupContext) (offsets: OffsetToCommit[]) (group: Group) =
    match problem context offsets group with
    | ValueSome refusal -> GroupChange.refused (GroupRefused refusal)
    | ValueNone ->
        removeAll group
        |> replacePending offsets
        |> GroupChange.add (OffsetsCommitted("", 0L, offsets))
        |> GroupChange.decided GroupDone

/// Whether a reset from `seen` to `wanted` still does what its preview showed, now that the group is at `committed`.
/// A running group commits all the time, so it may advance unless that turns the reset into a step back.
let matchesPreview (hadMembers: bool) (seen: int64) (wanted: int64) (committed: int64) =
    committed = seen
    || (hadMembers
        && 0L <= seen
        && seen < committed
        && (wanted < seen || committed < wanted))

/// Judges `ResetAsPreviewed`.
let internal resetAsPreviewed context (offsets: OffsetToCommit[]) (seen: int64[]) (hadMembers: bool) (group: Group) =
    let matches (wanted: OffsetToCommit) (seen: int64) =
        match group.Offsets.TryGetValue wanted.Partition with
        | true, one -> matchesPreview hadMembers seen wanted.Offset (max -1L one.Offset)
        | _ -> seen < 0L

    if (hadMembers || group.Members.IsEmpty) && Seq.forall2 matches offsets seen then
        reset context offsets group
    else
        GroupChange.refused (GroupRefused CommitOvertaken)

/// The time for which a broker holds back a JoinGroup. A rejection instead would use up the retries of some clients.
let joinDelayMs (nowMs: int64) (join: GroupJoin) (group: Group) =
    if
        group.Members.IsEmpty
        && Group.isPreparing group
        && ClassicRules.isNewcomer nowMs join group
    then
        System.Math.Clamp(group.EmptySinceMs + ClassicWaitMs - nowMs, 0L, ClassicWaitMs)
    else
        0L

let private isRemoved (memberId: string) (group: Group) =
    Array.contains memberId group.Departed
    && not (group.Members.ContainsKey memberId)

/// Whether a commit comes from a removed member. Java's consumer then sends its id without an epoch, which an empty
/// group accepts. The time limit lets that client use `assign()` later.
let internal isLate (nowMs: int64) (memberId: string) (group: Group) =
    not (Group.isClassic group)
    && isRemoved memberId group
    && nowMs - group.EmptySinceMs < MemberIds.MemberIdMs

/// Judges the heartbeat of a consumer or streams group, with `decide` unless a removed member has to wait.
let internal heartbeat nowMs (beat: ConsumerHeartbeat) (group: Group) (decide: unit -> Decision<GroupEvent, _>) =
    if not (isRemoved beat.MemberId group) then
        decide ()
    elif beat.Epoch <> 0 then
        // A classic member may have made the group classic, whose error for this heartbeat is fatal.
        GroupChange.refused (GroupRefused UnknownMemberId)
    elif abs (nowMs - group.EmptySinceMs) < WaitMs then
        GroupChange.refused (GroupRefused CommitOvertaken)
    else
        // An empty departure forgets the removed ids, so that they can leave and join freely again.
        match decide () with
        | decision when decision.Events.Length = 0 -> decision
        | decision -> { decision with Decision.Events = Array.append decision.Events [| MembersDeparted [||] |] }
