namespace Tansu.Domain

open System

/// The leader epoch with which a copy has begun, or a cluster continues after a rollback of its store.
type EpochStart = {
    /// The epoch of all partitions from then on.
    StartedEpoch: int
    /// Whether the copy is a promoted standby, which has taken the place of its source.
    IsPromotion: bool
    /// Whether the cluster continues in the same store, which may have lost its last commits.
    IsRollback: bool
    /// The end offsets of the partitions at that time, by topic id; -1 for one that a rollback has not shortened.
    EndsAtStart: Map<Guid, int64[]>
}

/// Keeps the ids that clients remember from getting a second meaning when a cluster goes back. A copy cannot know which
/// ids its source or another copy gives away later, so no id simply counts on (decision 0036).
[<RequireQualifiedAccess>]
module RememberedIds =
    /// The beginning of 2025. Counting from there keeps producer ids below 2^53, which JSON's readers need.
    [<Literal>]
    let private BeginningMs = 1_735_689_600_000L

    /// A millisecond has room for one block of producer ids.
    [<Literal>]
    let private ProducerIdsPerMs = 1024L

    /// The first id of the next block of producer ids. The clock goes on when a store goes back, by whatever means.
    let nextProducerId (nowMs: int64) (counted: int64) =
        max counted ((nowMs - BeginningMs) * ProducerIdsPerMs)

    /// The time at which a producer id's block was reserved. Versions before 0.3.0 counted from 0, so their ids have no
    /// time and stay far below 2^40.
    let timeOfProducerId (producerId: int64) =
        if producerId < (1L <<< 40) then
            ValueNone
        else
            ValueSome(BeginningMs + producerId / ProducerIdsPerMs)

    /// The count with which a copy begins. The random gap helps if a clock was wrong, and with brokers that only count.
    let producerIdOfCopy (nowMs: int64) (random: int) (counted: int64) =
        nextProducerId nowMs counted
        + (1024L + int64 (random &&& 0xFFFFF)) * ProducerIdsPerMs

    /// The id of a new schema in a copy. An int32 has no room for a clock, so the id comes from the schema's hash, and
    /// lies above those that registries reach by counting.
    let schemaIdInCopy (hash: Guid) (isTaken: int -> bool) =
        let rec free id =
            if isTaken id then free (id + 1) else id

        free (100_000_000 + (BitConverter.ToInt32(hash.ToByteArray(), 12) &&& 0x3FFFFFFF))

    /// The leader epoch of all partitions, from the starts of a cluster and its sources, the oldest first.
    let leaderEpoch (starts: EpochStart[]) =
        if starts.Length = 0 then
            0
        else
            starts[starts.Length - 1].StartedEpoch

    /// The leader epoch with which the cluster has begun in its store. Rollbacks do not change it, so that a database
    /// failover never passes for the promotion of a standby.
    let storeEpoch (starts: EpochStart[]) =
        starts |> Array.filter (fun start -> not start.IsRollback) |> leaderEpoch

    /// The leader epoch of a new copy. Clients ignore a lower epoch, so a later copy gets a higher one.
    let epochOfCopy (nowMs: int64) (starts: EpochStart[]) =
        max (leaderEpoch starts + 1) (int ((nowMs - BeginningMs) / 1000L))

    /// The time at which a leader epoch began, rounded down to a second, in milliseconds since 1970.
    let timeOfEpoch (epoch: int) = BeginningMs + 1000L * int64 epoch

    /// The offset up to which a partition still has the records that a consumer has read in a leader epoch (KIP-320).
    /// A later topic has no such end, though an undelete may give it committed offsets of an earlier epoch.
    let endOfEpoch (starts: EpochStart[]) (epoch: int) (key: TopicPartition) (highWatermark: int64) =
        let rollbacks, copies =
            starts
            |> Array.filter (fun start -> start.StartedEpoch > epoch)
            |> Array.partition _.IsRollback

        let ends =
            Array.append rollbacks (Array.truncate 1 copies)
            |> Array.choose (fun start -> start.EndsAtStart.TryFind key.TopicId.Value)
            |> Array.map (fun ends -> defaultArg (Array.tryItem key.Partition ends) 0L)
            |> Array.filter (fun offset -> offset >= 0L)

        if ends.Length = 0 then highWatermark else Array.min ends

    /// The reply to a heartbeat in a copy, which may lack the member's group or have it in an earlier kind. Clients
    /// give up after GROUP_ID_NOT_FOUND, and join again after UNKNOWN_MEMBER_ID.
    let heartbeatReplyInCopy (command: GroupCommand) (reply: GroupReply) =
        let hasJoined =
            match command with
            | AskConsumers(ConsumerCommand.Heartbeat beat) -> beat.Epoch <> 0
            | AskStreams(StreamsCommand.Heartbeat beat) -> beat.Common.Epoch <> 0
            | AskShare(ShareCommand.Heartbeat beat) -> beat.BeatEpoch <> 0
            | _ -> false

        match reply with
        | GroupRefused(GroupIdNotFound | WrongGroupType _) when hasJoined -> GroupRefused UnknownMemberId
        | _ -> reply
