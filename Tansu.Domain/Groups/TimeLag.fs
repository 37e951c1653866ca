namespace Tansu.Domain

open System

// The rule that tells how long a group's first unread record has waited (decision 0092). All times are in milliseconds
// since 1970.

/// A stored record that is neither a transaction marker nor aborted.
[<RequireQualifiedAccess; NoComparison>]
type UnreadRecord = {
    /// The record's offset.
    Offset: int64
    /// The time of the log entry that holds the record; `Int64.MaxValue` if it was not read.
    EntryMs: int64
    /// The largest timestamp in the record's batch, which its producer has chosen.
    TimestampMs: int64
}

/// The result of a search for the first unread record.
[<RequireQualifiedAccess; NoComparison>]
type FirstUnread =
    /// No search has been made.
    | Unknown
    /// Only markers, aborted records and gaps lie before this offset.
    | NoneBefore of endOffset: int64
    /// A record was found in this index page or object; null for a log entry.
    | Found of record: UnreadRecord * holder: (string | null)
    /// The search failed at this time.
    | Unreadable of failedAtMs: int64

/// A broker's knowledge of a group that is before the end of a partition.
[<RequireQualifiedAccess; NoComparison>]
type LagPosition = {
    /// The committed offset, or the log start offset if that is higher.
    Next: int64
    /// The earliest known commit of this offset. Clients repeat commits without making progress.
    SinceMs: int64
    /// Whether the broker saw the group advance to this offset.
    HasMoved: bool
    /// The time of the last progress below `Next`, among records that were deleted after their fetch; 0 for none.
    PassedMs: int64
    /// The first record from `Next` on.
    First: FirstUnread
    /// The best estimate of that record's arrival; `Int64.MaxValue` without a record.
    ArrivedMs: int64
    /// The time by which every consumer could provably read it; `Int64.MaxValue` if there is no such time yet.
    ReadableMs: int64
}

/// Decides on time lags, for the metric, the command line and the console. It estimates them from memory, and asks
/// for a search of the records only where the estimate is in doubt.
[<RequireQualifiedAccess>]
module TimeLag =
    /// The time lag of a partition whose unread offsets are probably markers or aborted, until a search has told.
    [<Literal>]
    let Unknown = -1L

    /// The time lag above which a group is delayed, as in the alert TansuGroupDelayed.
    [<Literal>]
    let DelayedAboveMs = 300_000L

    /// The time without progress that justifies a search. Most clients commit every 5 s, and so never cause one.
    [<Literal>]
    let private SearchAfterMs = 6_000L

    /// The time without progress after which a likely estimate is verified. A stall needs that proof.
    [<Literal>]
    let private VerifyAfterMs = 60_000L

    [<Literal>]
    let private RetryAfterMs = 60_000L

    /// A group without a commit for this long may be abandoned. Once it is delayed, a lower bound is enough for it.
    [<Literal>]
    let private AbandonedAfterMs = 3_600_000L

    /// The number of offsets in a row that may be markers of expired producers.
    [<Literal>]
    let private ForgottenMarkers = 16L

    /// The length of a batch with a transaction marker.
    [<Literal>]
    let private MarkerBytes = 78L

    /// A longer chain of aborted transactions is left to a search.
    [<Literal>]
    let private MaxAbortedHops = 8

    /// The order in which groups keep their places in a full table: those with members, then by their last activity.
    let rankOf (group: Group | null) (lastCommitMs: int64) =
        match group with
        | Null -> lastCommitMs
        | NonNull group when group.Members.IsEmpty -> max group.EmptySinceMs lastCommitMs
        | NonNull _ -> Int64.MaxValue

    /// Updates a position with the group's next offset. Share groups have no commit time, and pass a negative one.
    let observe (nowMs: int64) (next: int64) (commitMs: int64) (known: LagPosition | null) : LagPosition =
        let at sinceMs hasMoved : LagPosition = {
            Next = next
            SinceMs = if commitMs >= 0L then min nowMs commitMs else sinceMs
            HasMoved = hasMoved
            PassedMs = 0L
            First = FirstUnread.Unknown
            ArrivedMs = Int64.MaxValue
            ReadableMs = Int64.MaxValue
        }

        match known with
        | Null -> at 0L false
        | NonNull known when known.Next = next -> known
        | NonNull known -> at nowMs (next > known.Next)

    /// Notes the commit of another offset below the log start offset, which is progress although `Next` stays.
    let passedDeleted (nowMs: int64) (position: LagPosition) = { position with LagPosition.PassedMs = nowMs }

    /// The offset at which a search begins or continues.
    let searchFrom (position: LagPosition) =
        match position.First with
        | FirstUnread.NoneBefore endOffset -> endOffset
        | FirstUnread.Found(record, _) -> record.Offset
        | FirstUnread.Unknown
        | FirstUnread.Unreadable _ -> position.Next

    /// The offset by which a record lies, as far as memory tells. It is at or past the end if there may be none.
    let private pastSkipped (from: int64) (sight: PartitionSight) =
        let partition, markers = sight.Partition, int64 sight.Seen.Transactors

        let rec skip hops (start: int64) =
            match Partition.abortedBetween start (start + markers + 1L) partition with
            | [||] -> start + markers
            | _ when hops = MaxAbortedHops -> partition.HighWatermark
            | aborted -> skip (hops + 1) ((Array.last aborted).LastOffset + 1L)

        if from < partition.CleanedToOffset then
            skip 0 (ArrivalTimes.holderOf from partition).LastOffset
        else
            skip 0 from

    let private estimateAt (offset: int64) (sight: PartitionSight) (position: LagPosition) =
        let timestampMs = (ArrivalTimes.holderOf offset sight.Partition).MaxTimestampMs
        ArrivalTimes.estimate offset Int64.MaxValue timestampMs position.SinceMs sight

    /// Estimates the arrival of a record that no search has found. Merging and compaction blur what memory tells, so
    /// the position keeps its earliest estimate until a search corrects it.
    let estimate (sight: PartitionSight) (position: LagPosition) =
        let from = searchFrom position

        let at (offset: int64) =
            if offset < sight.Partition.HighWatermark then
                { position with LagPosition.ArrivedMs = min position.ArrivedMs (estimateAt offset sight position) }
            else
                position

        match position.First with
        | FirstUnread.Found _ -> position
        // A consumer cannot read those records either.
        | FirstUnread.Unreadable _ -> at from
        // A group that works through a backlog leaves each offset before a search is due.
        | FirstUnread.Unknown when position.HasMoved -> at from
        | FirstUnread.Unknown
        | FirstUnread.NoneBefore _ -> at (pastSkipped from sight)

    /// The time for which the first unread record of an estimated position has waited: 0 if there is none, or
    /// `Unknown`.
    let lagMs (sight: PartitionSight) (position: LagPosition) =
        let from = searchFrom position

        if position.ArrivedMs < Int64.MaxValue then
            max 1L (sight.NowMs - position.ArrivedMs)
        elif
            from >= sight.Partition.HighWatermark
            || sight.NowMs - (ArrivalTimes.endAfter from sight).AfterMs
               <= ArrivalTimes.PreciseMs
        then
            0L
        else
            Unknown

    /// Whether a search could change the result. An abort or compaction may have removed the record that was found.
    let private couldChange (sight: PartitionSight) (position: LagPosition) =
        let partition = sight.Partition

        match position.First with
        | FirstUnread.Unknown -> true
        | FirstUnread.NoneBefore endOffset -> endOffset < partition.HighWatermark
        | FirstUnread.Unreadable failedAtMs -> sight.NowMs - failedAtMs >= RetryAfterMs
        | FirstUnread.Found(record, objectName) ->
            let holder = ArrivalTimes.holderOf record.Offset partition

            (position.ReadableMs = Int64.MaxValue
             && record.Offset < Partition.lastStableOffset partition)
            || (record.Offset < partition.CleanedToOffset
                && (holder.ObjectName <> objectName || holder.BaseOffset > record.Offset))

    /// Whether all unread offsets may be markers, aborted records or gaps. `isThorough` includes the unlikely case that
    /// they are markers whose producers the partition has forgotten.
    let private mayHaveNoRecord (isThorough: bool) (sight: PartitionSight) (position: LagPosition) =
        let from, partition = searchFrom position, sight.Partition
        let left = partition.HighWatermark - pastSkipped from sight

        let endsWithRecord () =
            let last = ArrivalTimes.holderOf (partition.HighWatermark - 1L) partition

            last.BaseOffset >= from
            && partition.AbortedTransactions.IsEmpty
            && not partition.Chunks.IsEmpty
            && int64 partition.Chunks.Last.Length
               <> MarkerBytes * (last.LastOffset - last.BaseOffset + 1L)

        left <= 0L
        || (left <= ForgottenMarkers
            && (from < partition.CleanedToOffset || (isThorough && not (endsWithRecord ()))))

    /// The least and the most time lag that a search could find, if there is a record.
    let private boundsMs (isThorough: bool) (sight: PartitionSight) (position: LagPosition) =
        let from = searchFrom position
        let last = pastSkipped (if isThorough then from + ForgottenMarkers else from) sight

        let latestMs =
            estimateAt (min last (sight.Partition.HighWatermark - 1L)) sight position

        let earliestMs =
            if (ArrivalTimes.holderOf from sight.Partition).IsMerged then
                ArrivalTimes.estimate from Int64.MaxValue 0L position.SinceMs sight
            else
                estimateAt from sight position

        sight.NowMs - latestMs, sight.NowMs - min earliestMs position.ArrivedMs

    /// Whether a request that waits for the time lag should search. Only merged records cost much to read.
    let needsSearch (hasMembers: bool) (sight: PartitionSight) (position: LagPosition) =
        couldChange sight position
        && (hasMembers
            || position.First.IsFound
            || not (ArrivalTimes.holderOf (searchFrom position) sight.Partition).IsMerged
            || mayHaveNoRecord true sight position
            || (let leastMs, mostMs = boundsMs true sight position in leastMs + 1000L < mostMs * 19L / 20L))

    /// Whether a search is worth its storage reads although nobody waits for it.
    let isSearchDue (hasMembers: bool) (sight: PartitionSight) (position: LagPosition) =
        let waitedMs =
            sight.NowMs
            - max position.SinceMs (ArrivalTimes.endAfter (searchFrom position) sight).AfterMs

        let isThorough = waitedMs >= VerifyAfterMs

        let isImprecise () =
            let leastMs, mostMs = boundsMs isThorough sight position

            (leastMs <= DelayedAboveMs || sight.NowMs - position.SinceMs < AbandonedAfterMs)
            && leastMs + 5000L < mostMs * 4L / 5L

        // A group that has moved is dated by its own offset, which may be a marker that is older than its first record.
        let mayBeTooHigh () =
            let arrivalOf offset = estimateAt offset sight position

            position.HasMoved
            && position.First.IsUnknown
            && arrivalOf position.Next + 5000L < arrivalOf (pastSkipped position.Next sight)

        waitedMs >= SearchAfterMs
        && couldChange sight position
        && (position.First.IsFound
            || (hasMembers && isThorough)
            || mayHaveNoRecord isThorough sight position
            || mayBeTooHigh ()
            || isImprecise ())

    /// Whether a position may yet prove to be delayed or stalled, because its record arrived before the broker looked.
    /// `isNewRun` says that the broker has watched the group's members for less time than a stall takes.
    let isUndecided (hasMembers: bool) (isNewRun: bool) (sight: PartitionSight) (position: LagPosition) =
        let seen = ArrivalTimes.endAfter (searchFrom position) sight
        let soon = { sight with PartitionSight.NowMs = sight.NowMs + SearchAfterMs }

        sight.NowMs - seen.AfterMs > DelayedAboveMs
        && match position.First with
           | FirstUnread.Unknown -> (isNewRun && not position.HasMoved) || isSearchDue hasMembers soon position
           | FirstUnread.Found _ -> isNewRun && not position.HasMoved
           | FirstUnread.NoneBefore _
           | FirstUnread.Unreadable _ -> false

    /// Notes that a search has found no record before an offset.
    let foundNone (endOffset: int64) (position: LagPosition) = {
        position with
            LagPosition.First = FirstUnread.NoneBefore endOffset
            ArrivedMs = Int64.MaxValue
            ReadableMs = Int64.MaxValue
    }

    /// Notes that a search has failed.
    let failed (nowMs: int64) (position: LagPosition) = {
        position with
            LagPosition.First = FirstUnread.Unreadable nowMs
    }

    /// Notes the record that a search has found in this sight.
    let found (sight: PartitionSight) (record: UnreadRecord) (position: LagPosition) =
        let estimateMs =
            ArrivalTimes.estimate record.Offset record.EntryMs record.TimestampMs position.SinceMs sight

        // A read_committed consumer cannot read a record while a transaction at or before it is open.
        let readableMs =
            match sight.Seen.Ends |> Array.tryFind (fun seen -> seen.StableEnd > record.Offset) with
            | None -> Int64.MaxValue
            | Some seen when sight.Seen.Transactors > 0 -> seen.ByMs
            | Some _ -> ArrivalTimes.arrivedBy record.Offset record.EntryMs sight

        // A search after compaction knows less about the same record than the first search did.
        let isKnown = position.First.IsFound && record.Offset = searchFrom position
        let objectName = (ArrivalTimes.holderOf record.Offset sight.Partition).ObjectName

        {
            position with
                LagPosition.First = FirstUnread.Found(record, objectName)
                ArrivedMs = if isKnown then position.ArrivedMs else estimateMs
                ReadableMs =
                    if isKnown then
                        min position.ReadableMs readableMs
                    else
                        readableMs
        }
