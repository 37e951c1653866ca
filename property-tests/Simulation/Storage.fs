// Checks of compaction, retention and transactions in the simulation: which stored records may move or disappear.
namespace Tansu.PropertyTests.Simulation

open System
open System.Collections.Generic
open Tansu.Adapters.Stores
open Tansu.Log
open Tansu.Domain

/// Decision about a record.
[<RequireQualifiedAccess>]
type Fate =
    /// The record is in no transaction.
    | Plain
    /// The record's transaction is open in the partition.
    | Undecided
    | Committed
    | Aborted
    /// The record is a marker.
    | Marker

/// Checks all that compactors do to stored records. Looks at every event and reads the bytes that it refers to.
[<Sealed>]
type StorageChecks
    (
        logName: string,
        topics: TopicFacts,
        tryGetObject: string -> byte[],
        trueMs: unit -> int64,
        violation: string -> unit,
        happened: string -> unit
    ) =
    /// All records ever written, by offset.
    let records = Dictionary<TopicPartition, List<SimulatedRecord>>()

    /// True times at which the records were stored, by offset. An entry's time has the skew of its writer's clock.
    let storedAt = Dictionary<TopicPartition, List<int64>>()

    /// Decisions about the records, by offset.
    let fates = Dictionary<TopicPartition, List<Fate>>()

    /// Offsets of the records that a reader must still get.
    let present = Dictionary<TopicPartition, HashSet<int64>>()

    /// Chunks in each index page, by the page's object and position.
    let pages = Dictionary<struct (string * int), Chunk[]>()

    /// Pages in each branch, by the branch's object and position.
    let branches = Dictionary<struct (string * int), IndexPage[]>()

    /// Rows in each part of the ledger, by the part's object.
    let rows = Dictionary<string, LedgerRow[]>()

    /// True number of references to each object, after the newest entry.
    let references = Dictionary<string, int>()

    /// Offset below which a client has asked for deletion.
    let toDelete = Dictionary<TopicPartition, int64>()

    /// End offsets and aborted transactions with which restored partitions have begun.
    let restored = Dictionary<TopicPartition, PartitionBounds>()

    /// Offsets that were gone when a topic got its table. The table is owed all others that no client deletes.
    let goneBeforeTable = Dictionary<TopicPartition, HashSet<int64>>()

    /// Stands for each offset of a restored partition that no restored chunk has.
    let unknown = {
        Id = -1L
        Key = -1
        IsTombstone = false
        TimestampMs = -1L
        ProducerId = -1L
        IsTransactional = false
        IsControl = true
    }

    /// Largest difference between two brokers' clocks.
    let skewMs = 10_000L

    let orNew (known: Dictionary<TopicPartition, 'Value>) (make: unit -> 'Value) key =
        match known.TryGetValue key with
        | true, value -> value
        | _ ->
            let value = make ()
            known[key] <- value
            value

    let recordsOf key =
        orNew records (fun () -> List<SimulatedRecord>()) key

    let timesOf key = orNew storedAt List<int64> key

    /// The settings under which a record's batch got its delete horizon. As in Kafka, a horizon never moves (KIP-534).
    let horizonSettings = Dictionary<TopicPartition * int64, Cleanup list>()

    let rec noteHorizons (key: TopicPartition) (batches: ReadOnlyMemory<byte>) =
        let mutable header = Tansu.Codec.Records.RecordBatchHeader()

        if Tansu.Codec.Records.RecordBatchHeader.TryRead(batches.Span, &header) then
            if header.HasDeleteHorizon then
                for offset in header.BaseOffset .. header.LastOffset do
                    horizonSettings.TryAdd((key, offset), topics.InForce key.TopicId) |> ignore

            noteHorizons key (batches.Slice header.TotalLength)

    let fatesOf key = orNew fates List<Fate> key

    /// Returns whether the record counts as a value of its key.
    let isValue key (offset: int) =
        match (fatesOf key)[offset] with
        | Fate.Plain
        | Fate.Committed -> true
        | Fate.Undecided
        | Fate.Aborted
        | Fate.Marker -> false

    let presentIn key = orNew present HashSet<int64> key
    let name (key: TopicPartition) = $"partition {key.Partition}"

    let contentOf (known: Dictionary<struct (string * int), 'Item[]>) (page: IndexPage) =
        match known.TryGetValue(struct (page.ObjectName, page.Position)) with
        | true, items -> items
        | _ ->
            violation $"page at {page.Position} of {page.ObjectName} was never seen"
            [||]

    /// Returns a page, and all pages below it.
    let rec withInner (page: IndexPage) =
        if page.Depth = 0 then
            [| page |]
        else
            Array.append [| page |] (Array.collect withInner (contentOf branches page))

    let listed (page: IndexPage) =
        withInner page
        |> Array.collect (fun page -> if page.Depth = 0 then contentOf pages page else [||])

    let rec readPage (page: IndexPage) =
        let place = struct (page.ObjectName, page.Position)

        match tryGetObject page.ObjectName with
        | null -> violation $"visible before durable: the page {page.ObjectName} is not stored"
        | _ when pages.ContainsKey place || branches.ContainsKey place -> ()
        | content ->
            let bytes = ReadOnlyMemory(content, page.Position, page.Length)

            let length =
                if page.Depth = 0 then
                    pages[place] <- CompactionCodec.DecodePage bytes
                    pages[place].Length
                else
                    branches[place] <- CompactionCodec.DecodeBranch bytes
                    Array.iter readPage branches[place]
                    branches[place].Length

            let chunks = listed page

            let isInTimes (objectName: string) =
                let _, timeMs = DataObjectName.TryGetTime(logName, objectName)

                page.NewestObjectMs = 0L
                || (page.OldestObjectMs <= timeMs && timeMs <= page.NewestObjectMs)

            if
                chunks[0].BaseOffset <> page.BaseOffset
                || chunks[chunks.Length - 1].LastOffset <> page.LastOffset
                || length <> page.ChunkCount
                || Array.sumBy (fun (chunk: Chunk) -> int64 chunk.Length) chunks
                   <> page.RecordBytes
                || (chunks |> Seq.map _.MaxTimestampMs |> Seq.max) <> page.MaxTimestampMs
                || not (chunks |> Array.forall (fun chunk -> isInTimes chunk.Source.ObjectName))
                || not (
                    withInner page
                    |> Array.tail
                    |> Array.forall (fun inner -> isInTimes inner.ObjectName)
                )
            then
                violation $"the page at {page.Position} of {page.ObjectName} does not list what it says"

    /// Returns all chunks of a partition, those in index pages first.
    let chunksOf (partition: Partition) =
        Seq.append (Seq.collect listed partition.Pages) partition.Chunks

    /// Reads a chunk, and compares its records with those of the partition. Returns their offsets.
    let readChunk number key (chunk: Chunk) : int64 list =
        match chunk.Source with
        | InlineEntry entry ->
            violation $"entry {number} puts chunks of {name key} into entry {entry}"
            []
        | DataObject _ -> [ chunk.BaseOffset .. chunk.LastOffset ]
        | Segment segment ->
            match tryGetObject segment with
            | null ->
                violation $"visible before durable: entry {number} refers to {segment}, which is not stored"
                []
            | content when chunk.Position + chunk.Length > content.Length ->
                violation $"entry {number} refers to bytes of {segment} that are not there"
                []
            | content ->
                let found, next = Batches.readAll (Array.sub content chunk.Position chunk.Length)
                noteHorizons key (ReadOnlyMemory(content, chunk.Position, chunk.Length))
                let known = recordsOf key

                for struct (offset, record) in found do
                    if offset >= int64 known.Count || known[int offset] <> record then
                        violation $"entry {number} has another record at offset {offset} of {name key}: {record}"

                    if offset < chunk.BaseOffset || offset > chunk.LastOffset then
                        violation
                            $"entry {number} has a chunk {chunk.BaseOffset} to {chunk.LastOffset} of {name key} with offset {offset}"

                if next <> chunk.LastOffset + 1L then
                    violation
                        $"entry {number} has a chunk of {name key} that ends at {chunk.LastOffset}, its batches at {next - 1L}"

                [ for struct (offset, _) in found -> offset ]

    /// Checks for each key that a reader from the start ends with the newest value.
    let checkNewest number key logStart =
        let known = recordsOf key
        let here = presentIn key
        let isSettled = HashSet<int>()

        for index in known.Count - 1 .. -1 .. int logStart do
            let record = known[index]

            if
                isValue key index
                && isSettled.Add record.Key
                && not (here.Contains(int64 index))
            then
                if not record.IsTombstone then
                    violation
                        $"lost record: after entry {number} the newest of key {record.Key} in {name key}, offset {index}, is gone"
                else
                    for offset in here do
                        if
                            offset >= logStart
                            && known[int offset].Key = record.Key
                            && isValue key (int offset)
                        then
                            violation
                                $"a deleted key comes back: after entry {number} offset {offset} of {name key} has a value of key {record.Key}, and the tombstone at {index} is gone"

    /// Learns the records of a restored partition from its first chunks. The operator compares them with the source.
    let learn (bounds: PartitionBounds) (chunk: Chunk) =
        let key = bounds.BoundsOf

        match tryGetObject chunk.Source.ObjectName with
        | null -> violation $"lost data: a restore refers to {chunk.Source.ObjectName}, which is not stored"
        | content ->
            let found, _ = Batches.readAll (Array.sub content chunk.Position chunk.Length)

            for index, struct (at, record) in List.indexed found do
                // The batches in a data object do not have their offsets yet.
                let offset =
                    if chunk.Source.IsDataObject then
                        chunk.BaseOffset + int64 index
                    else
                        at

                let isAborted (one: AbortedTransaction) =
                    one.ProducerId = record.ProducerId
                    && one.FirstOffset <= offset
                    && offset <= one.LastOffset

                (recordsOf key)[int offset] <- record

                (fatesOf key)[int offset] <-
                    if record.IsControl then
                        Fate.Marker
                    elif not record.IsTransactional then
                        Fate.Plain
                    // The bounds list no aborted transaction below the log start, where no client can read.
                    elif offset < bounds.FirstKeptOffset || Array.exists isAborted bounds.AbortedBefore then
                        Fate.Aborted
                    else
                        Fate.Committed

                if offset >= bounds.FirstKeptOffset then
                    (presentIn key).Add offset |> ignore

    let replace number (before: ShardState) (replaced: ChunksReplaced) =
        let key = replaced.Partition
        let logStart = (Shard.partition key before).LogStartOffset
        let here = presentIn key
        let known = recordsOf key
        Array.iter readPage replaced.Pages

        let chunks =
            Seq.append (Seq.collect listed replaced.Pages) replaced.Chunks |> Seq.toArray

        for earlier, later in Seq.pairwise chunks do
            if later.BaseOffset <= earlier.LastOffset then
                violation $"entry {number} has chunks of {name key} out of order"

        let struct (oldPages, oldChunks) =
            Partition.inRange replaced.FirstOffset replaced.LastOffset (Shard.partition key before)

        if restored.ContainsKey key && oldPages.Count + oldChunks.Length = 0 then
            Array.iter (learn restored[key]) chunks

        let kept = HashSet<int64>(chunks |> Seq.collect (readChunk number key))

        for offset in kept do
            if offset < replaced.FirstOffset || offset > replaced.LastOffset then
                violation $"entry {number} has offset {offset} of {name key} outside of what it replaces"

            if offset >= logStart && not (here.Contains offset) then
                violation $"a record comes back: offset {offset} of {name key} with entry {number}"

        let compacting = topics.InForce key.TopicId |> List.filter _.Compacts
        let isCompacted = not compacting.IsEmpty

        for offset in max logStart replaced.FirstOffset .. replaced.LastOffset do
            if here.Contains offset && not (kept.Contains offset) then
                here.Remove offset |> ignore

                if not isCompacted then
                    violation $"lost record: entry {number} drops offset {offset} of {name key}"

                if (fatesOf key)[int offset] = Fate.Undecided then
                    violation $"lost record: entry {number} drops offset {offset} of {name key}, which is not decided"

                let isNewest =
                    isValue key (int offset)
                    && seq { int offset + 1 .. known.Count - 1 }
                       |> Seq.forall (fun later -> known[later].Key <> known[int offset].Key || not (isValue key later))

                let ageMs = trueMs () - (timesOf key)[int offset]

                if
                    isNewest
                    && compacting @ horizonSettings.GetValueOrDefault((key, offset), [])
                       |> List.forall (fun rules -> ageMs < rules.DeleteRetentionMs - skewMs)
                then
                    violation $"entry {number} drops the tombstone at offset {offset} of {name key} too early"

        if isCompacted then
            checkNewest number key logStart

        if replaced.Pages |> Array.exists (fun page -> page.Depth > 1) then
            happened "branches in branches"

        if oldChunks.Length > replaced.Chunks.Length && replaced.Chunks.Length > 0 then
            happened "chunks merged"

        if oldPages.Count > 0 && oldChunks.Length = 0 then
            happened "pages written anew"

    /// Checks that retention or a client's request allows the new log start offset.
    let advance number timeMs (before: ShardState) key offset =
        let partition = Shard.partition key before
        let inForce = topics.InForce key.TopicId
        let known = recordsOf key

        let asked =
            match toDelete.TryGetValue key with
            | true, asked -> asked
            | _ -> 0L

        if offset < partition.LogStartOffset then
            violation $"the log start offset of {name key} goes back from {partition.LogStartOffset} to {offset}"

        if offset > partition.HighWatermark then
            violation $"the log of {name key} starts at {offset}, and ends at {partition.HighWatermark}"

        if offset > max asked partition.LogStartOffset then
            let chunks = chunksOf partition |> Seq.toArray

            let bytesFrom first =
                chunks
                |> Seq.filter (fun chunk -> chunk.LastOffset >= first)
                |> Seq.sumBy (fun chunk -> int64 chunk.Length)

            for chunk in chunks do
                if chunk.BaseOffset < offset then
                    // The compactor goes by its own clock, and the entry has the time of the log's writer.
                    let areOld (rules: Cleanup) =
                        rules.RetentionMs >= 0L
                        && seq { max partition.LogStartOffset chunk.BaseOffset .. min (offset - 1L) chunk.LastOffset }
                           |> Seq.filter (presentIn key).Contains
                           |> Seq.forall (fun at -> known[int at].TimestampMs < timeMs + skewMs - rules.RetentionMs)

                    // A compacted rest may have shrunk since the compactor looked at its size.
                    let areTooMany (rules: Cleanup) =
                        rules.RetentionBytes >= 0L
                        && (List.exists _.Compacts inForce
                            || bytesFrom (min offset (chunk.LastOffset + 1L)) >= rules.RetentionBytes)

                    if
                        not (
                            inForce
                            |> List.exists (fun rules -> rules.Deletes && (areOld rules || areTooMany rules))
                        )
                    then
                        violation
                            $"entry {number} deletes records of {name key} up to {offset}, those from {chunk.BaseOffset} too early"

        (presentIn key).RemoveWhere(fun one -> one < offset) |> ignore

    let changeLedger (change: LedgerChange) =
        for part in change.NewParts do
            match tryGetObject part.ObjectName with
            | null -> violation $"visible before durable: the ledger's part {part.ObjectName} is not stored"
            | content -> rows[part.ObjectName] <- LedgerCodec.Decode(part, ReadOnlyMemory content)

            if part.GarbageCount > 0 then
                happened "garbage in the ledger"

            if part.IsErased then
                happened "parts of the ledger that an erasure has marked"

        if change.NewParts.Length > max 1 change.OldParts.Length then
            happened "parts of the ledger split"

    /// Objects that a chunk, a page or the ledger refers to.
    member _.Needed: ICollection<string> = references.Keys

    /// Returns all records ever written to a partition, by offset.
    member _.RecordsOf key = recordsOf key

    /// Returns whether a record may be missing.
    member _.IsGone(key, offset) = not ((presentIn key).Contains offset)

    /// Returns the number of records that a partition has got from a restore.
    member _.Inherited key =
        match restored.TryGetValue key with
        | true, bounds -> int bounds.EndOfRecords
        | _ -> 0

    /// Returns the offsets of all records that readers of committed records may have got, also if they are gone.
    member _.Values key = [
        for offset in 0 .. (recordsOf key).Count - 1 do
            if isValue key offset then
                int64 offset
    ]

    /// Notes that a topic's table is acknowledged. From now on retention and compaction have to wait for it.
    member this.OnTableBegun key =
        goneBeforeTable[key] <-
            HashSet(
                seq { 0L .. int64 (recordsOf key).Count - 1L }
                |> Seq.filter (fun one -> this.IsGone(key, one))
            )

    /// Returns the offsets that a topic's table must have in the end.
    member this.OwedToTable key =
        this.Values key
        |> List.filter (fun offset ->
            match goneBeforeTable.TryGetValue key with
            | true, gone when offset >= toDelete.GetValueOrDefault key -> not (gone.Contains offset)
            | _ -> not (this.IsGone(key, offset)))

    /// Returns the newest value of each key, as a reader of the whole partition must find it. A tombstone is -1.
    member _.NewestOf(key) : Map<int, int64> =
        recordsOf key
        |> Seq.indexed
        |> Seq.filter (fun (offset, _) -> isValue key offset)
        |> Seq.map (fun (_, record) -> record.Key, (if record.IsTombstone then -1L else record.Id))
        |> Map.ofSeq

    /// Returns the decision about the record at an offset.
    member _.FateOf(key, offset: int64) = (fatesOf key)[int offset]

    /// Notes that a client is about to ask for deletion below this offset.
    member _.OnToDelete(key, offset) =
        toDelete[key] <-
            match toDelete.TryGetValue key with
            | true, before -> max before offset
            | _ -> offset

    /// Adds an appended record.
    member _.OnAppended(key, record) =
        let known = recordsOf key
        (presentIn key).Add(int64 known.Count) |> ignore
        known.Add record
        (timesOf key).Add(trueMs ())

        (fatesOf key)
            .Add(
                if record.IsControl then Fate.Marker
                elif record.IsTransactional then Fate.Undecided
                else Fate.Plain
            )

    /// Decides the records of a transaction that has ended in a partition.
    member _.OnMarker(key, producerId, isCommit) =
        let known = recordsOf key
        let fates = fatesOf key

        for offset in 0 .. known.Count - 1 do
            if fates[offset] = Fate.Undecided && known[offset].ProducerId = producerId then
                fates[offset] <- if isCommit then Fate.Committed else Fate.Aborted

    /// Checks an event before it is applied.
    member _.OnEvent(number: int64, timeMs: int64, before: ShardState, event: ShardEvent) =
        match event with
        | ChunksReplaced replaced -> replace number before replaced
        | LogStartOffsetAdvanced(key, offset) -> advance number timeMs before key offset
        | PageFreed freed ->
            if freed.Listed.Length > 0 then
                happened "branches freed"
        | LedgerChanged change -> changeLedger change
        | PartitionRestored bounds ->
            let key, count = bounds.BoundsOf, int bounds.EndOfRecords
            restored[key] <- bounds
            (recordsOf key).AddRange(Seq.replicate count unknown)
            (fatesOf key).AddRange(Seq.replicate count Fate.Marker)
            (timesOf key).AddRange(Seq.replicate count (Int64.MinValue / 2L))
        | _ -> ()

    /// Checks that the state and its ledger together count the chunks and pages in every object correctly.
    member _.CheckCounts(number: int64, state: ShardState) =
        let add (counts: Dictionary<string, int>) change (objectName: string | null) =
            if not (isNull objectName) then
                match counts.GetValueOrDefault objectName + change with
                | 0 -> counts.Remove objectName |> ignore
                | sum -> counts[objectName] <- sum

        let count = add references 1
        references.Clear()

        let countPage (page: IndexPage) =
            for inner in withInner page do
                count inner.ObjectName

            for chunk in listed page do
                count chunk.Source.ObjectName

        for partition in state.Partitions.Values do
            for chunk in partition.Chunks do
                count chunk.Source.ObjectName

            Seq.iter countPage partition.Pages

        Seq.iter countPage state.DeadPages
        let counted = Dictionary<string, int> state.Objects

        for index, part in Seq.indexed state.Ledger.Parts do
            count part.ObjectName

            for row in rows.GetValueOrDefault(part.ObjectName, [||]) do
                add counted row.Count (row.Key.ToName logName)

                if Ledger.indexOf row.Key.TimeMs state.Ledger <> index then
                    violation $"after entry {number} a row is in the wrong part of the ledger"

        let isEqual =
            counted.Count = references.Count
            && references
               |> Seq.forall (fun (KeyValue(name, count)) -> counted.GetValueOrDefault name = count)

        if not isEqual then
            violation $"after entry {number} references are miscounted"

        if state.Garbage.Keys |> Seq.exists state.Objects.ContainsKey then
            violation $"after entry {number} an object is needed and garbage"
