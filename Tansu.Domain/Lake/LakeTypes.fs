// The catalog's knowledge of tables. LakeRules.fs has the rules, and decision 0031 the reasons.
namespace Tansu.Domain

open System

/// A topic's table as its writer last saw it. The table itself decides which records it has. A report may be older, so
/// it only guides retention, the choice of work, and people.
type TableReport = {
    /// The lake that has the table; empty until the table has a commit.
    TableLake: string
    /// For each partition, the first offset that the table does not have yet.
    TableOffsets: int64[]
    /// The rows that a reader finds.
    TableRows: int64
    /// The files that a reader opens.
    TableFiles: int64
    /// The length of these files.
    TableBytes: int64
    /// The records that went to the dead-letter table.
    TableDeadLetters: int64
    /// The offsets that were deleted from the topic while the table lacked them.
    TableMissed: int64
    /// The time of the newest commit, in milliseconds since 1970; 0 for none.
    TableCommitMs: int64
    /// The time at which the table needs upkeep without new records, in milliseconds since 1970; 0 for never.
    TableUpkeepMs: int64
    /// The reason why the last attempt failed; empty if it did not.
    TableProblem: string
}

/// Records that a table lacked when a pass saw them. They start the clock for the limit of retention's wait.
type TableBacklog = {
    /// The partition of the records.
    BacklogPartition: int
    /// The offset after the records.
    BacklogEnd: int64
    /// The time of the pass plus the downtime since, in milliseconds since 1970.
    BacklogSinceMs: int64
}

/// An earlier topic from which a restored topic has records. A table knows a record by the id under which it was
/// produced, so that no restore makes it a second row.
type RecordOrigin = {
    /// The id of the earlier topic.
    OriginId: TopicId
    /// The name of the earlier topic.
    OriginName: string
    /// For each partition, the offset after the records that both topics have.
    OriginEnds: int64[]
}

/// The lakes of the nodes, and the tables of the topics.
type LakeState = {
    /// The URL of each node's lake. Nodes without a lake are left out.
    NodeLakes: Map<int, string>
    /// The last report of each table, by the topic's id.
    TableReports: Map<Guid, TableReport>
    /// The oldest known backlog of each table that has one, by the topic's id.
    TableBacklogs: Map<Guid, TableBacklog>
    /// The origins of each restored topic, the oldest first, by the topic's id. A topic may get its table later.
    RecordOrigins: Map<Guid, RecordOrigin[]>
}

/// Commands about lakes and tables. None is refused: one that no longer applies has no events.
type LakeCommand =
    /// Say which lake a node has, if any.
    | SetNodeLake of nodeId: int * lakeUrl: string voption
    /// Report on a table, which the writer has opened in this format.
    | ReportTable of topicId: TopicId * format: string * report: TableReport
    /// Note the records that tables lack, unless older ones are noted.
    | NoteBacklogs of backlogs: (TopicId * TableBacklog)[]
    /// Move the starts of noted backlogs to these times, unless they are later already.
    | PostponeBacklogs of postponed: (TopicId * TableBacklog)[]
    /// Move the starts of noted backlogs back to these times.
    | BackdateBacklogs of backdated: (TopicId * TableBacklog)[]

/// Events about lakes and tables.
type LakeEvent =
    /// A node has another lake, or none.
    | NodeLakeChanged of nodeId: int * lakeUrl: string voption
    /// A writer has reported on a table.
    | TableReported of topicId: TopicId * report: TableReport
    /// A table lacks records.
    | BacklogNoted of topicId: TopicId * backlog: TableBacklog
    /// A restored topic begins with the records of earlier topics.
    | OriginsNoted of topicId: TopicId * origins: RecordOrigin[]

/// The settings of a topic's table (`tansu.lake*`).
type TableConfig = {
    /// `iceberg`, `delta` or `parquet`.
    LakeFormat: string
    /// Whether the table has only the newest row of each key.
    LakeUpserts: bool
    /// `tansu.lake.partition.by`.
    LakePartitionBy: string
    /// `tansu.lake.schema`.
    LakeSchema: string
    /// `tansu.lake.exclude`.
    LakeExclude: string
    /// `tansu.lake.commit.ms`.
    LakeCommitMs: int64
    /// `tansu.lake.retention.ms`; -1 for no limit.
    LakeRetentionMs: int64
    /// `tansu.lake.history.ms`.
    LakeHistoryMs: int64
    /// `tansu.lake.wait.ms`.
    LakeWaitMs: int64
}
