namespace Tansu.Domain

open System
open System.Collections.Generic
open System.Collections.Immutable

/// Sizes that say when index pages and counts of objects leave the state. Tests use smaller ones than `Default`.
type ShelvingLimits = {
    /// A branch takes a partition's pages when this many lie before the last one. At least 3.
    BranchedAtPages: int
    /// The most pages that a branch lists. At least 2.
    BranchPages: int
    /// Counts move into the ledger when this many objects are known only to index pages.
    FiledAtObjects: int
    /// The most rows in a part of the ledger. Only objects named in one millisecond can make a part longer.
    PartRows: int
} with

    /// The sizes that brokers use.
    static member Default = { BranchedAtPages = 4; BranchPages = 64; FiledAtObjects = 1024; PartRows = 16384 }

/// Plans what moves out of the state into the store: older index pages into branches, and counts into the ledger.
[<RequireQualifiedAccess>]
module ShelvingPlan =
    /// The number of pages at a partition's start that branches may list. The last page stays out, since it still
    /// grows. So do pages that wait for compaction by key, which judges each page of the state as a whole.
    let branchable (cleanup: Cleanup voption) (partition: Partition) =
        let compacts = cleanup |> ValueOption.exists _.Compacts
        let pages = partition.Pages

        let rec count index =
            if index = pages.Count then
                index
            elif pages[index].Depth > 0 then
                count (index + 1)
            elif
                index = pages.Count - 1
                || (compacts && pages[index].LastOffset >= partition.CleanedToOffset)
            then
                index
            else
                count (index + 1)

        count 0

    /// The partitions whose pages have to be grouped anew: they have too many, or begin with a branch. Retention
    /// deletes whole pages of the state, so the first one has to list chunks.
    let toRegroup (limits: ShelvingLimits) (cleanup: TopicId -> Cleanup voption) (state: ShardState) = [|
        for KeyValue(key, partition) in state.Partitions do
            if
                not partition.Pages.IsEmpty
                && (partition.Pages[0].Depth > 0
                    || (partition.Pages.Count >= limits.BranchedAtPages
                        && branchable (cleanup key.TopicId) partition >= limits.BranchedAtPages))
            then
                key
    |]

    /// The log start offset after retention, if the partition had `pages` in place of its own.
    let startWith (cleanup: Cleanup voption) (nowMs: int64) (pages: seq<IndexPage>) (partition: Partition) =
        match cleanup with
        | ValueSome cleanup ->
            ExpiryPlan.retentionOffset cleanup nowMs { partition with Pages = ImmutableList.CreateRange pages }
        | ValueNone -> partition.LogStartOffset

    /// Puts neighbouring pages under branches until at most one page is left. The shallowest pages go first, so that
    /// the depth grows with the logarithm of their number. `branch` makes the page that lists its argument.
    let pack (limits: ShelvingLimits) (branch: Func<IndexPage[], IndexPage>) (pages: IndexPage[]) =
        let rec packFrom depth (pages: IndexPage[]) =
            if pages.Length <= 1 then
                pages
            else
                let packed = ResizeArray<IndexPage>()
                let run = ResizeArray<IndexPage>()

                let endRun () =
                    for part in Array.chunkBySize limits.BranchPages (run.ToArray()) do
                        packed.Add(if part.Length = 1 then part[0] else branch.Invoke part)

                    run.Clear()

                for page in pages do
                    if page.Depth <= depth then
                        run.Add page
                    else
                        endRun ()
                        packed.Add page

                endRun ()
                packFrom (depth + 1) (packed.ToArray())

        packFrom 0 pages

    /// Whether a page may refer, however indirectly, to an object named at one of these times, which are in order.
    let mayReferTo (timesMs: int64[]) (page: IndexPage) =
        let found = Array.BinarySearch(timesMs, page.OldestObjectMs)
        let next = if found < 0 then ~~~found else found

        page.NewestObjectMs = 0L
        || (next < timesMs.Length && timesMs[next] <= page.NewestObjectMs)

    /// The objects that have lost references which the ledger still counts.
    let released (state: ShardState) = [|
        for KeyValue(name, count) in state.Objects do
            if count < 0 then
                name
    |]

    /// The objects that only index pages refer to, if they are enough to be worth a change of the ledger.
    let toFile (limits: ShelvingLimits) (state: ShardState) : string[] =
        if state.Objects.Count < limits.FiledAtObjects then
            [||]
        else
            let names = HashSet<string>()

            for KeyValue(name, count) in state.Objects do
                if count > 0 then
                    names.Add name |> ignore

            for KeyValue(_, partition) in state.Partitions do
                for page in partition.Pages do
                    names.Remove page.ObjectName |> ignore

                for chunk in partition.Chunks do
                    match chunk.Source with
                    | InlineEntry _ -> ()
                    | DataObject name
                    | Segment name -> names.Remove name |> ignore

            names.ExceptWith(state.DeadPages |> Seq.map _.ObjectName)
            names.ExceptWith(ArchiveRules.references state)
            names.ExceptWith(state.Ledger.Parts |> Seq.map _.ObjectName)

            if names.Count < limits.FiledAtObjects then
                [||]
            else
                Seq.toArray names

    /// The state keeps at most about this many objects that wait for their deletion.
    [<Literal>]
    let MostGarbage = 2048

    /// The garbage to move into the ledger. A long history makes much of it, which must not cost memory.
    let garbageToFile (state: ShardState) : string[] =
        if state.Garbage.Count < MostGarbage then
            [||]
        else
            Seq.toArray state.Garbage.Keys

    /// The dead pages to free next. Pages of chunks go before branches, so that few pages wait in the state. The
    /// oldest go first, so that their objects share parts of the ledger.
    let toFree (count: int) (skipped: HashSet<IndexPage>) (state: ShardState) =
        state.DeadPages
        |> Seq.filter (skipped.Contains >> not)
        |> Seq.truncate (count * count)
        |> Seq.sortBy (fun page -> struct (page.Depth, page.OldestObjectMs))
        |> Seq.truncate count
        |> Seq.toArray

    /// The number of objects that are needed, and of those that wait for their deletion.
    let objectCounts (state: ShardState) =
        let parts = state.Ledger.Parts

        struct (int64 (state.Objects.Count - (released state).Length)
                + Array.sumBy (fun part -> int64 part.NeededCount) parts,
                int64 state.Garbage.Count
                + Array.sumBy (fun part -> int64 part.GarbageCount) parts)
