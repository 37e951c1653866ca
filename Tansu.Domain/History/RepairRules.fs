namespace Tansu.Domain

/// The size and the largest timestamp of some record batches. The index has both for every chunk and page.
[<Struct>]
type BatchTotals = { TotalBytes: int64; LatestTimestampMs: int64 }

/// Decides which records of a standby or backup may replace corrupt ones (decision 0071).
[<RequireQualifiedAccess>]
module RepairRules =
    /// The offset from which two copies of a partition may hold different records.
    let sharedEnd (own: CatalogState) (copy: CatalogState) (key: TopicPartition) =
        let forkOf (one: CatalogState) (other: CatalogState) =
            let starts = Array.except other.EpochStarts one.EpochStarts
            RememberedIds.endOfEpoch starts 0 key System.Int64.MaxValue

        min (forkOf own copy) (forkOf copy own)

    /// Whether batches that do not add up to a chunk or page may still replace a part of it. After compaction by key,
    /// an older copy could bring back a value whose tombstone is gone. Erasure also removes deleted keys from the
    /// active segment, which lies after `CleanedToOffset`.
    let acceptsPart
        (catalog: CatalogState)
        (own: ShardState)
        (key: TopicPartition)
        (firstOffset: int64)
        (indexed: BatchTotals)
        (found: BatchTotals)
        =
        let hasActiveSegment =
            match catalog.TopicsById.TryGetValue key.TopicId with
            | true, topic -> (Cleanup.ofConfigs (Catalog.configsOf catalog topic)).Compacts
            | _ -> false

        not hasActiveSegment
        && (Shard.partition key own).CleanedToOffset <= firstOffset
        && found.TotalBytes < indexed.TotalBytes
        && found.LatestTimestampMs <= indexed.LatestTimestampMs
