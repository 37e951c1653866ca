namespace Tansu.Domain

/// Saves the writes of members that keep committing the same offsets (decision 0073). The first repetition is written,
/// and marks the member and the offsets as idle. Further repetitions through the same broker need no event.
[<RequireQualifiedAccess>]
module internal IdleCommits =
    /// The first format level at which every broker respects the marks.
    [<Literal>]
    let Level = 4

    /// The `RetentionSeconds` of an offset whose last commit may be later than its `CommitTimeMs`.
    [<Literal>]
    let private IdleOffset = -1

    /// The `CommitBroker` of a member that has left the broker at which it was idle.
    [<Literal>]
    let private NoBroker = 0L

    /// The `CommitBroker` of a member that is idle at a broker. The ids of brokers are never negative.
    let idleAt (broker: int64) = ~~~broker

    /// The time after an offset's `CommitTimeMs` during which repetitions are not written.
    let unwrittenMs (settings: GroupSettings) (offset: CommittedOffset) =
        if offset.RetentionSeconds = IdleOffset then
            min 600_000L (settings.OffsetsRetentionMs / 100L)
        else
            0L

    /// Whether the commit may be older than a repetition that another broker has acknowledged without an event.
    let isIdleElsewhere (commit: GroupCommit) (group: Group) =
        group.Members.TryFind commit.MemberId
        |> Option.exists (fun one -> one.CommitBroker < 0L && one.CommitBroker <> idleAt commit.Broker)

    /// The event that ends a member's idleness. The commits that wait at any broker then count as overtaken.
    let moved (commit: GroupCommit) (offsets: OffsetToCommit[]) =
        OffsetsCommitted(commit.MemberId, NoBroker, offsets)

    /// Whether a member repeats the stored offsets. A pending offset competes by time, so a commit beside it is new.
    let isRepetition (commit: GroupCommit) (offsets: OffsetToCommit[]) (group: Group) =
        let isStored (offset: OffsetToCommit) =
            match group.Offsets.TryGetValue offset.Partition with
            | true, stored ->
                stored.Offset = offset.Offset
                && stored.LeaderEpoch = offset.LeaderEpoch
                && stored.Metadata = offset.Metadata
                && not (Group.isUnstable offset.Partition group)
            | _ -> false

        group.Members.ContainsKey commit.MemberId && Array.forall isStored offsets

    /// The events of a repetition.
    let repeat (context: GroupContext) (commit: GroupCommit) (offsets: OffsetToCommit[]) (group: Group) =
        let isRecent (offset: OffsetToCommit) =
            let stored = group.Offsets[offset.Partition]
            max 0L (context.NowMs - stored.CommitTimeMs) < unwrittenMs context.Settings stored

        if isIdleElsewhere commit group then
            [| moved commit offsets |]
        elif
            group.Members[commit.MemberId].CommitBroker = idleAt commit.Broker
            && Array.forall isRecent offsets
        then
            [||]
        else
            [|
                OffsetsCommitted(commit.MemberId, idleAt commit.Broker, offsets)
                OffsetRetentionSet(IdleOffset, offsets |> Array.map _.Partition)
            |]
