namespace Tansu.Domain

/// The place of a chunk's bytes in the store.
[<Struct>]
type ChunkSource =
    /// The payload of an entry in the partition's own log.
    | InlineEntry of entryNumber: int64
    /// A data object, which one or more entries refer to.
    | DataObject of name: string
    /// A segment, which a compactor wrote. Its batches have their base offsets set.
    | Segment of name: string

    /// The name of the data object or segment; null when an entry holds the bytes.
    member this.ObjectName: string | null =
        match this with
        | InlineEntry _ -> null
        | DataObject name
        | Segment name -> name

/// Consecutive record batches of one partition that lie side by side in the store. Base offsets are set only in
/// segments. Elsewhere the first batch starts at `BaseOffset`, and each next one where the one before it ends.
[<Struct; NoComparison>]
type Chunk = {
    /// Offset of the first record.
    BaseOffset: int64
    /// Offset of the last record.
    LastOffset: int64
    /// The entry, data object or segment that holds the bytes.
    Source: ChunkSource
    /// The position of the first byte in the source.
    Position: int
    /// The number of bytes.
    Length: int
    /// The largest record timestamp in the chunk, in milliseconds since 1970.
    MaxTimestampMs: int64
}
