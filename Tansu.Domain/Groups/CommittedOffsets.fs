namespace Tansu.Domain

open System.Collections.Generic
open System.Collections.Immutable

// The offsets that groups commit, apart from their members: every type of group has offsets, but each has its own
// protocol for members.

/// A committed offset.
[<Struct>]
type CommittedOffset = {
    /// The next offset to read.
    Offset: int64
    /// The epoch of the record before the offset; -1 if the client did not say.
    LeaderEpoch: int
    /// A text that the client wants to remember.
    Metadata: string
    /// When the offset was committed, in milliseconds since 1970.
    CommitTimeMs: int64
    /// The client's own retention time, from the commit on; 0 for the broker's. Seconds fit into the struct's padding.
    /// Version 0.4.0 also stores -1 for the broker's.
    RetentionSeconds: int
}

/// A transactional producer as a group remembers it.
type GroupTransaction = {
    /// The newest epoch seen.
    Epoch: int16
    /// The number of its last transaction that has ended here; 0 for none. See `Transaction.Number`.
    Ended: int64
    /// The number of the transaction that the offsets belong to.
    Number: int64
    /// Pending offsets: they count once their transaction has committed.
    Offsets: ImmutableDictionary<TopicPartition, CommittedOffset>
    /// The time of the last change, in milliseconds since 1970.
    LastTimeMs: int64
}

/// A partition of an OffsetCommit with its new offset.
[<Struct; NoComparison>]
type OffsetToCommit = {
    /// The partition.
    Partition: TopicPartition
    /// The next offset to read.
    Offset: int64
    /// The epoch of the record before the offset; -1 if the client does not say.
    LeaderEpoch: int
    /// A text that the client wants to remember.
    Metadata: string
}

/// OffsetCommit.
type GroupCommit = {
    /// Empty from a client that is not a member.
    MemberId: string
    /// Null for a dynamic member.
    InstanceId: string | null
    /// -1 from a client that is not a member.
    Generation: int
    /// A random id for each start of a broker. A broker decides commits in the order in which they came to it. But a
    /// commit that another broker took earlier must not undo a newer one of the same member.
    Broker: int64
    /// The member's `CommitEntry` as the broker knew it when the request came.
    KnownCommitEntry: int64
    /// The offsets.
    Offsets: OffsetToCommit[]
}

/// TxnOffsetCommit.
type TransactionalCommit = {
    /// Empty from a client that names no member.
    MemberId: string
    /// Null for a dynamic member.
    InstanceId: string | null
    /// -1 from a client that names no member.
    Generation: int
    /// The producer with the transaction.
    ProducerId: int64
    /// The producer's epoch.
    ProducerEpoch: int16
    /// The number of the transaction.
    Number: int64
    /// The transaction's pending offsets as the broker knew them when the request came. If they have changed since,
    /// this commit is late.
    Known: ImmutableDictionary<TopicPartition, CommittedOffset>
    /// The offsets, which count if the transaction commits.
    Offsets: OffsetToCommit[]
}

/// The outcome of an OffsetDelete for one partition.
[<Struct>]
type OffsetDeletion =
    /// There is no committed offset any more.
    | OffsetGone
    /// A member reads the topic.
    | OffsetInUse

/// How events change committed and pending offsets.
[<RequireQualifiedAccess>]
module internal CommittedOffsets =
    /// Sets the offsets of a commit.
    let commit
        (timeMs: int64)
        (committed: OffsetToCommit[])
        (offsets: ImmutableDictionary<TopicPartition, CommittedOffset>)
        =
        let builder = offsets.ToBuilder()

        for offset in committed do
            builder[offset.Partition] <- {
                Offset = offset.Offset
                LeaderEpoch = offset.LeaderEpoch
                Metadata = offset.Metadata
                CommitTimeMs = timeMs
                RetentionSeconds = 0
            }

        builder.ToImmutable()

    /// Gives committed offsets their own retention time.
    let retain seconds (partitions: TopicPartition[]) (offsets: ImmutableDictionary<TopicPartition, CommittedOffset>) =
        offsets.SetItems [|
            for partition in partitions do
                match offsets.TryGetValue partition with
                | true, offset -> KeyValuePair(partition, { offset with RetentionSeconds = seconds })
                | _ -> ()
        |]

    /// Finds a transactional producer; one that never committed here has no transaction.
    let transactionOf (producerId: int64) (transactions: ImmutableDictionary<int64, GroupTransaction>) =
        match transactions.TryGetValue producerId with
        | true, transaction -> transaction
        | _ -> {
            Epoch = Absent.ProducerEpoch
            Ended = 0L
            Number = 0L
            Offsets = ImmutableDictionary<TopicPartition, CommittedOffset>.Empty
            LastTimeMs = 0L
          }

    /// Keeps offsets until their transaction ends.
    let pend
        (timeMs: int64)
        (producerId: int64)
        (producerEpoch: int16)
        (number: int64)
        (committed: OffsetToCommit[])
        (transactions: ImmutableDictionary<int64, GroupTransaction>)
        =
        let known = transactionOf producerId transactions

        transactions.SetItem(
            producerId,
            {
                known with
                    Epoch = producerEpoch
                    Number = number
                    Offsets = commit timeMs committed known.Offsets
                    LastTimeMs = timeMs
            }
        )

    /// Finds the pending offsets that count now that their transaction has committed. Of two commits of a partition the
    /// later one counts, whichever of their transactions ends first.
    let counting
        (pending: ImmutableDictionary<TopicPartition, CommittedOffset>)
        (offsets: ImmutableDictionary<TopicPartition, CommittedOffset>)
        =
        pending
        |> Seq.filter (fun (KeyValue(partition, pending)) ->
            match offsets.TryGetValue partition with
            | true, committed -> committed.CommitTimeMs <= pending.CommitTimeMs
            | _ -> true)

    /// Drops the pending offsets of a transaction that has ended, and remembers its number.
    let endTransaction
        (timeMs: int64)
        (producerId: int64)
        (producerEpoch: int16)
        (number: int64)
        (transactions: ImmutableDictionary<int64, GroupTransaction>)
        =
        let known = transactionOf producerId transactions

        transactions.SetItem(
            producerId,
            {
                known with
                    Epoch = max producerEpoch known.Epoch
                    Ended = number
                    Offsets = known.Offsets.Clear()
                    LastTimeMs = timeMs
            }
        )

    /// Drops all pending offsets. The numbers of ended transactions stay, so that offsets cannot come after their
    /// transaction's end.
    let dropPending (transactions: ImmutableDictionary<int64, GroupTransaction>) =
        transactions.SetItems(
            seq {
                for KeyValue(producerId, transaction) in transactions do
                    KeyValuePair(producerId, { transaction with Offsets = transaction.Offsets.Clear() })
            }
        )

    /// Drops the committed offsets of deleted topics. The same object comes back if there are none.
    let withoutTopics (topicIds: HashSet<TopicId>) (offsets: ImmutableDictionary<TopicPartition, CommittedOffset>) =
        let gone = [|
            for KeyValue(partition, _) in offsets do
                if topicIds.Contains partition.TopicId then
                    partition
        |]

        if gone.Length = 0 then
            offsets
        else
            offsets.RemoveRange gone

    /// Drops the pending offsets of deleted topics. The same object comes back if there are none.
    let withoutPendingOfTopics
        (topicIds: HashSet<TopicId>)
        (transactions: ImmutableDictionary<int64, GroupTransaction>)
        =
        let changed = [|
            for KeyValue(producerId, transaction) in transactions do
                let offsets = withoutTopics topicIds transaction.Offsets

                if not (obj.ReferenceEquals(offsets, transaction.Offsets)) then
                    KeyValuePair(producerId, { transaction with Offsets = offsets })
        |]

        if changed.Length = 0 then
            transactions
        else
            transactions.SetItems changed
