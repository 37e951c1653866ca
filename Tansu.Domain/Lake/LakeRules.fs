/// Decides which topics have tables, which node writes each, and which records wait for their table.
[<RequireQualifiedAccess>]
module Tansu.Domain.LakeRules

open System
open System.Globalization

/// The state of a cluster without a lake.
let initial = {
    NodeLakes = Map.empty
    TableReports = Map.empty
    TableBacklogs = Map.empty
    RecordOrigins = Map.empty
}

/// The report of a table that nobody has written yet.
let noReport = {
    TableLake = ""
    TableOffsets = [||]
    TableRows = 0L
    TableFiles = 0L
    TableBytes = 0L
    TableDeadLetters = 0L
    TableMissed = 0L
    TableCommitMs = 0L
    TableUpkeepMs = 0L
    TableProblem = ""
}

/// The format of the table that a topic's own configurations ask for, or `none`.
let formatOf (configs: Map<string, string>) =
    TopicConfig.effective "tansu.lake" configs

/// Whether a topic has a table.
let hasTable (topic: Topic) = formatOf topic.Configs <> "none"

/// Reads the settings of a table from all configurations of its topic.
let configOf (configs: Map<string, string>) =
    let text name =
        TopicConfig.effective $"tansu.lake.{name}" configs

    let number name =
        Int64.Parse(text name, CultureInfo.InvariantCulture)

    {
        LakeFormat = formatOf configs
        LakeUpserts =
            formatOf configs <> "parquet"
            && (text "mode" = "upsert"
                || text "mode" = "cdc"
                || (text "mode" = "auto" && (Cleanup.ofConfigs configs).Compacts))
        LakePartitionBy = text "partition.by"
        LakeSchema = text "schema"
        LakeExclude = text "exclude"
        LakeCommitMs = number "commit.ms"
        LakeRetentionMs = number "retention.ms"
        LakeHistoryMs = number "history.ms"
        LakeWaitMs = number "wait.ms"
    }

/// Whether a topic's table takes its values as change events.
let readsChanges (topic: Topic) =
    topic.Configs.TryFind "tansu.lake.mode" = Some "cdc"

/// The mode in force: `append`, `upsert` or `cdc`.
let modeOf (topic: Topic) (config: TableConfig) =
    if readsChanges topic then "cdc"
    elif config.LakeUpserts then "upsert"
    else "append"

/// A topic with all its configurations and some changes, or the reason why it cannot have these. A topic without a
/// table is tried as Iceberg.
let forPreview (topic: Topic) configs (changes: Collections.Generic.KeyValuePair<string, string> seq) =
    (configs, changes)
    ||> Seq.fold (fun all change -> Map.add change.Key (string change.Value) all)
    |> TopicConfig.validateChanged configs
    |> Result.map (fun all ->
        if formatOf all = "none" then
            all.Add("tansu.lake", "iceberg")
        else
            all)
    |> Result.map (fun all -> { topic with Configs = all })

/// The last report on a topic's table.
let reportOf (state: CatalogState) (topic: Topic) =
    defaultArg (state.Lake.TableReports.TryFind topic.Id.Value) noReport

/// The same report, with the reason why the last attempt has failed.
let withProblem (problem: string) (report: TableReport) = { report with TableProblem = problem }

/// The earlier topics from which a topic has records, the oldest first.
let originsOf (state: CatalogState) (topicId: TopicId) =
    defaultArg (state.Lake.RecordOrigins.TryFind topicId.Value) [||]

/// The first offset of a partition that a table does not have yet.
let nextOffset (report: TableReport) (partition: int) =
    defaultArg (Array.tryItem partition report.TableOffsets) 0L

/// The number of a partition's offsets that a table lacks and could have.
let lag (report: TableReport) (index: int) (partition: Partition) =
    max
        0L
        (Partition.lastStableOffset partition
         - max partition.LogStartOffset (nextOffset report index))

/// Whether a table lacks records before these offsets, of which each partition has one.
let lacksAny (report: TableReport) (ends: int64 seq) =
    ends
    |> Seq.indexed
    |> Seq.exists (fun (index, endOffset) -> endOffset > nextOffset report index)

/// Estimates the bytes of a partition's batches from an offset on. Counting ends above `mostBytes`.
let bytesFrom (offset: int64) (mostBytes: int64) (partition: Partition) =
    let rec count index bytes =
        if index < 0 || bytes > mostBytes || partition.Chunks[index].LastOffset < offset then
            bytes
        else
            let chunk = partition.Chunks[index]
            let offsets = chunk.LastOffset + 1L - max offset chunk.BaseOffset

            count
                (index - 1)
                (bytes
                 + int64 chunk.Length * offsets / (chunk.LastOffset + 1L - chunk.BaseOffset))

    if Partition.pagesBefore offset partition < partition.Pages.Count then
        mostBytes + 1L
    else
        count (partition.Chunks.Count - 1) 0L

/// Whether a table gets deletion vectors, which some readers misapply.
let addsDeletionVectors (topic: Topic) =
    formatOf topic.Configs = "delta"
    && TopicConfig.effective "tansu.lake.deletion.vectors" topic.Configs = "true"

/// Whether a table that has deletion vectors writes further ones.
let usesDeletionVectors (topic: Topic) =
    addsDeletionVectors topic
    || not (topic.Configs.ContainsKey "tansu.lake.deletion.vectors")

/// The node that writes a topic's table: one of the live nodes that have its lake. A table never moves to another lake
/// by itself, so a broker with a mistyped URL cannot take records from it.
let writerOf (state: CatalogState) (liveNodeIds: int[]) (topic: Topic) =
    let lake = (reportOf state topic).TableLake

    let canWrite nodeId =
        state.Lake.NodeLakes.TryFind nodeId
        |> Option.exists (fun url -> lake = "" || url = lake)

    match Array.filter canWrite liveNodeIds with
    | [||] -> ValueNone
    | able -> ValueSome(Placement.leaderOfLog topic.Name able)

/// The time for which a table has lacked some records while brokers ran, in milliseconds; 0 if no pass has seen that.
let behindMs (state: CatalogState) (nowMs: int64) (topic: Topic) =
    match state.Lake.TableBacklogs.TryFind topic.Id.Value with
    | Some backlog -> max 0L (nowMs - backlog.BacklogSinceMs)
    | None -> 0L

/// The time for which retention and compaction wait for a table: `retention.ms` and `tansu.lake.wait.ms` together.
let private waitMs (configs: Map<string, string>) =
    let cleanup = Cleanup.ofConfigs configs
    let keptMs = if cleanup.Deletes then max 0L cleanup.RetentionMs else 0L
    keptMs + min (configOf configs).LakeWaitMs (Int64.MaxValue - keptMs)

/// The time for which a broker that has started or resumed waits for a table in any case. The lake may still be
/// starting, or a broker that has woken first may not have recorded the downtime.
let wakeGraceMs (configs: Map<string, string>) = min 300_000L (waitMs configs / 4L)

/// The rules for a topic's old records, from all its configurations. Records that its table lacks stay until its wait
/// is over. `awakeMs` is the time for which the calling broker has run without downtime.
let cleanupOf (state: CatalogState) (nowMs: int64) (awakeMs: int64) (topic: Topic) (configs: Map<string, string>) =
    let cleanup = { Cleanup.ofConfigs configs with SegmentsSinceMs = ValueSome topic.CreatedAtMs }

    if
        hasTable topic
        && (behindMs state nowMs topic < waitMs configs || awakeMs < wakeGraceMs configs)
    then
        { cleanup with KeptFrom = ValueSome (reportOf state topic).TableOffsets }
    else
        cleanup

/// The number of a partition's offsets that are due for retention, but that the table lacks.
let expiredLag (cleanup: Cleanup) (nowMs: int64) (report: TableReport) (index: int) (partition: Partition) =
    max
        0L
        (ExpiryPlan.retentionOffset cleanup nowMs partition
         - max partition.LogStartOffset (nextOffset report index))

/// Refuses a new table while no node has a lake.
let requireLake (state: CatalogState) (before: Map<string, string>) (configs: Map<string, string>) =
    if
        formatOf before = "none"
        && formatOf configs <> "none"
        && state.Lake.NodeLakes.IsEmpty
    then
        ValueSome(
            InvalidConfig
                "tansu.lake requires a lake, but no broker has one configured. Start the brokers with --lake-url, \
                 such as s3://bucket/lake or file://./lake."
        )
    else
        ValueNone

let private lacks (report: TableReport) (backlog: TableBacklog) =
    nextOffset report backlog.BacklogPartition < backlog.BacklogEnd

/// Whether two backlogs are of the same records, whatever their starts.
let isSameBacklog (one: TableBacklog) (other: TableBacklog) =
    one.BacklogPartition = other.BacklogPartition
    && one.BacklogEnd = other.BacklogEnd

/// Whether the records of a table's backlog have been deleted. A table without a commit has missed records only then,
/// since other deleted offsets may be older than the table.
let hasLostBacklog (state: CatalogState) (topic: Topic) (partitionOf: Func<int, Partition>) =
    state.Lake.TableBacklogs.TryFind topic.Id.Value
    |> Option.exists (fun backlog ->
        partitionOf.Invoke(backlog.BacklogPartition).LogStartOffset
        >= backlog.BacklogEnd)

let private redate (state: CatalogState) (isAllowed: int64 -> int64 -> bool) (backlogs: (TopicId * TableBacklog)[]) = [
    for topicId, backlog in Array.distinctBy fst backlogs do
        match state.Lake.TableBacklogs.TryFind topicId.Value with
        | Some known when
            isSameBacklog known backlog
            && isAllowed backlog.BacklogSinceMs known.BacklogSinceMs
            ->
            BacklogNoted(topicId, backlog)
        | _ -> ()
]

let private tableOf (state: CatalogState) (topicId: TopicId) =
    match state.TopicsById.TryGetValue topicId with
    | true, topic when hasTable topic -> Some topic
    | _ -> None

/// Decides one command.
let decide (state: CatalogState) (command: LakeCommand) = [|
    match command with
    | SetNodeLake(nodeId, url) ->
        if state.Lake.NodeLakes.TryFind nodeId <> ValueOption.toOption url then
            NodeLakeChanged(nodeId, url)
    | ReportTable(topicId, format, report) ->
        match tableOf state topicId with
        | Some topic when formatOf topic.Configs = format ->
            let known = reportOf state topic

            if report <> known && (known.TableLake = "" || known.TableLake = report.TableLake) then
                TableReported(topicId, report)
        | _ -> ()
    | NoteBacklogs backlogs ->
        for topicId, backlog in Array.distinctBy fst backlogs do
            match tableOf state topicId with
            | Some topic when
                lacks (reportOf state topic) backlog
                && not (state.Lake.TableBacklogs.ContainsKey topicId.Value)
                ->
                BacklogNoted(topicId, backlog)
            | _ -> ()
    // An equal time has an event too, for `TableClock.stop`.
    | PostponeBacklogs backlogs -> yield! redate state (>=) backlogs
    | BackdateBacklogs backlogs -> yield! redate state (<) backlogs
|]

/// Applies one event.
let evolve (state: LakeState) (event: LakeEvent) =
    match event with
    | NodeLakeChanged(nodeId, ValueSome url) -> { state with NodeLakes = state.NodeLakes.Add(nodeId, url) }
    | NodeLakeChanged(nodeId, ValueNone) -> { state with NodeLakes = state.NodeLakes.Remove nodeId }
    | TableReported(topicId, report) -> {
        state with
            TableReports = state.TableReports.Add(topicId.Value, report)
            TableBacklogs = state.TableBacklogs.Change(topicId.Value, Option.filter (lacks report))
      }
    | BacklogNoted(topicId, backlog) -> { state with TableBacklogs = state.TableBacklogs.Add(topicId.Value, backlog) }
    | OriginsNoted(topicId, origins) -> { state with RecordOrigins = state.RecordOrigins.Add(topicId.Value, origins) }

/// Forgets a table, because its topic is deleted or has another format.
let forget (topicId: TopicId) (state: LakeState) = {
    state with
        TableReports = state.TableReports.Remove topicId.Value
        TableBacklogs = state.TableBacklogs.Remove topicId.Value
}

/// Forgets the table and the origins of a deleted topic.
let forgetTopic (topicId: TopicId) (state: LakeState) = {
    forget topicId state with
        RecordOrigins = state.RecordOrigins.Remove topicId.Value
}

/// The events that give a restored topic its origins, and tie its table to a lake unless the URL is empty.
let ofRestored (topicId: TopicId) (origins: RecordOrigin[]) (lakeUrl: string) = [
    if origins.Length > 0 then
        OriginsNoted(topicId, origins)
    if lakeUrl <> "" then
        TableReported(topicId, { noReport with TableLake = lakeUrl })
]

/// The events that make a state.
let events (state: LakeState) = [
    for KeyValue(nodeId, url) in state.NodeLakes -> NodeLakeChanged(nodeId, ValueSome url)
    for KeyValue(id, report) in state.TableReports -> TableReported(TopicId id, report)
    for KeyValue(id, backlog) in state.TableBacklogs -> BacklogNoted(TopicId id, backlog)
    for KeyValue(id, origins) in state.RecordOrigins -> OriginsNoted(TopicId id, origins)
]
