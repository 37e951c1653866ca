namespace Tansu.Domain

open System

/// The part of a partition that compaction by key has to read.
[<NoComparison>]
type Cleaning = {
    /// The partition.
    Partition: TopicPartition
    /// The index pages, up to the first one that may not be compacted yet.
    Pages: IndexPage[]
    /// The chunks after the pages, up to the first one that may not be compacted yet.
    Chunks: Chunk[]
    /// The offset where the part begins that has not been compacted yet.
    DirtyFromOffset: int64
    /// The end (exclusive) of the part that may be compacted.
    EndOffset: int64
    /// The offset before the last stable offset. Compaction keeps it, so that read_committed consumers reach their end.
    LastOffset: int64
    /// The partition at the time of the plan, which has the aborted transactions of these chunks.
    Planned: Partition
}

/// Plans compaction by key.
[<RequireQualifiedAccess>]
module CleaningPlan =
    let private cleaningIf
        isForced
        (beforeOffset: int64)
        (cleanup: Cleanup)
        (nowMs: int64)
        (key: TopicPartition)
        (partition: Partition)
        =
        let stableOffset =
            min beforeOffset (Partition.lastStableOffset partition)
            |> Cleanup.limit (ValueSome cleanup) key

        let isOld maxTimestampMs =
            cleanup.MinCompactionLagMs = 0L
            || maxTimestampMs <= nowMs - cleanup.MinCompactionLagMs

        let pages =
            partition.Pages
            |> Seq.takeWhile (fun page -> page.BaseOffset < beforeOffset && isOld page.MaxTimestampMs)
            |> Seq.toArray

        let isSettled (chunk: Chunk) =
            pages.Length = partition.Pages.Count
            && not chunk.Source.IsInlineEntry
            && chunk.BaseOffset < stableOffset
            && isOld chunk.MaxTimestampMs

        let chunks = partition.Chunks |> Seq.takeWhile isSettled |> Seq.toArray
        let dirtyFrom = max partition.CleanedToOffset partition.LogStartOffset
        let mutable dirty = 0L
        let mutable all = 0L
        let mutable oldestDirtyMs = Int64.MaxValue
        let mutable endOffset = 0L

        let count lastOffset maxTimestampMs length =
            all <- all + length
            endOffset <- lastOffset + 1L

            if lastOffset >= dirtyFrom then
                dirty <- dirty + length
                oldestDirtyMs <- min oldestDirtyMs maxTimestampMs

        for page in pages do
            count page.LastOffset page.MaxTimestampMs page.RecordBytes

        for chunk in chunks do
            count chunk.LastOffset chunk.MaxTimestampMs (int64 chunk.Length)

        let endOffset = min endOffset stableOffset

        let isDue =
            dirty > 0L
            && endOffset > dirtyFrom
            && (float dirty / float all > cleanup.MinCleanableDirtyRatio
                || oldestDirtyMs < nowMs - cleanup.MaxCompactionLagMs)

        if cleanup.Compacts && (isDue || (isForced && all > 0L)) then
            ValueSome {
                Partition = key
                Pages = pages
                Chunks = chunks
                DirtyFromOffset = dirtyFrom
                EndOffset = endOffset
                LastOffset = Partition.lastStableOffset partition - 1L
                Planned = partition
            }
        else
            ValueNone

    /// The work for compaction by key in a partition, if it is due. It is due when more than
    /// `min.cleanable.dirty.ratio` of the bytes are new, or a new chunk is older than `max.compaction.lag.ms`. Records
    /// younger than `min.compaction.lag.ms` are left out.
    let cleaning (cleanup: Cleanup) (nowMs: int64) (key: TopicPartition) (partition: Partition) : Cleaning voption =
        cleaningIf false Int64.MaxValue cleanup nowMs key partition

    /// Like `cleaning`, for the records before an offset. An overdue partition is due if any of them is new.
    let cleaningBefore (offset: int64) (isOverdue: bool) (cleanup: Cleanup) (nowMs: int64) key partition =
        cleaningIf isOverdue offset cleanup nowMs key partition
        |> ValueOption.filter (fun found -> found.DirtyFromOffset < found.EndOffset)

    /// The part of a partition that may be compacted by key, however little of it is new.
    let cleanable (cleanup: Cleanup) (nowMs: int64) (key: TopicPartition) (partition: Partition) : Cleaning voption =
        cleaningIf true Int64.MaxValue cleanup nowMs key partition
