namespace Tansu.Domain

/// A broker's knowledge of a running group's committed offset that is before the end of its partition.
[<RequireQualifiedAccess; NoComparison>]
type ExpiryPosition = {
    /// The committed offset.
    Committed: int64
    /// The time at which the broker first saw this offset, in milliseconds since 1970.
    SinceMs: int64
    /// The latest commit of this offset that the broker knew then.
    CommitMs: int64
    /// The partition's log start offset then.
    LogStartOffset: int64
    /// The partition's log start offset in the latest sample.
    LatestStartOffset: int64
    /// Whether unread offsets were deleted after running members had stayed at this offset for `Stall.AfterMs`.
    WasStuck: bool
    /// Whether the partition has had transactional producers since then.
    HasTransactions: bool
}

/// Decides whether records have expired before a group with members read them (decision 0092). Deleted offsets do not
/// tell what they held, so each doubt favors the consumer.
[<RequireQualifiedAccess>]
module Expiry =
    /// A partition remembers its transactional producers for at least this long.
    [<Literal>]
    let private RememberedMs = 600_000L

    /// The number of offsets in a row that may be markers of forgotten producers.
    [<Literal>]
    let private ForgottenMarkers = 16L

    /// A retention up to this long may delete all unread records before the broker finds the group stuck.
    [<Literal>]
    let private ShortRetentionMs = 600_000L

    /// Adds a sample of a committed offset.
    let observe
        (group: Group)
        (committed: int64)
        (commitMs: int64)
        (sight: PartitionSight)
        (known: ExpiryPosition | null)
        =
        let hasTransactions = sight.Seen.Transactors > 0
        let start = sight.Partition.LogStartOffset

        match known with
        | NonNull known when known.Committed = committed ->
            let isOvertaken =
                start > max committed known.LatestStartOffset
                && not group.Members.IsEmpty
                && sight.NowMs - max known.SinceMs group.EmptySinceMs >= Stall.AfterMs

            if
                start = known.LatestStartOffset
                && (known.HasTransactions || not hasTransactions)
            then
                known
            else
                {
                    known with
                        ExpiryPosition.LatestStartOffset = start
                        WasStuck = known.WasStuck || isOvertaken
                        HasTransactions = known.HasTransactions || hasTransactions
                }
        | _ -> {
            ExpiryPosition.Committed = committed
            SinceMs = sight.NowMs
            CommitMs = commitMs
            LogStartOffset = start
            LatestStartOffset = start
            WasStuck = false
            HasTransactions = hasTransactions
          }

    /// Counts the offsets that were deleted unread. `lagMs` is the time lag of the records that remain.
    let count (group: Group) (lagMs: int64) (sight: PartitionSight) (position: ExpiryPosition) =
        let start = sight.Partition.LogStartOffset
        let deleted = max 0L (start - position.Committed)

        // A healthy consumer may have read the records, and commit them only a minute later.
        let hadTime = sight.NowMs - position.SinceMs >= Stall.AfterMs

        // A consumer that starts on an outdated offset commits nothing until a record arrives.
        let wasRunning =
            group.EmptySinceMs < position.CommitMs || start > position.LogStartOffset

        // Many clients never commit past the last markers and aborted records.
        let mayBeMarkers =
            position.HasTransactions
            || (deleted <= ForgottenMarkers
                && position.SinceMs - position.CommitMs > RememberedMs)

        if
            not group.Members.IsEmpty
            && hadTime
            && wasRunning
            && (not mayBeMarkers || lagMs >= Stall.AfterMs)
        then
            deleted
        else
            0L

    /// Whether the counted offsets are worth a report. An operator who empties a topic deletes the backlog of a healthy
    /// group too, which then commits nothing until a record arrives.
    let isReported (retentionMs: int64) (position: ExpiryPosition) =
        position.WasStuck || (retentionMs >= 0L && retentionMs <= ShortRetentionMs)
