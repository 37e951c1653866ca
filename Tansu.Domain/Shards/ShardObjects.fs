/// Counts the chunks and pages in each object of a shard, so that an object without any becomes garbage.
[<RequireQualifiedAccess>]
module internal Tansu.Domain.ShardObjects

open System.Collections.Generic

/// The state of a partition; an empty one if it was never written to.
let partition (key: TopicPartition) (state: ShardState) =
    match state.Partitions.TryGetValue key with
    | true, partition -> partition
    | _ -> Partition.empty

let inline private orZero (isFound: bool, count: int) = if isFound then count else 0

/// Changes the number of chunks and pages in an object. An object without any becomes garbage, but
/// is deleted only if the ledger counts none either.
let countReference (timeMs: int64) (state: ShardState) (name: string) (change: int) =
    let before = orZero (state.Objects.TryGetValue name)

    match before + change with
    | _ when change = 0 -> state
    | 0 -> { state with Objects = state.Objects.Remove name; Garbage = state.Garbage.SetItem(name, timeMs) }
    | count -> {
        state with
            Objects = state.Objects.SetItem(name, count)
            Garbage =
                if before = 0 then
                    state.Garbage.Remove name
                else
                    state.Garbage
      }

let private countChunks timeMs change (chunks: seq<Chunk>) state =
    let mutable state = state

    for chunk in chunks do
        match chunk.Source with
        | InlineEntry _ -> ()
        | DataObject name
        | Segment name -> state <- countReference timeMs state name change

    state

/// Changes several counts at once. A reference that only moves must not make garbage of its object in between.
let countAll timeMs (references: seq<struct (string * int)>) state =
    let sums = Dictionary<string, int>()

    for struct (name, change) in references do
        sums[name] <- orZero (sums.TryGetValue name) + change

    (state, sums)
    ||> Seq.fold (fun state (KeyValue(name, change)) -> countReference timeMs state name change)

/// Counts the change in a partition's pages of aborted transactions.
let countAbortedPages (context: EntryContext) (before: Partition) (after: Partition) (state: ShardState) =
    if obj.ReferenceEquals(before.AbortedPages, after.AbortedPages) then
        state
    else
        state
        |> countAll context.TimeMs [|
            for page in after.AbortedPages do
                struct (page.Extent.ObjectName, 1)

            for page in before.AbortedPages do
                struct (page.Extent.ObjectName, -1)
        |]

/// Returns the equal string that the state already holds, if there is one: chunks in one object then share a single
/// string.
let private sharedName (name: string) (state: ShardState) =
    match state.Objects.TryGetKey name with
    | true, known -> known
    | _ -> name

/// Like `sharedName`, for a name that may be null.
let sharedNameOrNull (dataObject: string | null) (state: ShardState) : string | null =
    match dataObject with
    | null -> null
    | name -> sharedName name state

/// Stops counting chunks that a partition no longer has, and keeps its former pages as dead ones.
let drop (context: EntryContext) (pages: seq<IndexPage>) (chunks: seq<Chunk>) (state: ShardState) =
    { state with DeadPages = state.DeadPages.AddRange pages }
    |> countChunks context.TimeMs -1 chunks

/// Applies `LogStartOffsetAdvanced`.
let advanceLogStart context key logStartOffset (state: ShardState) =
    let before = partition key state
    let after = Partition.advanceLogStart logStartOffset before

    drop
        context
        (before.Pages.GetRange(0, before.Pages.Count - after.Pages.Count))
        (before.Chunks.GetRange(0, before.Chunks.Count - after.Chunks.Count))
        { state with Partitions = state.Partitions.SetItem(key, after) }
    |> countAbortedPages context before after

/// Applies `ChunksReplaced`.
let replaceChunks (context: EntryContext) (replaced: ChunksReplaced) (state: ShardState) =
    let before = partition replaced.Partition state

    let struct (pages, chunks) =
        Partition.inRange replaced.FirstOffset replaced.LastOffset before

    let replaced = {
        replaced with
            Pages =
                replaced.Pages
                |> Array.map (fun page -> { page with ObjectName = sharedName page.ObjectName state })
            Chunks =
                replaced.Chunks
                |> Array.map (fun chunk ->
                    match chunk.Source with
                    | Segment name -> { chunk with Source = Segment(sharedName name state) }
                    | InlineEntry _
                    | DataObject _ -> chunk)
    }

    let referencesOf change (pages: seq<IndexPage>) (chunks: Chunk[]) =
        seq {
            for page in pages do
                struct (page.ObjectName, change)

            for chunk in chunks do
                match chunk.Source with
                | InlineEntry _ -> ()
                | DataObject name
                | Segment name -> struct (name, change)
        }

    let references =
        Seq.concat [
            referencesOf 1 replaced.Pages replaced.Chunks
            Seq.ofArray replaced.PagedReferences
            referencesOf -1 pages chunks
        ]

    let after = Partition.replace replaced before

    { state with Partitions = state.Partitions.SetItem(replaced.Partition, after) }
    |> countAbortedPages context before after
    |> countAll context.TimeMs references

/// Applies `PageFreed`. The pages that a branch lists keep their references, and are the first to be freed next.
let freePage (context: EntryContext) (freed: PageToFree) (state: ShardState) =
    { state with DeadPages = state.DeadPages.Remove(freed.Page).InsertRange(0, freed.Listed) }
    |> countAll context.TimeMs [|
        for struct (name, count) in freed.References do
            struct (name, -count)

        struct (freed.Page.ObjectName, -1)
    |]

/// Applies `LedgerChanged`. A count that has changed since the sender read it leaves the difference in the state.
let changeLedger (context: EntryContext) (change: LedgerChange) (state: ShardState) =
    let objects = state.Objects.ToBuilder()

    for struct (name, count) in change.Filed do
        match orZero (objects.TryGetValue name) - count with
        | 0 -> objects.Remove name |> ignore
        | rest -> objects[name] <- rest

    {
        state with
            Objects = objects.ToImmutable()
            Garbage = state.Garbage.RemoveRange(change.Filed |> Array.map (fun struct (name, _) -> name))
            Ledger = Ledger.apply change state.Ledger
    }
    |> countAll context.TimeMs [|
        for part in change.NewParts do
            struct (part.ObjectName, 1)

        for part in change.OldParts do
            struct (part.ObjectName, -1)
    |]

/// Decides `ChangeLedger`.
let judgeLedgerChange (state: ShardState) (change: LedgerChange) namedAtMs =
    if namedAtMs >= state.ObjectsCollectedBeforeMs && Ledger.allows change state.Ledger then
        { Events = [| LedgerChanged change |]; Reply = ReplacementsJudged [| true |] }
    else
        { Events = [||]; Reply = ReplacementsJudged [| false |] }

/// The events of a replacement, the last one first. Deleted pages that come out of a branch are dropped at once.
let private replacing (state: ShardState) (request: ChunksToReplace) =
    let key = request.New.Partition
    let logStartOffset = (partition key state).LogStartOffset

    [
        if
            request.OldPages |> Array.exists (fun page -> page.Depth > 0)
            && request.New.Pages |> Array.exists (fun page -> page.LastOffset < logStartOffset)
        then
            LogStartOffsetAdvanced(key, logStartOffset)

        ChunksReplaced request.New
    ]

/// Whether the partition still has the pages and chunks that the compactor read.
let private isUnchanged (state: ShardState) (request: ChunksToReplace) =
    match state.Partitions.TryGetValue request.New.Partition with
    | true, partition ->
        let struct (pages, chunks) =
            Partition.inRange request.New.FirstOffset request.New.LastOffset partition

        System.Linq.Enumerable.SequenceEqual(pages, request.OldPages)
        && System.Linq.Enumerable.SequenceEqual(chunks, request.OldChunks)
    | _ -> false

/// Decides `ReplaceChunks`.
let judgeReplacements (state: ShardState) (requests: ChunksToReplace[]) namedAtMs =
    let here = { EntryNumber = 0L; TimeMs = 0L }

    let isRepeating =
        HashSet(requests |> Array.map _.New.Partition).Count < requests.Length

    // If several requests name one partition, judge each on the state after the ones before. Refuse objects that
    // may have been deleted meanwhile.
    let judge (state: ShardState, events: ShardEvent list) request =
        if namedAtMs >= state.ObjectsCollectedBeforeMs && isUnchanged state request then
            let after =
                if isRepeating then
                    replaceChunks here request.New state
                else
                    state

            true, (after, replacing state request @ events)
        else
            false, (state, events)

    let replies, (_, events) = Array.mapFold judge (state, []) requests

    { Events = events |> List.rev |> List.toArray; Reply = ReplacementsJudged replies }

/// Decides `FreePages`.
let freePages (state: ShardState) (pages: PageToFree[]) = {
    Events =
        pages
        |> Array.filter (fun freed -> state.DeadPages.Contains freed.Page)
        |> Array.distinctBy _.Page
        |> Array.map PageFreed
    Reply = Done
}

/// Decides `ForgetGarbage`.
let forgetGarbage (state: ShardState) objectNames =
    match objectNames |> Array.filter state.Garbage.ContainsKey with
    | [||] -> { Events = [||]; Reply = Done }
    | objectNames -> { Events = [| GarbageForgotten objectNames |]; Reply = Done }
