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

    /// Adds a sample of a committed offset.
    let observe (committed: int64) (commitMs: int64) (sight: PartitionSight) (known: ExpiryPosition | null) =
        let hasTransactions = sight.Seen.Transactors > 0

        match known with
        | NonNull known when known.Committed = committed ->
            if hasTransactions && not known.HasTransactions then
                { known with ExpiryPosition.HasTransactions = true }
            else
                known
        | _ -> {
            ExpiryPosition.Committed = committed
            SinceMs = sight.NowMs
            CommitMs = commitMs
            LogStartOffset = sight.Partition.LogStartOffset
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
