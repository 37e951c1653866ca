namespace Tansu.Domain

open System

/// The newest records of a partition that would be in Kafka's active segment, which compaction leaves alone. A
/// compactor finds them by replaying Kafka's rolls over the batches that are not compacted yet (decision 0076).
[<RequireQualifiedAccess>]
type ActiveSegment = {
    /// The offset at which the replay began.
    DirtyFromOffset: int64
    /// The time after which a segment rolls, in milliseconds.
    RollMs: int64
    /// The size at which a segment rolls, in bytes.
    RollBytes: int64
    /// The first offset of the active segment.
    BaseOffset: int64
    /// The offset after the replayed batches.
    NextOffset: int64
    /// The size of the active segment, in bytes.
    Bytes: int64
    /// The timestamp of the active segment's first batch, in milliseconds since 1970.
    FirstTimestampMs: int64
    /// The estimated time at which that batch was written, in milliseconds since 1970.
    OpenedMs: int64
    /// The earliest `OpenedMs` of the segments that have rolled; `Int64.MaxValue` for none.
    OldestRolledMs: int64
}

/// Consecutive records for the replay of rolls: a batch, a chunk or an index page.
[<Struct; RequireQualifiedAccess>]
type RecordRun = {
    /// The offset of the first record.
    BaseOffset: int64
    /// The offset of the last record.
    LastOffset: int64
    /// The stored size, in bytes.
    Bytes: int64
    /// The largest timestamp, in milliseconds since 1970; negative for none.
    MaxTimestampMs: int64
    /// A time by which the records had been written, in milliseconds since 1970.
    WrittenByMs: int64
}

/// Kafka's rules for rolling a segment.
[<RequireQualifiedAccess>]
module SegmentRolls =
    /// Continues an earlier replay, or begins anew if the settings or the compacted part have changed.
    let resume (cleanup: Cleanup) (partition: Partition) (known: ActiveSegment | null) : ActiveSegment =
        let dirtyFrom = max partition.CleanedToOffset partition.LogStartOffset
        let rollMs = min cleanup.SegmentMs cleanup.MaxCompactionLagMs

        match known with
        | NonNull known when
            known.DirtyFromOffset = dirtyFrom
            && known.RollMs = rollMs
            && known.RollBytes = cleanup.SegmentBytes
            ->
            known
        | _ -> {
            DirtyFromOffset = dirtyFrom
            RollMs = rollMs
            RollBytes = cleanup.SegmentBytes
            BaseOffset = dirtyFrom
            NextOffset = dirtyFrom
            Bytes = 0L
            FirstTimestampMs = 0L
            OpenedMs = Int64.MaxValue
            OldestRolledMs = Int64.MaxValue
          }

    let private timestampOf (run: RecordRun) =
        if run.MaxTimestampMs < 0L then
            run.WrittenByMs
        else
            run.MaxTimestampMs

    let private roll (segment: ActiveSegment) : ActiveSegment = {
        segment with
            BaseOffset = segment.NextOffset
            Bytes = 0L
            OldestRolledMs = min segment.OldestRolledMs segment.OpenedMs
    }

    /// Whether a run was replayed before or fits into the active segment. Otherwise its batches have to be read.
    let takesWhole (run: RecordRun) (segment: ActiveSegment) =
        run.LastOffset < segment.NextOffset
        || (segment.Bytes > 0L
            && run.BaseOffset >= segment.NextOffset
            && segment.Bytes + run.Bytes <= segment.RollBytes
            && timestampOf run - segment.FirstTimestampMs <= segment.RollMs)

    /// Replays a batch, or a longer run that the segment takes whole.
    let append (run: RecordRun) (segment: ActiveSegment) : ActiveSegment =
        if run.LastOffset < segment.NextOffset then
            segment
        elif takesWhole run segment then
            { segment with NextOffset = run.LastOffset + 1L; Bytes = segment.Bytes + run.Bytes }
        else
            {
                roll segment with
                    NextOffset = run.LastOffset + 1L
                    Bytes = run.Bytes
                    FirstTimestampMs = timestampOf run
                    OpenedMs = min (timestampOf run) run.WrittenByMs
            }

    /// Begins a replay with a whole run, of whose batches only the first timestamp is known. None if a segment may
    /// roll within the run.
    let tryBegin (firstTimestampMs: int64) (run: RecordRun) (segment: ActiveSegment) =
        if
            segment.Bytes = 0L
            && run.BaseOffset >= segment.NextOffset
            && firstTimestampMs >= 0L
            && run.Bytes <= segment.RollBytes
            && run.MaxTimestampMs - firstTimestampMs <= segment.RollMs
        then
            ValueSome(append { run with RecordRun.MaxTimestampMs = firstTimestampMs } segment)
        else
            ValueNone

    /// Rolls a segment whose time is up. Kafka waits for the next record, but replaced values have a deadline here.
    /// Timestamps may be old, as in a mirrored topic, so the time counts from the topic's creation at the earliest.
    let rollIfDue (createdAtMs: int64) (nowMs: int64) (segment: ActiveSegment) =
        if segment.Bytes > 0L && nowMs - max createdAtMs segment.OpenedMs > segment.RollMs then
            roll segment
        else
            segment

    /// Replays all merged records at once, without their batches, if even the newest is older than a segment's time.
    /// Wherever segments began among them, the last one has then rolled.
    let skipRolled
        (cleanup: Cleanup)
        (createdAtMs: int64)
        (nowMs: int64)
        (partition: Partition)
        (segment: ActiveSegment)
        =
        let rest =
            Seq.append
                (partition.Pages |> Seq.map (fun page -> page.LastOffset, page.MaxTimestampMs))
                (partition.Chunks
                 |> Seq.takeWhile (fun chunk -> not chunk.Source.IsInlineEntry)
                 |> Seq.map (fun chunk -> chunk.LastOffset, chunk.MaxTimestampMs))
            |> Seq.filter (fun (lastOffset, _) -> lastOffset >= segment.NextOffset)

        let closed = rollIfDue createdAtMs nowMs segment

        let isOld (_, timestampMs) =
            timestampMs >= 0L && nowMs - max createdAtMs timestampMs > segment.RollMs

        // A chunk has only its newest timestamp, so the first record may have passed a limit that the chunk has not.
        let hasKnownLag firstMs =
            cleanup.MaxCompactionLagMs = Int64.MaxValue
            || firstMs < nowMs - cleanup.MaxCompactionLagMs

        match Seq.tryHead rest with
        | Some(_, firstMs) when closed.Bytes = 0L && hasKnownLag firstMs && Seq.forall isOld rest ->
            let endOffset = fst (Seq.last rest) + 1L

            {
                closed with
                    BaseOffset = endOffset
                    NextOffset = endOffset
                    OldestRolledMs = min closed.OldestRolledMs firstMs
            }
        | _ -> segment

    /// The work for compaction by key that is due before the active segment; null stands for no such segment.
    let cleaning (cleanup: Cleanup) (nowMs: int64) key (partition: Partition) (segment: ActiveSegment | null) =
        match segment with
        | Null -> CleaningPlan.cleaning cleanup nowMs key partition
        | NonNull segment ->
            let isOverdue = segment.OldestRolledMs < nowMs - cleanup.MaxCompactionLagMs
            CleaningPlan.cleaningBefore segment.BaseOffset isOverdue cleanup nowMs key partition
