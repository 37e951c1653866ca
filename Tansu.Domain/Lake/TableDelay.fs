namespace Tansu.Domain

open System

/// The reasons for which a table is behind although nothing fails.
[<RequireQualifiedAccess>]
type DelayCause =
    /// Other tables have the broker's turns or memory.
    | OtherTables
    /// The last commit had a file for each of many partitions.
    | ManyPartitions of files: int
    /// The table is being written.
    | OwnWork

/// Records that a table lacked when its writer looked. The time until the table has them is its delay.
type TableDelay = {
    /// For each partition, the offset after the records; empty if the table lacked none.
    AwaitedEnds: int64[]
    /// The time of that look, in milliseconds since 1970.
    AwaitedSinceMs: int64
}

/// Decides when a table counts as behind.
[<RequireQualifiedAccess; CompilationRepresentation(CompilationRepresentationFlags.ModuleSuffix)>]
module TableDelay =
    [<Literal>]
    let private Opening = "The table is behind by more than "

    /// The delay of a table that lacks nothing.
    let none = { AwaitedEnds = [||]; AwaitedSinceMs = 0L }

    /// Three commit intervals, but not less than a busy lake may need for one commit.
    let private limitMs (config: TableConfig) = max 15_000L (3L * config.LakeCommitMs)

    /// Whether a report's problem is a delay, and no failure.
    let isReported (report: TableReport) =
        report.TableProblem.StartsWith(Opening, StringComparison.Ordinal)

    /// Says whether a table is behind. It stays so until it lacks nothing, or gets some records in time.
    let look (nowMs: int64) (config: TableConfig) (report: TableReport) (ends: int64[]) (delay: TableDelay) =
        let isLate = nowMs - delay.AwaitedSinceMs > limitMs config

        if not (LakeRules.lacksAny report ends) then
            struct (false, none)
        elif LakeRules.lacksAny report delay.AwaitedEnds then
            struct (isLate || isReported report, delay)
        else
            struct (isLate && isReported report, { AwaitedEnds = ends; AwaitedSinceMs = nowMs })

    /// The problem of a table that is behind.
    let problem (config: TableConfig) (cause: DelayCause) =
        let reason =
            match cause with
            | DelayCause.OtherTables ->
                "it is waiting for other tables on its broker. Raise --memory-limit or tansu.lake.commit.ms, or add \
                 brokers."
            | DelayCause.ManyPartitions files ->
                "its last commit wrote "
                + string files
                + " files. Choose a tansu.lake.partition.by with fewer values, or raise tansu.lake.commit.ms."
            | DelayCause.OwnWork when config.LakeFormat = "delta" && config.LakeUpserts ->
                "its commits are slow. Unless tansu.lake.deletion.vectors is true, each rewrites every file with a \
                 replaced row. Set that or raise tansu.lake.commit.ms, and check the lake and the broker's CPU."
            | DelayCause.OwnWork ->
                "its commits are slow because of a large backlog or a slow lake. If the lag does not decrease, check \
                 the lake or give the broker more CPU."

        Opening + string (limitMs config / 1000L) + " s: " + reason
