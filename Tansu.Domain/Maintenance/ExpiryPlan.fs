/// Foresees retention, so that merging does not rewrite records that are about to be deleted.
[<RequireQualifiedAccess>]
module Tansu.Domain.ExpiryPlan

/// Whether `retention.bytes` has replaced all records of a partition within this time, and so will do that again.
let private turnsOver (cleanup: Cleanup) (nowMs: int64) (withinMs: int64) (partition: Partition) =
    cleanup.RetentionBytes >= 0L
    && partition.LogStartOffset > 0L
    && partition.Pages.Count = 0
    && partition.Chunks.Count > 0
    && partition.Chunks[0].MaxTimestampMs <= nowMs
    && partition.Chunks[0].MaxTimestampMs > nowMs - withinMs
    && Partition.sizeBytes partition >= cleanup.RetentionBytes

/// The state without the chunks that retention will delete within this time, for plans alone. Compacted topics keep
/// their chunks, because compaction by key does not read entries.
let withoutExpiring (cleanup: TopicId -> Cleanup voption) (nowMs: int64) (withinMs: int64) (state: ShardState) =
    let mutable partitions = state.Partitions

    for KeyValue(key, partition) in state.Partitions do
        match cleanup key.TopicId with
        | ValueSome cleanup when cleanup.Deletes && not cleanup.Compacts ->
            let endOffset =
                if turnsOver cleanup nowMs withinMs partition then
                    partition.HighWatermark
                else
                    CompactionPlan.retentionOffset cleanup (nowMs + withinMs) partition

            let expiring =
                partition.Chunks.IndexOf(Cleanup.limit (ValueSome cleanup) key endOffset)

            if expiring > 0 then
                let rest = { partition with Chunks = partition.Chunks.RemoveRange(0, expiring) }
                partitions <- partitions.SetItem(key, rest)
        | _ -> ()

    { state with Partitions = partitions }
