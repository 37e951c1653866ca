// Checks of compaction, retention and transactions in the simulation: which stored records may move or disappear.
namespace Tansu.PropertyTests.Simulation

open System
open System.Collections.Generic
open Tansu.Adapters.Stores
open Tansu.Log
open Tansu.Domain

/// Numbers of replacements by kind, to see that runs cover all of them.
[<Struct>]
type ReplacementCounts = {
    /// Several chunks were merged into fewer.
    Merges: int
    /// Chunks moved into an index page.
    Paged: int
    /// Chunks in an index page were cleaned.
    PagesCleaned: int
    PagesFreed: int
} with

    static member (+)(left, right) = {
        Merges = left.Merges + right.Merges
        Paged = left.Paged + right.Paged
        PagesCleaned = left.PagesCleaned + right.PagesCleaned
        PagesFreed = left.PagesFreed + right.PagesFreed
    }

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
        cleanupOf: TopicId -> Cleanup voption,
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

    let mutable counts = { Merges = 0; Paged = 0; PagesCleaned = 0; PagesFreed = 0 }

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

    let cleanup (key: TopicPartition) =
        cleanupOf key.TopicId |> ValueOption.defaultValue (Cleanup.ofConfigs Map.empty)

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

        let kept = HashSet<int64>(chunks |> Seq.collect (readChunk number key))

        for offset in kept do
            if offset < replaced.FirstOffset || offset > replaced.LastOffset then
                violation $"entry {number} has offset {offset} of {name key} outside of what it replaces"

            if offset >= logStart && not (here.Contains offset) then
                violation $"a record comes back: offset {offset} of {name key} with entry {number}"

        let isCompacted = (cleanup key).Compacts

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

                if
                    isNewest
                    && trueMs () - (timesOf key)[int offset] < (cleanup key).DeleteRetentionMs - skewMs
                then
                    violation $"entry {number} drops the tombstone at offset {offset} of {name key} too early"

        if isCompacted then
            checkNewest number key logStart

        if replaced.Pages |> Array.exists (fun page -> page.Depth > 1) then
            happened "branches in branches"

        let struct (oldPages, oldChunks) =
            Partition.inRange replaced.FirstOffset replaced.LastOffset (Shard.partition key before)

        counts <-
            counts
            + {
                  Merges =
                      (if oldChunks.Length > replaced.Chunks.Length && replaced.Chunks.Length > 0 then
                           1
                       else
                           0)
                  Paged =
                      (if oldChunks.Length > 0 && replaced.Pages.Length > 0 then
                           1
                       else
                           0)
                  PagesCleaned = (if oldPages.Count > 0 && oldChunks.Length = 0 then 1 else 0)
                  PagesFreed = 0
              }

    /// Checks that retention or a client's request allows the new log start offset.
    let advance number timeMs (before: ShardState) key offset =
        let partition = Shard.partition key before
        let rules = cleanup key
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
                    let isOld (record: SimulatedRecord) =
                        record.TimestampMs < timeMs + skewMs - rules.RetentionMs

                    let areOld =
                        rules.RetentionMs >= 0L
                        && Seq.forall
                            (fun index -> not ((presentIn key).Contains index) || isOld known[int index])
                            (seq { max partition.LogStartOffset chunk.BaseOffset .. min (offset - 1L) chunk.LastOffset })

                    // A compacted rest may have shrunk since the compactor looked at its size.
                    let areTooMany =
                        rules.RetentionBytes >= 0L
                        && (rules.Compacts
                            || bytesFrom (min offset (chunk.LastOffset + 1L)) >= rules.RetentionBytes)

                    if not (rules.Deletes && (areOld || areTooMany)) then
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

    member _.Counts = counts

    /// Objects that a chunk, a page or the ledger refers to.
    member _.Needed: ICollection<string> = references.Keys

    /// Returns all records ever written to a partition, by offset.
    member _.RecordsOf key = recordsOf key

    /// Returns whether a record may be missing.
    member _.IsGone(key, offset) = not ((presentIn key).Contains offset)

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
            counts <- { counts with PagesFreed = counts.PagesFreed + 1 }

            if freed.Listed.Length > 0 then
                happened "branches freed"
        | LedgerChanged change -> changeLedger change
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
