namespace Tansu.Domain

open System

// The rule that tells how long a group's first unread record has waited, and whether the group is stalled on it
// (decision 0092). All times are in milliseconds since 1970.

/// A partition's end, as a broker saw it after a change.
[<Struct; RequireQualifiedAccess>]
type DatedEnd = {
    /// The high watermark.
    End: int64
    /// The last stable offset.
    StableEnd: int64
    /// The records since the previous end arrived after this time; 0 if that is unknown.
    AfterMs: int64
    /// All records before this end had arrived by this time.
    ByMs: int64
}

/// The recent ends of a partition. They date its records, whose arrival times are not stored.
[<RequireQualifiedAccess; NoComparison>]
type DatedEnds = {
    /// The ends, oldest first and thinned with age. The array is never changed.
    Ends: DatedEnd[]
    /// The last time at which the newest end was known to be current; 0 for never.
    AsOfMs: int64
}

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
    /// The first record from `Next` on.
    First: FirstUnread
    /// The best estimate of that record's arrival; `Int64.MaxValue` without a record.
    ArrivedMs: int64
    /// The time by which every consumer could provably read it; `Int64.MaxValue` if there is no such time yet.
    ReadableMs: int64
}

/// A broker's view of a partition at one time.
[<RequireQualifiedAccess; NoComparison; NoEquality>]
type PartitionSight = {
    /// The broker's clock.
    NowMs: int64
    /// The partition.
    Partition: Partition
    /// The partition's recent ends, including the current one.
    Seen: DatedEnds
    /// Returns the time in an object's name; `Int64.MaxValue` if it has none.
    NamedAtMs: Func<string, int64>
}

/// Decides on time lags and stalls, for the metric, the command line and the console.
[<RequireQualifiedAccess>]
module TimeLag =
    /// The time lag of a partition whose first unread record has yet to be searched for.
    [<Literal>]
    let Unknown = -1L

    /// The time without progress that is a stall. Kafka Connect commits only every 60 s, and Kafka Streams every 30 s.
    [<Literal>]
    let StalledAfterMs = 90_000L

    /// The time lag above which a group is delayed, as in the alert TansuGroupDelayed.
    [<Literal>]
    let DelayedAboveMs = 300_000L

    /// The time without progress that justifies a search. Most clients commit every 5 s, and so never cause one.
    [<Literal>]
    let private SearchAfterMs = 6_000L

    [<Literal>]
    let private RetryAfterMs = 60_000L

    /// An end dates its records well enough if they arrived within this time.
    [<Literal>]
    let private PreciseMs = 15_000L

    /// The gap between two kept ends is at most the newer one's age divided by this number.
    [<Literal>]
    let private GapDivisor = 4L

    /// The ends of a partition that a broker has never seen.
    let unseen: DatedEnds = { Ends = [||]; AsOfMs = 0L }

    let private thin (nowMs: int64) (ends: ResizeArray<DatedEnd>) =
        for index in ends.Count - 2 .. -1 .. 1 do
            let newer = ends[index + 1]

            if
                newer.ByMs - ends[index - 1].ByMs
                <= max 1000L ((nowMs - newer.ByMs) / GapDivisor)
            then
                ends[index + 1] <- { newer with DatedEnd.AfterMs = ends[index].AfterMs }
                ends.RemoveAt index

        ends.ToArray()

    /// Adds a state of the partition that existed by `byMs`, and was still current at `asOfMs`.
    let see (byMs: int64) (asOfMs: int64) (partition: Partition) (seen: DatedEnds) : DatedEnds =
        let latest: DatedEnd = {
            End = partition.HighWatermark
            StableEnd = Partition.lastStableOffset partition
            AfterMs = seen.AsOfMs
            ByMs = max seen.AsOfMs byMs
        }

        match Array.tryLast seen.Ends with
        | Some last when latest.End < last.End -> seen
        | Some last when latest.End = last.End && latest.StableEnd = last.StableEnd -> {
            seen with
                DatedEnds.AsOfMs = max seen.AsOfMs asOfMs
          }
        | _ ->
            let ends = ResizeArray seen.Ends
            ends.Add latest
            { Ends = thin byMs ends; AsOfMs = max seen.AsOfMs asOfMs }

    /// The first end that included an offset.
    let private endAfter (offset: int64) (sight: PartitionSight) : DatedEnd =
        sight.Seen.Ends
        |> Array.tryFind (fun seen -> seen.End > offset)
        |> Option.defaultValue { End = offset + 1L; StableEnd = offset + 1L; AfterMs = 0L; ByMs = sight.NowMs }

    /// Whether the broker saw an offset arrive, so that the time of its log entry need not be read.
    let sawArrival (offset: int64) (sight: PartitionSight) =
        let seen = endAfter offset sight
        seen.ByMs - seen.AfterMs <= PreciseMs

    /// The index page or object that has an offset; null for a log entry.
    let private holderOf (offset: int64) (partition: Partition) : string | null =
        let page = Partition.pagesBefore offset partition
        let chunk = partition.Chunks.IndexOf offset

        if page < partition.Pages.Count then
            partition.Pages[page].ObjectName
        elif chunk < partition.Chunks.Count then
            partition.Chunks[chunk].Source.ObjectName
        else
            null

    /// Whether an offset's chunk or page is gone. The next one may have the same holder.
    let private isInGap (offset: int64) (partition: Partition) =
        let page = Partition.pagesBefore offset partition
        let chunk = partition.Chunks.IndexOf offset

        if page < partition.Pages.Count then
            partition.Pages[page].BaseOffset > offset
        else
            chunk = partition.Chunks.Count || partition.Chunks[chunk].BaseOffset > offset

    /// The time by which an offset had provably arrived. No object is older than its records.
    let private arrivedBy (offset: int64) (entryMs: int64) (sight: PartitionSight) =
        let seen, partition = endAfter offset sight, sight.Partition
        let page = Partition.pagesBefore offset partition

        let storedMs =
            match holderOf offset partition with
            | null -> entryMs
            | name when page < partition.Pages.Count && partition.Pages[page].NewestObjectMs > 0L ->
                min (sight.NamedAtMs.Invoke name) partition.Pages[page].NewestObjectMs
            | name -> sight.NamedAtMs.Invoke name

        // Another broker's clock may be behind.
        max seen.AfterMs (min seen.ByMs storedMs)

    /// Updates a position with the group's next offset. Share groups have no commit time, and pass a negative one.
    let observe (nowMs: int64) (next: int64) (commitMs: int64) (known: LagPosition | null) : LagPosition =
        let at sinceMs hasMoved : LagPosition = {
            Next = next
            SinceMs = if commitMs >= 0L then min nowMs commitMs else sinceMs
            HasMoved = hasMoved
            First = FirstUnread.Unknown
            ArrivedMs = Int64.MaxValue
            ReadableMs = Int64.MaxValue
        }

        match known with
        | Null -> at 0L false
        | NonNull known when known.Next = next -> known
        | NonNull known -> at nowMs (next > known.Next)

    /// The offset at which a search begins or continues.
    let searchFrom (position: LagPosition) =
        match position.First with
        | FirstUnread.NoneBefore endOffset -> endOffset
        | FirstUnread.Found(record, _) -> record.Offset
        | FirstUnread.Unknown
        | FirstUnread.Unreadable _ -> position.Next

    /// Whether a search could change the result. An abort or compaction may have removed the record that was found.
    let needsSearch (sight: PartitionSight) (position: LagPosition) =
        let partition = sight.Partition

        match position.First with
        | FirstUnread.Unknown -> true
        | FirstUnread.NoneBefore endOffset -> endOffset < partition.HighWatermark
        | FirstUnread.Unreadable failedAtMs -> sight.NowMs - failedAtMs >= RetryAfterMs
        | FirstUnread.Found(record, holder) ->
            (position.ReadableMs = Int64.MaxValue
             && record.Offset < Partition.lastStableOffset partition)
            || (record.Offset < partition.CleanedToOffset
                && (holder <> holderOf record.Offset partition || isInGap record.Offset partition))

    /// Whether a search is worth its storage reads although nobody waits for it.
    let isSearchDue (sight: PartitionSight) (position: LagPosition) =
        needsSearch sight position
        && sight.NowMs
           - max position.SinceMs (endAfter (searchFrom position) sight).AfterMs
           >= SearchAfterMs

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
        let byMs = arrivedBy record.Offset record.EntryMs sight

        // Merging erases the time of arrival, which leaves only the timestamp after a restart. That may be an event's
        // time from long ago, so it counts only as far back as the group has been at this offset.
        let estimateMs =
            if
                record.EntryMs < Int64.MaxValue
                || record.TimestampMs < 0L
                || sawArrival record.Offset sight
            then
                byMs
            else
                min byMs (List.max [ record.TimestampMs; position.SinceMs; (endAfter record.Offset sight).AfterMs ])

        // A read_committed consumer cannot read a record while a transaction at or before it is open.
        let readableMs =
            match sight.Seen.Ends |> Array.tryFind (fun seen -> seen.StableEnd > record.Offset) with
            | None -> Int64.MaxValue
            | Some seen when
                sight.Partition.Producers.Values
                |> Seq.exists (fun one -> one.EndedTransaction > 0L)
                ->
                seen.ByMs
            | Some _ -> byMs

        // A search after compaction knows less about the same record than the first search did.
        let isKnown = position.First.IsFound && record.Offset = searchFrom position

        {
            position with
                LagPosition.First = FirstUnread.Found(record, holderOf record.Offset sight.Partition)
                ArrivedMs = if isKnown then position.ArrivedMs else estimateMs
                ReadableMs =
                    if isKnown then
                        min position.ReadableMs readableMs
                    else
                        readableMs
        }

    /// The time for which the first unread record has waited in the broker: 0 if there is none, or `Unknown`.
    let lagMs (sight: PartitionSight) (position: LagPosition) =
        let from = searchFrom position
        let since arrivedMs = max 1L (sight.NowMs - arrivedMs)

        match position.First with
        | FirstUnread.Found _ -> since position.ArrivedMs
        | FirstUnread.NoneBefore endOffset when endOffset >= sight.Partition.HighWatermark -> 0L
        // A consumer cannot read those records either.
        | FirstUnread.Unreadable _ -> since (min position.ArrivedMs (arrivedBy from Int64.MaxValue sight))
        // A group that works through a backlog leaves each offset before a search is due.
        | FirstUnread.Unknown when position.HasMoved -> since (arrivedBy from Int64.MaxValue sight)
        | FirstUnread.Unknown
        | FirstUnread.NoneBefore _ ->
            if sight.NowMs - (endAfter from sight).AfterMs <= PreciseMs then
                0L
            else
                Unknown

    /// Whether a group is stalled in a partition. Its members have been running since `runningSinceMs`, which is
    /// `Int64.MaxValue` for a stopped group.
    let isStalled (nowMs: int64) (runningSinceMs: int64) (position: LagPosition) =
        position.First.IsFound
        && nowMs - List.max [ runningSinceMs; position.SinceMs; position.ReadableMs ]
           >= StalledAfterMs

    /// Returns the test for the topics in which a group can be stalled. Its members may have left other topics for
    /// good, and a share group passes a bad record by itself.
    let canStallIn (group: Group) : Predicate<string> =
        match group.Kind.IsShare, GroupKinds.subscribedTopics group with
        | true, _ -> Predicate(fun _ -> false)
        | false, ValueSome topics -> Predicate(fun topic -> topics.Contains topic)
        | false, ValueNone -> Predicate(fun _ -> true)
