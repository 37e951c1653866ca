namespace Tansu.Domain

/// A checksummed range of an archive object.
[<RequireQualifiedAccess; NoComparison>]
type ArchiveExtent = {
    /// The object.
    ObjectName: string
    /// The position of the first byte.
    Position: int
    /// The number of bytes.
    Length: int
    /// The CRC-32C of the bytes.
    Checksum: int
}

/// The kind of rows in a run. The numbers are stored.
type ArchiveKind =
    /// The state of producers in partitions.
    | Producers = 0
    /// Transactional ids without an open transaction.
    | Transactions = 1
    /// Groups without members.
    | Groups = 2

/// An immutable object with sorted rows of idle clients (decision 0075). The state overrides all runs, and a later run
/// overrides earlier ones. Times are in milliseconds since 1970.
[<RequireQualifiedAccess; NoComparison>]
type ArchiveRun = {
    /// The kind of all rows.
    Kind: ArchiveKind
    /// The index and the Bloom filter, which follow the blocks of rows.
    Index: ArchiveExtent
    /// The number of producer ids or names.
    ClientCount: int
    /// The highest producer id in a run of producers. Newer producers need no read.
    MaxProducerId: int64
    /// A lower bound of the rows' last activity.
    OldestMs: int64
    /// An upper bound of the rows' last activity, from which the run expires.
    NewestMs: int64
    /// The time at which a restore restarted the retention of the groups' offsets; 0 for none.
    RenewedAtMs: int64
}

/// A stored list of a partition's aborted transactions.
[<RequireQualifiedAccess; NoComparison>]
type AbortedPage = {
    /// The place of the list.
    Extent: ArchiveExtent
    /// The number of transactions in the list.
    Count: int
    /// The lowest offset of the transactions' records.
    FirstOffset: int64
    /// The offset of the last marker.
    LastOffset: int64
    /// Compaction has removed the transactions whose markers were below this offset.
    RemovedBelow: int64
}

/// A change of the runs of one kind, with the rows that leave the state.
[<RequireQualifiedAccess; NoComparison>]
type ArchiveChange = {
    /// The kind of the runs and rows.
    Kind: ArchiveKind
    /// All runs of the kind after the change, the oldest first.
    Runs: ArchiveRun[]
    /// The archived producer ids of each partition.
    Producers: struct (TopicPartition * int64[])[]
    /// The archived transactional ids or groups.
    Names: string[]
}

/// A proposed change, with the facts that show whether it is still valid.
[<RequireQualifiedAccess; NoComparison>]
type ArchiveProposal = {
    /// The change.
    Change: ArchiveChange
    /// All runs of the kind that the sender knew.
    KnownRuns: ArchiveRun[]
    /// The time of the sender's state. Log times never decrease, so a row that is older has not changed since.
    KnownAtMs: int64
    /// The number of offsets of each archived group, since deleting an offset leaves no time.
    OffsetCounts: int[]
}

/// The move of a partition's oldest aborted transactions from the state into a page.
[<RequireQualifiedAccess; NoComparison>]
type AbortedMove = {
    /// The partition.
    Partition: TopicPartition
    /// The number of transactions that leave the state.
    MovedCount: int
    /// The pages whose content the new page includes.
    Replaced: AbortedPage[]
    /// The new page.
    Page: AbortedPage
}
