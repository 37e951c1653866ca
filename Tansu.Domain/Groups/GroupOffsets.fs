namespace Tansu.Domain

open System.Collections.Immutable

/// Decides about committed offsets: which clients may commit, which offsets may be deleted, and which expire.
[<RequireQualifiedAccess>]
module GroupOffsets =
    /// The refusal of a commit; none if the client may commit.
    let private commitProblem (commit: GroupCommit) (group: Group) =
        let committer: Committer = {
            MemberId = commit.MemberId
            InstanceId = commit.InstanceId
            Epoch = commit.Generation
            IsTransactional = false
            Offsets = commit.Offsets
        }

        let isOvertaken (one: GroupMember) =
            one.CommitEntry <> commit.KnownCommitEntry
            && one.CommitBroker <> commit.Broker
            && one.CommitBroker <> ~~~commit.Broker

        match GroupKinds.commitProblem committer group, group.Members.TryFind commit.MemberId with
        | ValueNone, Some one when isOvertaken one -> ValueSome CommitOvertaken
        | problem, _ -> problem

    /// Judges the offsets of a commit one by one. `eventOf` makes the event with the accepted ones.
    let private accept
        (settings: GroupSettings)
        (isDeleted: TopicId -> bool)
        (offsets: OffsetToCommit[])
        (eventOf: OffsetToCommit[] -> GroupEvent)
        (group: Group)
        =
        let refusals =
            offsets
            |> Array.map (fun offset ->
                if offset.Metadata.Length > settings.MaxMetadataLength then
                    ValueSome OffsetMetadataTooLarge
                elif isDeleted offset.Partition.TopicId then
                    ValueSome UnknownTopicId
                else
                    ValueNone)

        let accepted =
            if refusals |> Array.forall _.IsNone then
                offsets
            else
                Array.zip offsets refusals
                |> Array.choose (fun (offset, refusal) -> if refusal.IsNone then Some offset else None)

        GroupChange.unchanged group
        |> GroupChange.decidedWith (accepted.Length > 0) (eventOf accepted) (OffsetsJudged refusals)

    let private judge (context: GroupContext) (commit: GroupCommit) (group: Group) =
        let committed accepted =
            OffsetsCommitted(commit.MemberId, commit.Broker, accepted)

        match commitProblem commit group with
        | ValueSome refusal -> GroupChange.refused (GroupRefused refusal)
        | ValueNone -> accept context.Settings context.IsDeleted commit.Offsets committed group

    /// The time after a stored commit during which its repetitions are not stored (decision 0073).
    let private unwrittenMs (settings: GroupSettings) =
        min 600_000L (settings.OffsetsRetentionMs / 100L)

    /// Whether a member repeats recent offsets at the same broker. Its first commit at another broker is stored, which
    /// fences the previous one. A pending offset competes by time, so a commit beside it is new.
    let private isRepetition (context: GroupContext) (commit: GroupCommit) (group: Group) =
        let isStored (offset: OffsetToCommit) =
            match group.Offsets.TryGetValue offset.Partition with
            | true, stored ->
                stored.Offset = offset.Offset
                && stored.LeaderEpoch = offset.LeaderEpoch
                && stored.Metadata = offset.Metadata
                && stored.RetentionSeconds = 0
                && max 0L (context.NowMs - stored.CommitTimeMs) < unwrittenMs context.Settings
                && not (Group.isUnstable offset.Partition group)
            | _ -> false

        group.Members.TryFind commit.MemberId
        |> Option.exists (fun one -> one.CommitBroker = commit.Broker && Array.forall isStored commit.Offsets)

    /// Judges an OffsetCommit.
    let commit (context: GroupContext) (request: GroupCommit) (group: Group) =
        match judge context request group with
        | decision when isRepetition context request group -> { decision with Decision.Events = [||] }
        | decision -> decision

    /// Judges an OffsetCommit with a retention time, which is rounded up to seconds.
    let commitWithRetention (context: GroupContext) (retentionMs: int64) (request: GroupCommit) (group: Group) =
        let decision = judge context request group

        let seconds =
            int (min ((max retentionMs 1L - 1L) / 1000L + 1L) (int64 System.Int32.MaxValue))

        match decision.Events with
        | [| OffsetsCommitted(_, _, offsets) as committed |] when offsets.Length > 0 ->
            let retained = OffsetRetentionSet(seconds, offsets |> Array.map _.Partition)
            { decision with Decision.Events = [| committed; retained |] }
        | _ -> decision

    /// Whether the same transaction may have a newer commit. Repeating its current offsets does no harm.
    let private isOvertaken (pending: GroupTransaction) (commit: TransactionalCommit) =
        let offsetIn (offsets: ImmutableDictionary<TopicPartition, CommittedOffset>) partition =
            match offsets.TryGetValue partition with
            | true, known -> known.Offset
            | _ -> Absent.Offset

        commit.Offsets
        |> Array.exists (fun offset ->
            let current = offsetIn pending.Offsets offset.Partition
            current <> offsetIn commit.Known offset.Partition && current <> offset.Offset)

    /// The refusal of a commit in a transaction; none if the client may commit.
    let private transactionalProblem (commit: TransactionalCommit) (group: Group) =
        let committer: Committer = {
            MemberId = commit.MemberId
            InstanceId = commit.InstanceId
            Epoch = commit.Generation
            IsTransactional = true
            Offsets = commit.Offsets
        }

        let known = Group.transactionOf commit.ProducerId group
        let memberProblem = GroupKinds.commitProblem committer group

        if commit.ProducerEpoch < known.Epoch then
            ValueSome InvalidProducerEpoch
        elif
            commit.Number <= known.Ended
            || (not known.Offsets.IsEmpty
                && (commit.Number <> known.Number || commit.ProducerEpoch <> known.Epoch))
        then
            ValueSome TransactionEnded
        elif memberProblem.IsNone && isOvertaken known commit then
            ValueSome CommitOvertaken
        else
            memberProblem

    /// Judges a TxnOffsetCommit; `isDeleted` tells deleted topics.
    let commitInTransaction settings isDeleted (commit: TransactionalCommit) (group: Group) =
        match transactionalProblem commit group with
        | ValueSome refusal -> GroupChange.refused (GroupRefused refusal)
        | ValueNone ->
            let pending accepted =
                PendingOffsetsCommitted(commit.ProducerId, commit.ProducerEpoch, commit.Number, accepted)

            accept settings isDeleted commit.Offsets pending group

    /// Judges an OffsetDelete.
    let delete (partitions: struct (TopicPartition * string)[]) (group: Group) =
        if
            Group.isClassic group
            && not group.Members.IsEmpty
            && not (group.ProtocolType = ConsumerProtocol.Type)
        then
            GroupChange.refused (GroupRefused NonEmptyGroup)
        else
            let isSubscribed =
                match GroupKinds.subscribedTopics group with
                | ValueSome topics -> fun topic -> Set.contains topic topics
                | ValueNone -> fun _ -> true

            let outcomes =
                partitions
                |> Array.map (fun (struct (_, topic)) -> if isSubscribed topic then OffsetInUse else OffsetGone)

            let gone =
                Array.zip partitions outcomes
                |> Array.choose (fun (struct (partition, _), outcome) ->
                    if outcome = OffsetGone && group.Offsets.ContainsKey partition then
                        Some partition
                    else
                        None)
                |> Array.distinct

            if gone.Length = 0 then
                GroupChange.refused (OffsetsDeletion outcomes)
            else
                GroupChange.unchanged group
                |> GroupChange.add (OffsetsDeleted gone)
                |> GroupChange.decided (OffsetsDeletion outcomes)

    /// Whether an offset's own retention time is over, or else the broker's, which has begun at `sinceMs`.
    let private isOver (settings: GroupSettings) (nowMs: int64) (sinceMs: int64) (offset: CommittedOffset) =
        if offset.RetentionSeconds > 0 then
            nowMs - offset.CommitTimeMs >= 1000L * int64 offset.RetentionSeconds
        else
            nowMs - sinceMs >= settings.OffsetsRetentionMs

    /// Finds the offsets that expire while the group has members (KIP-496): those of topics that no member reads. Their
    /// time begins with the commit. A shard does not know the names of topics, so they come with the partitions.
    let expiredUnread
        (settings: GroupSettings)
        (nowMs: int64)
        (partitions: seq<struct (TopicPartition * string)>)
        (group: Group)
        : struct (TopicPartition * string)[] =
        let subscribed = lazy (GroupKinds.subscribedTopics group)

        let isExpired (struct (partition, topic)) =
            match group.Offsets.TryGetValue partition with
            | true, offset ->
                isOver settings nowMs (offset.CommitTimeMs + unwrittenMs settings) offset
                && subscribed.Value |> ValueOption.exists (Set.contains topic >> not)
                && not (Group.isUnstable partition group)
            | _ -> false

        let isKnown =
            if Group.isClassic group then
                group.Classic.Phase.IsStable && group.ProtocolType = ConsumerProtocol.Type
            else
                not group.Members.IsEmpty

        if isKnown then
            partitions |> Seq.filter isExpired |> Seq.toArray
        else
            [||]

    /// Judges `ExpireOffsets`.
    let expireUnread settings nowMs (partitions: struct (TopicPartition * string)[]) (group: Group) =
        match expiredUnread settings nowMs partitions group with
        | [||] -> GroupChange.refused GroupDone
        | expired ->
            GroupChange.unchanged group
            |> GroupChange.add (OffsetsDeleted [| for struct (partition, _) in expired -> partition |])
            |> GroupChange.decided GroupDone

    /// Finds expired offsets (`offsets.retention.minutes`). Their time begins when the last member leaves, or with the
    /// commit in a group that never had members. A group without any offsets left is deleted, unless it has pending
    /// offsets of a transaction.
    let private expiredOffsets isSpared settings (nowMs: int64) hasProducers (group: Group) : GroupEvent[] =
        if not group.Members.IsEmpty || Group.hasPendingOffsets group then
            [||]
        else
            let isExpired (offset: CommittedOffset) =
                let since =
                    if isNull group.ProtocolType then
                        offset.CommitTimeMs
                    else
                        max group.EmptySinceMs offset.CommitTimeMs

                isOver settings nowMs since offset
                && not (
                    isSpared (
                        if offset.RetentionSeconds > 0 then
                            offset.CommitTimeMs
                        else
                            since
                    )
                )

            let gone = [|
                for KeyValue(partition, offset) in group.Offsets do
                    if isExpired offset then
                        partition
            |]

            if
                gone.Length = group.Offsets.Count
                && not hasProducers
                && not (GroupKinds.isLasting group)
            then
                [| GroupDeleted |]
            elif gone.Length > 0 then
                [| OffsetsDeleted gone |]
            else
                [||]

    /// Finds expired offsets, and transactional producers that have been idle for as long as partitions remember a
    /// producer. An offset stays if `isSpared` holds for the start of its retention.
    let expiredExcept (isSpared: int64 -> bool) settings (producerExpirationMs: int64) (nowMs: int64) (group: Group) =
        let forgotten = [|
            for KeyValue(producerId, transaction) in group.Transactions do
                if
                    transaction.Offsets.IsEmpty
                    && nowMs - transaction.LastTimeMs >= producerExpirationMs
                then
                    producerId
        |]

        let hasProducers = forgotten.Length < group.Transactions.Count

        [|
            if forgotten.Length > 0 then
                GroupProducersForgotten forgotten

            yield! expiredOffsets isSpared settings nowMs hasProducers group
        |]

    /// Like `expiredExcept`, without an exception.
    let expired settings producerExpirationMs nowMs group =
        expiredExcept (fun _ -> false) settings producerExpirationMs nowMs group
