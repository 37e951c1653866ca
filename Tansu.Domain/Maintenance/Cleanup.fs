namespace Tansu.Domain

open System
open System.Globalization

/// The rules for a topic's old records, from its configuration.
type Cleanup = {
    /// Whether `cleanup.policy` contains `delete`.
    Deletes: bool
    /// Whether `cleanup.policy` contains `compact`.
    Compacts: bool
    /// `retention.ms`; -1 for no limit.
    RetentionMs: int64
    /// `retention.bytes`; -1 for no limit.
    RetentionBytes: int64
    /// `segment.ms`.
    SegmentMs: int64
    /// `segment.bytes`.
    SegmentBytes: int64
    /// The creation time of the topic, in milliseconds since 1970, if compaction leaves the `ActiveSegment` alone.
    SegmentsSinceMs: int64 voption
    /// `delete.retention.ms`.
    DeleteRetentionMs: int64
    /// `min.compaction.lag.ms`.
    MinCompactionLagMs: int64
    /// `max.compaction.lag.ms`.
    MaxCompactionLagMs: int64
    /// `min.cleanable.dirty.ratio`.
    MinCleanableDirtyRatio: float
    /// For each partition, the offset from which records stay as they are, because the topic's table lacks them.
    /// Partitions beyond the array keep all records.
    KeptFrom: int64[] voption
}

/// Reads a topic's configuration.
[<RequireQualifiedAccess>]
module Cleanup =
    let private number name configs =
        Int64.Parse(TopicConfig.effective name configs, CultureInfo.InvariantCulture)

    /// Reads the rules from a topic's own configurations; Kafka's defaults apply to the others.
    let ofConfigs (configs: Map<string, string>) =
        let policies =
            (TopicConfig.effective "cleanup.policy" configs).Split(',', StringSplitOptions.TrimEntries)

        {
            Deletes = Array.contains "delete" policies
            Compacts = Array.contains "compact" policies
            RetentionMs = number "retention.ms" configs
            RetentionBytes = number "retention.bytes" configs
            SegmentMs = number "segment.ms" configs
            SegmentBytes = number "segment.bytes" configs
            SegmentsSinceMs = ValueNone
            DeleteRetentionMs = number "delete.retention.ms" configs
            MinCompactionLagMs = number "min.compaction.lag.ms" configs
            MaxCompactionLagMs = number "max.compaction.lag.ms" configs
            MinCleanableDirtyRatio =
                Double.Parse(TopicConfig.effective "min.cleanable.dirty.ratio" configs, CultureInfo.InvariantCulture)
            KeptFrom = ValueNone
        }

    /// The same rules for a time in which no record may be deleted or compacted.
    let keepingAll (cleanup: Cleanup) = { cleanup with KeptFrom = ValueSome [||] }

    /// The rules of a new copy whose disk is filling up. Size limits apply, and so does a retention shorter than the
    /// grace, by which an operator can free space. Older records of other topics stay.
    let makingRoom (graceMs: int64) (cleanup: Cleanup) = {
        cleanup with
            Compacts = false
            RetentionMs =
                if cleanup.RetentionMs <= graceMs then
                    cleanup.RetentionMs
                else
                    -1L
    }

    /// The same rules without retention.
    let withoutRetention (cleanup: Cleanup) = { cleanup with Deletes = false }

    /// Lowers an offset before which a partition may lose records to the first offset that must stay.
    let limit (cleanup: Cleanup voption) (key: TopicPartition) (offset: int64) =
        match cleanup |> ValueOption.bind _.KeptFrom with
        | ValueSome offsets -> min offset (defaultArg (Array.tryItem key.Partition offsets) 0L)
        | ValueNone -> offset

    /// The time for which an expired record may stay because it shares a chunk with newer ones, in milliseconds. Kafka
    /// allows `segment.ms`. Without such a time, each pass would read the first chunk of each partition.
    let retentionSlackMs (cleanup: Cleanup) =
        min cleanup.SegmentMs (cleanup.RetentionMs / 10L)
