namespace Tansu.Domain

open System

/// The offsets that a running group has skipped because retention had deleted them.
[<Struct; RequireQualifiedAccess>]
type ExpirySkips = {
    /// The time since which the broker has seen the same run of the group move only forward.
    RunSinceMs: int64
    /// The time of the last commit that passed the log start offset from below; 0 for none.
    LastMs: int64
    /// The number of such commits with less than `Stall.AfterMs` between them.
    InARow: int
    /// The number of such commits that have skipped records.
    Times: int
    /// The estimate of the skipped offsets.
    Count: int64
}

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
    /// The partition's high watermark then.
    End: int64
    /// The timestamp of the first unread record then, or its arrival if that is earlier.
    RecordMs: int64
    /// The offsets per millisecond by which the group came here; 0 if it had read all that the broker saw before.
    Pace: float
    /// The skips on the way here.
    Skips: ExpirySkips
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

    /// A group that has just started or been reset may begin at the oldest records, which are about to expire.
    [<Literal>]
    let private StartingMs = 60_000L

    /// A commit is a jump if it advances this many times faster than the one before.
    [<Literal>]
    let private JumpFactor = 3.0

    /// Frequent deletions cause no visible jump, but keep a group at the log start for this many samples or more.
    [<Literal>]
    let private RepeatedSkips = 3

    /// A consumer that empties its buffer jumps too, but only once. By default, librdkafka buffers this many records.
    [<Literal>]
    let private BufferedRecords = 100_000L

    /// Whether retention explains a deletion, rather than a client's DeleteRecords. A tenth is the margin for a page,
    /// whose timestamp is its newest.
    let private isByRetention (cleanup: Cleanup) (sight: PartitionSight) (known: ExpiryPosition) =
        (cleanup.RetentionMs >= 0L
         && sight.NowMs - known.RecordMs >= cleanup.RetentionMs / 10L * 9L)
        || (cleanup.RetentionBytes >= 0L
            && Partition.sizeBytes sight.Partition >= cleanup.RetentionBytes / 10L * 9L)

    /// Whether a lagging group has moved from a deleted offset to where `auto.offset.reset` leads. A consumer that
    /// works through its buffer commits deleted offsets too, but stays below the log start.
    let private isSkip (known: ExpiryPosition) (committed: int64) (start: int64) =
        let passed =
            if known.Committed < known.LogStartOffset then
                known.LogStartOffset
            else
                start

        let isAtStart = committed - start < start - known.Committed
        let isAtEnd = known.End - committed < (committed - known.Committed) / 2L

        known.Pace > 0.0
        && known.Committed < passed
        && passed <= committed
        && (isAtStart || isAtEnd)
        && not (known.HasTransactions && start >= known.End)

    /// Carries the pace and the skips over to a later commit of the same run.
    let private advance (cleanup: Func<Cleanup>) sight (known: ExpiryPosition) (next: ExpiryPosition) =
        let nowMs, start, skips = next.SinceMs, next.LogStartOffset, known.Skips

        let step = next.Committed - known.Committed
        let pace = float step / float (max 1L (next.CommitMs - known.CommitMs))

        let skipped () : ExpirySkips =
            let inARow =
                if nowMs - skips.LastMs < Stall.AfterMs then
                    skips.InARow + 1
                else
                    1

            let lost =
                if pace >= JumpFactor * known.Pace then
                    step - int64 (float step * known.Pace / pace)
                elif inARow >= RepeatedSkips then
                    min next.Committed start - known.Committed
                else
                    0L

            {
                skips with
                    LastMs = nowMs
                    InARow = inARow
                    Times = skips.Times + sign lost
                    Count = skips.Count + (if nowMs - skips.RunSinceMs < StartingMs then 0L else lost)
            }

        {
            next with
                ExpiryPosition.Pace = if next.Committed < known.End then pace else 0.0
                Skips =
                    if
                        isSkip known next.Committed start
                        && isByRetention (cleanup.Invoke()) sight known
                    then
                        skipped ()
                    else
                        skips
        }

    /// A report on a lagging group outlasts the usual five minutes between two deletions.
    let private forgetSkips (nowMs: int64) (position: ExpiryPosition) =
        let keptMs = if position.Pace > 0.0 then RememberedMs else Stall.AfterMs

        if position.Skips.InARow > 0 && nowMs - position.Skips.LastMs > keptMs then
            { position with ExpiryPosition.Skips = { position.Skips with InARow = 0; Times = 0; Count = 0L } }
        else
            position

    /// Whether a position still matters after the group has reached the end of the partition.
    let outlastsLag (position: ExpiryPosition | null) =
        match position with
        | Null -> false
        | NonNull position -> position.Pace > 0.0 || position.Skips.InARow > 0

    /// Adds a sample of a committed offset. `cleanup` returns the topic's settings.
    let observe
        (cleanup: Func<Cleanup>)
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
        | _ ->
            let first = max committed start
            let timestampMs = (ArrivalTimes.holderOf first sight.Partition).MaxTimestampMs
            let arrivedMs = (ArrivalTimes.endAfter first sight).ByMs

            let next: ExpiryPosition = {
                Committed = committed
                SinceMs = sight.NowMs
                CommitMs = commitMs
                LogStartOffset = start
                LatestStartOffset = start
                WasStuck = false
                HasTransactions = hasTransactions
                End = sight.Partition.HighWatermark
                RecordMs =
                    if timestampMs < 0L then
                        arrivedMs
                    else
                        min timestampMs arrivedMs
                Pace = 0.0
                Skips = { RunSinceMs = sight.NowMs; LastMs = 0L; InARow = 0; Times = 0; Count = 0L }
            }

            // A reset needs an empty group, and so begins a new run.
            match known with
            | NonNull known when
                committed > known.Committed
                && not group.Members.IsEmpty
                && group.EmptySinceMs < known.Skips.RunSinceMs
                ->
                advance cleanup sight known next
            | _ -> next
        |> forgetSkips sight.NowMs

    /// Counts the offsets that were deleted unread past the commit. `lagMs` is the time lag of the records that remain.
    let private unread (group: Group) (lagMs: int64) (sight: PartitionSight) (position: ExpiryPosition) =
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
    let private isReported (retentionMs: int64) (position: ExpiryPosition) =
        position.WasStuck || (retentionMs >= 0L && retentionMs <= ShortRetentionMs)

    /// Counts the offsets that a stuck or slow group has lost.
    let count (cleanup: Func<Cleanup>) (group: Group) lagMs (sight: PartitionSight) (position: ExpiryPosition) =
        let skips = position.Skips
        let isLoss = skips.Times > 1 || skips.Count > BufferedRecords

        let skipped =
            if isLoss && not group.Members.IsEmpty then
                skips.Count
            else
                0L

        match unread group lagMs sight position with
        | deleted when deleted > 0L && isReported (cleanup.Invoke()).RetentionMs position -> skipped + deleted
        | _ -> skipped
