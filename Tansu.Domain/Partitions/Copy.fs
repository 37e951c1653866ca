namespace Tansu.Domain

/// Batches from another cluster that follow each other without a hole. The payload has one slice for each run.
[<NoComparison; NoEquality>]
type CopiedRun = {
    /// The first offset.
    RunOffset: int64
    /// The number of offsets, at least one.
    OffsetCount: int
    /// The length of the batches, in bytes.
    RunBytes: int
    /// The largest record timestamp, in milliseconds since 1970.
    NewestMs: int64
}

/// Records from another cluster that keep their offsets (docs/decisions/0014).
[<ReferenceEquality>]
type CopyToAppend = {
    /// The partition that gets the records.
    CopiedTo: TopicPartition
    /// The high watermark that the partition must have. So a repeated or late copy changes nothing.
    ExpectedEndOffset: int64
    /// The log start offset of the source. The partition's own moves there, at most to the new end and never back.
    SourceStartOffset: int64
    /// The records, by rising offsets.
    Runs: CopiedRun[]
}

/// The rules for records from another cluster.
[<RequireQualifiedAccess>]
module internal Copy =
    /// The high watermark after the copy, or the reason to refuse the copy.
    let judge (copy: CopyToAppend) (partition: Partition) =
        let rec after index endOffset =
            if index = copy.Runs.Length then
                Ok endOffset
            elif copy.Runs[index].RunOffset < endOffset then
                Error(InvalidRequest "The offsets of copied batches must increase.")
            else
                after (index + 1) (copy.Runs[index].RunOffset + int64 copy.Runs[index].OffsetCount)

        if partition.HighWatermark = copy.ExpectedEndOffset then
            after 0 partition.HighWatermark
        else
            Error OffsetOutOfRange

    /// The event of a run, which counts as one batch without a producer.
    let appended (context: DecideContext) (copy: CopyToAppend) (index: int) : BatchAppended =
        let run = copy.Runs[index]

        {
            Partition = copy.CopiedTo
            BaseOffset = run.RunOffset
            LastOffsetDelta = run.OffsetCount - 1
            DataObject = context.DataObject
            Position = context.PayloadPositions.Span[index]
            Length = run.RunBytes
            MaxTimestampMs = run.NewestMs
            ProducerId = Absent.ProducerId
            ProducerEpoch = -1s
            BaseSequence = Absent.Sequence
            Transaction = 0L
        }
