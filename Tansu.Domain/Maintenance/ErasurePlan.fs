/// Rules for erasing the bytes of deleted records. An erasure stores no facts of its own: it finds deleted bytes by
/// comparing the state with the lengths of the objects in the store.
[<RequireQualifiedAccess>]
module Tansu.Domain.ErasurePlan

open System

/// The length of a record batch without records, in bytes.
[<Literal>]
let private LeastBatchBytes = 61L

/// The time between two erasures of a shard. Two grace periods come off the deadline, since S3 may take as long to
/// delete entries. Half of the rest is left for the work itself, and for another try. Grace periods that leave less
/// than a quarter of the deadline move the deadline.
let period (deadline: TimeSpan) (grace: TimeSpan) =
    max (deadline - grace * 2.0) (deadline / 4.0) / 2.0

/// The longest history that keeps the deadline. It takes half of the time that is left for an erasure's work.
let mostHistory (period: TimeSpan) = period / 2.0

/// The time between two passes. An erasure needs a pass to begin, and up to three more to delete.
let passInterval (period: TimeSpan) (wanted: TimeSpan) = min wanted (period / 5.0)

/// Whether an event may leave the bytes of deleted records in the store. Only compaction by key removes markers.
/// A restored partition needs old objects again, which may have deleted records of others.
let deletesRecords (event: ShardEvent) =
    match event with
    | LogStartOffsetAdvanced _
    | PartitionRestored _
    | TopicRemoved _ -> true
    | ChunksReplaced replaced -> replaced.MarkersRemovedBelow > 0L && replaced.FirstOffset <= replaced.LastOffset
    | _ -> false

/// The bytes of a chunk that count as needed. A chunk with deleted records has to be rewritten, so none of it counts.
let neededBytes (partition: Partition) (chunk: Chunk) =
    if chunk.BaseOffset < partition.LogStartOffset then
        0L
    else
        int64 chunk.Length

/// Whether an object has room for a batch beside its needed chunks. Old copies of live records count too, since the
/// state cannot tell them from deleted records.
let hasDeletedBytes (objectBytes: int64) (neededBytes: int64) =
    objectBytes - neededBytes >= LeastBatchBytes

/// Whether a partition's chunks still have records before an offset.
let hasRecordsBefore (offset: int64) (partition: Partition) =
    if partition.Pages.Count > 0 then
        partition.Pages[0].BaseOffset < offset
    else
        not partition.Chunks.IsEmpty && partition.Chunks[0].BaseOffset < offset
