/// Decides which sealed log files of a directory become data objects by a hard link, so that their records are not
/// written again (decision 0086).
[<RequireQualifiedAccess>]
module Tansu.Domain.LinkPlan

open System
open System.Collections.Generic

/// A file with a lower mean chunk size is merged, in bytes. Its chunks would need too many reads and index rows.
[<Literal>]
let private MinMeanChunkBytes = 32768L

/// Erasing a topic rewrites its linked files, so a file has at most this many times the bytes of each of its topics.
[<Literal>]
let private MaxBytesPerTopicByte = 16L

let private hasSmallTopic (ranges: ResizeArray<ChunkRange>) =
    let bytes = Dictionary<Guid, int64>()

    for range in ranges do
        let id = range.Partition.TopicId.Value
        bytes[id] <- bytes.GetValueOrDefault(id, 0L) + CompactionPlan.lengthOf range

    bytes.Count > 1
    && Seq.min bytes.Values * MaxBytesPerTopicByte < Seq.sum bytes.Values

/// The chunks in each sealed file; none if it is fragmented or has a small topic. `firsts` has the first entry of each
/// file, and ends with that of the active file.
let candidates (firsts: int64[]) (state: ShardState) : ChunkRange[][] =
    let count = firsts.Length - 1

    let fileOf (chunk: Chunk) =
        match chunk.Source with
        | InlineEntry number when number < firsts[count] ->
            let found = Array.BinarySearch(firsts, number)
            if found >= 0 then found else ~~~found - 1
        | InlineEntry _
        | DataObject _
        | Segment _ -> -1

    let surplusBytes = Array.zeroCreate<int64> count

    for KeyValue(_, partition) in state.Partitions do
        for chunk in partition.Chunks do
            let file = fileOf chunk

            if file >= 0 then
                surplusBytes[file] <- surplusBytes[file] + int64 chunk.Length - MinMeanChunkBytes

    let ranges = Array.init count (fun _ -> ResizeArray<ChunkRange>())

    for KeyValue(key, partition) in state.Partitions do
        CompactionPlan.runsBy fileOf (CompactionPlan.whole key partition) (fun file range ->
            if surplusBytes[file] >= 0L then
                ranges[file].Add range)

    ranges
    |> Array.map (fun inFile -> if hasSmallTopic inFile then [||] else inFile.ToArray())

/// Whether retention deletes all these chunks at about the same time, so that none keeps the others on the disk.
/// A size limit applies to each partition, so a quiet one may keep its chunks much longer.
let expireTogether (cleanup: TopicId -> Cleanup voption) (ranges: ChunkRange[]) =
    let key = ranges[0].Partition

    ranges
    |> Array.forall (fun range ->
        match cleanup key.TopicId, cleanup range.Partition.TopicId with
        | ValueSome first, ValueSome other ->
            not other.Compacts
            && (range.Partition = key
                || (other.Deletes = first.Deletes
                    && other.RetentionMs = first.RetentionMs
                    && max other.RetentionBytes first.RetentionBytes < 0L))
        | _ -> false)

/// The requests that move a file's chunks to the object `name`. There are none unless the chunks cover the payloads
/// exactly once, since erasure finds deleted records by comparing those lengths. Transaction markers may share bytes.
/// Heads must not waste much space either. `positions` locates the payloads of the entries from `first` on.
let replacements (name: string) (first: int64) (positions: int[]) (payloadBytes: int64) (ranges: ChunkRange[]) =
    let starts = HashSet<int>()

    let moved (chunk: Chunk) =
        match chunk.Source with
        | InlineEntry number ->
            let position = positions[int (number - first)] + chunk.Position
            starts.Add position |> ignore
            { chunk with Source = DataObject name; Position = position }
        | DataObject _
        | Segment _ -> chunk

    let request (range: ChunkRange) =
        let old = range.ToArray()

        {
            New = {
                Partition = range.Partition
                FirstOffset = old[0].BaseOffset
                LastOffset = old[old.Length - 1].LastOffset
                Pages = [||]
                Chunks = Array.map moved old
                PagedReferences = [||]
                CleanedToOffset = 0L
                MarkersRemovedBelow = 0L
            }
            OldPages = [||]
            OldChunks = old
        }

    let requests = Array.map request ranges
    let isShared = starts.Count < (ranges |> Array.sumBy _.Count)
    let neededBytes = Array.sumBy CompactionPlan.lengthOf ranges
    let hasLargeHeads = int64 (Array.last positions) > payloadBytes + payloadBytes / 8L

    if
        isShared
        || hasLargeHeads
        || ErasurePlan.hasDeletedBytes payloadBytes neededBytes
    then
        [||]
    else
        requests

/// The state without the chunks from an entry on, for plans alone.
let before (entryNumber: int64) (state: ShardState) =
    let isEarlier (chunk: Chunk) =
        match chunk.Source with
        | InlineEntry number -> number < entryNumber
        | DataObject _
        | Segment _ -> true

    let mutable partitions = state.Partitions

    for KeyValue(key, partition) in state.Partitions do
        let kept = partition.Chunks |> Seq.takeWhile isEarlier |> Seq.length

        if kept < partition.Chunks.Count then
            partitions <- partitions.SetItem(key, { partition with Chunks = partition.Chunks.GetRange(0, kept) })

    { state with Partitions = partitions }
