/// Counts the chunks and pages in each object of a shard, so that an object without any becomes garbage.
[<RequireQualifiedAccess>]
module internal Tansu.Domain.ShardObjects

open System.Collections.Generic

let private partition (key: TopicPartition) (state: ShardState) =
    match state.Partitions.TryGetValue key with
    | true, partition -> partition
    | _ -> Partition.empty

/// Changes the number of chunks and pages in an object. An object without any becomes garbage.
let countReference (timeMs: int64) (state: ShardState) (name: string) (change: int) =
    let before =
        match state.Objects.TryGetValue name with
        | true, count -> count
        | _ -> 0

    match before + change with
    | 0 when before = 0 -> state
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

let private countAll timeMs (references: struct (string * int)[]) state =
    (state, references)
    ||> Array.fold (fun state (struct (name, change)) -> countReference timeMs state name change)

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

/// Applies `ChunksReplaced`.
let replaceChunks (context: EntryContext) (replaced: ChunksReplaced) (state: ShardState) =
    let before = partition replaced.Partition state

    let struct (pages, chunks) =
        Partition.inRange replaced.FirstOffset replaced.LastOffset before

    let replaced = {
        replaced with
            Chunks =
                replaced.Chunks
                |> Array.map (fun chunk ->
                    match chunk.Source with
                    | Segment name -> { chunk with Source = Segment(sharedName name state) }
                    | InlineEntry _
                    | DataObject _ -> chunk)
    }

    // Count new chunks before old ones, so that no object becomes garbage in between.
    let counted =
        state
        |> countChunks context.TimeMs 1 replaced.Chunks
        |> countAll
            context.TimeMs
            (replaced.Pages
             |> Array.map (fun (page: IndexPage) -> struct (page.ObjectName, 1)))
        |> countAll
            context.TimeMs
            (replaced.PagedReferences
             |> Array.sortByDescending (fun struct (_, change) -> change))
        |> countAll context.TimeMs [| for page in pages -> struct (page.ObjectName, -1) |]
        |> countChunks context.TimeMs -1 chunks

    {
        counted with
            Partitions = counted.Partitions.SetItem(replaced.Partition, Partition.replace replaced before)
    }

/// Applies `PageFreed`.
let freePage (context: EntryContext) (freed: PageToFree) (state: ShardState) =
    { state with DeadPages = state.DeadPages.Remove freed.Page }
    |> countAll
        context.TimeMs
        (freed.References
         |> Array.map (fun struct (name, count) -> struct (name, -count)))
    |> countAll context.TimeMs [| struct (freed.Page.ObjectName, -1) |]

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
            let event = ChunksReplaced request.New

            true,
            ((if isRepeating then
                  replaceChunks here request.New state
              else
                  state),
             event :: events)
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
