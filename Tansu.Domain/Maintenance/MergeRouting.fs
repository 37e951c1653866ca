// The rules for merging from memory: which records brokers keep, and which broker gets a job. See
// docs/internals/compaction.md.
namespace Tansu.Domain

open System
open System.Collections.Generic

/// The jobs of a plan, and where each should run.
[<NoComparison; NoEquality>]
type RoutedJobs = {
    /// The jobs.
    Jobs: ChunkRange[][]
    /// For each job, the number of the broker that has written most of its bytes; -1 for none.
    Uploaders: int[]
}

/// Plans merging for brokers that keep their own uploads in memory.
[<RequireQualifiedAccess>]
module MergeRouting =
    /// The sources of the fresh chunks after each partition's last segment. Merging takes the oldest chunks first, so
    /// any others are in a running job, or stuck.
    let unmergedSources (limits: CompactionLimits) (state: ShardState) =
        let sources = HashSet<ChunkSource>()

        for KeyValue(_, partition) in state.Partitions do
            let mutable index = partition.Chunks.Count - 1

            while index >= 0 && not partition.Chunks[index].Source.IsSegment do
                if CompactionPlan.isFresh limits partition.Chunks[index] then
                    sources.Add partition.Chunks[index].Source |> ignore

                index <- index - 1

        sources

    /// Plans as `CompactionPlan.freshJobs` does, but separately for the partitions of each broker, whose jobs then take
    /// turns. If producers write each partition through several brokers, separate plans would only read more.
    /// `uploaderOf` returns the number of the broker that has written a source, below `brokers`, or else -1.
    let freshJobs
        (limits: CompactionLimits)
        (budgetBytes: int64)
        (brokers: int)
        (uploaderOf: Func<ChunkSource, int>)
        (state: ShardState)
        =
        let mustMove = CompactionPlan.mustMove limits state

        // Both arrays begin with the sources whose broker is gone.
        let shares = Array.init (brokers + 1) (fun _ -> ResizeArray())
        let bytes = Array.zeroCreate<int64>(brokers + 1)
        let mutable all, local = 0L, 0L

        for item in state.Partitions do
            Array.Clear bytes
            let mutable most = 0

            for chunk in item.Value.Chunks do
                if mustMove chunk then
                    let place = uploaderOf.Invoke chunk.Source + 1
                    bytes[place] <- bytes[place] + int64 chunk.Length
                    all <- all + int64 chunk.Length

                    if bytes[place] > bytes[most] then
                        most <- place

            if bytes[most] > 0L then
                shares[most].Add item
                local <- local + bytes[most]

        let jobs, uploaders = ResizeArray<ChunkRange[]>(), ResizeArray<int>()

        if local * 3L < all * 2L then
            for job in CompactionPlan.jobsToMove limits budgetBytes mustMove state.Partitions do
                jobs.Add job
                uploaders.Add -1
        else
            let plans =
                shares |> Array.map (CompactionPlan.jobsToMove limits budgetBytes mustMove)

            for turn in 0 .. (Array.maxBy Array.length plans).Length - 1 do
                for place in 0..brokers do
                    if turn < plans[place].Length then
                        jobs.Add(plans[place][turn])
                        uploaders.Add(place - 1)

        { Jobs = jobs.ToArray(); Uploaders = uploaders.ToArray() }
