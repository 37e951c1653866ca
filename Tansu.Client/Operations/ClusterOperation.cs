using System.Text.Json.Serialization;

namespace Tansu.Client.Operations;

/// <summary>
/// An operation that Tansu has and Kafka lacks. Moments are in milliseconds since 1970, and include their millisecond:
/// the state before an audit entry is that of its time minus 1. The names of operations and of their fields travel to
/// other versions, and so never change.
/// </summary>
[JsonPolymorphic(TypeDiscriminatorPropertyName = "operation")]
[JsonDerivedType(typeof(ReadDump), "dump")]
[JsonDerivedType(typeof(ReadAudit), "audit")]
[JsonDerivedType(typeof(Survey), "survey")]
[JsonDerivedType(typeof(CloseConnection), "close-connection")]
[JsonDerivedType(typeof(ReadLagTimes), "lag-times")]
[JsonDerivedType(typeof(ReadTopicPage), "topic-page")]
[JsonDerivedType(typeof(ReadGroupPage), "group-page")]
[JsonDerivedType(typeof(ReadTransactionPage), "transaction-page")]
[JsonDerivedType(typeof(ResetAndRejoin), "reset-and-rejoin")]
[JsonDerivedType(typeof(ListTables), "tables")]
[JsonDerivedType(typeof(PreviewTable), "table-preview")]
[JsonDerivedType(typeof(PlanErasure), "erase-plan")]
[JsonDerivedType(typeof(Erase), "erase")]
[JsonDerivedType(typeof(DescribeStandby), "standby")]
[JsonDerivedType(typeof(SwitchStore), "switch-store")]
[JsonDerivedType(typeof(DetachStandby), "detach-standby")]
[JsonDerivedType(typeof(DescribeHistory), "history")]
[JsonDerivedType(typeof(ReadHistoryLength), "history-length")]
[JsonDerivedType(typeof(SetHistoryLength), "set-history-length")]
[JsonDerivedType(typeof(ListDeletedTopics), "deleted-topics")]
[JsonDerivedType(typeof(ReadPastOffsets), "past-offsets")]
[JsonDerivedType(typeof(RestoreTopic), "restore-topic")]
[JsonDerivedType(typeof(RestoreRecords), "restore-records")]
[JsonDerivedType(typeof(UndeleteById), "undelete-by-id")]
internal abstract record ClusterOperation
{
    /// <summary>Whether the operation changes the cluster. A change runs as a job, also without its client.</summary>
    internal virtual bool Changes => false;

    /// <summary>The type of the result.</summary>
    internal abstract Type ReportType { get; }
}

/// <summary>An operation whose result is a <typeparamref name="TReport"/>.</summary>
internal abstract record ClusterOperation<TReport> : ClusterOperation
    where TReport : class
{
    internal sealed override Type ReportType => typeof(TReport);
}

/// <summary>Reads a page of a dump. The broker keeps nothing between pages.</summary>
/// <param name="Log">The name of the log.</param>
/// <param name="Snapshots">Whether to show snapshots instead of entries.</param>
/// <param name="Json">Whether to show JSON instead of text.</param>
/// <param name="From">The first entry; 0 for the oldest.</param>
/// <param name="Count">The most entries on this page and all later ones.</param>
/// <param name="Part">The number of the first entry's parts that earlier pages had.</param>
internal sealed record ReadDump(string Log, bool Snapshots, bool Json, long From, long Count, int Part)
    : ClusterOperation<DumpPage>;

/// <summary>Reads the newest records of the audit trail, the oldest of them first.</summary>
internal sealed record ReadAudit(int Count) : ClusterOperation<AuditReport[]>;

/// <summary>Lists the tables of the topics whose configurations the client may read.</summary>
internal sealed record ListTables : ClusterOperation<TableStatus[]>;

/// <summary>Shows the table that a topic's oldest records would give.</summary>
/// <param name="Topic">The topic.</param>
/// <param name="Configs">The configurations to try instead of the topic's own.</param>
/// <param name="Rows">The most rows to show.</param>
internal sealed record PreviewTable(string Topic, Dictionary<string, string> Configs, int Rows)
    : ClusterOperation<TablePreviewReport>;

/// <summary>Finds the restores that an erasure would end, and the places that it would not reach.</summary>
internal sealed record PlanErasure : ClusterOperation<ErasurePlanReport>;

/// <summary>Erases all deleted records. See docs/decisions/0015-erasure-stores-nothing.md.</summary>
internal sealed record Erase : ClusterOperation<ErasureReport>
{
    internal override bool Changes => true;
}

/// <summary>Describes the history and the forks.</summary>
internal sealed record DescribeHistory : ClusterOperation<HistoryReport>;

/// <summary>Finds the length of the history, which needs no ACL.</summary>
internal sealed record ReadHistoryLength : ClusterOperation<HistoryLengthReport>;

/// <summary>Sets the time for which the cluster keeps its past.</summary>
/// <param name="LengthMs">The time; null for the brokers' default.</param>
/// <param name="Executes">Whether to make the change. Otherwise the result is the plan.</param>
internal sealed record SetHistoryLength(long? LengthMs, bool Executes) : ClusterOperation<HistoryChangeReport>
{
    internal override bool Changes => Executes;
}

/// <summary>Lists the deleted topics that can come back, the newest first.</summary>
internal sealed record ListDeletedTopics : ClusterOperation<DeletedTopicReport[]>
{
    /// <summary>The names to measure, separated by commas; empty for all, and null for none.</summary>
    public string? SizesOf { get; set; }
}

/// <summary>Lists the offsets that a group had committed at a moment.</summary>
internal sealed record ReadPastOffsets(string Group, long MomentMs) : ClusterOperation<PastOffsetReport[]>
{
    /// <summary>Only brokers of 0.10.0 read this field. Without it, they omit a share group's start offsets.</summary>
    public bool WithShares { get; } = true;

    /// <summary>The moment, which is not before 1970.</summary>
    public long MomentMs { get; } = Math.Max(0, MomentMs);
}

/// <summary>Makes a new topic from a deleted one, or from a topic as it was at a moment.</summary>
/// <param name="Topic">The name that the topic had.</param>
/// <param name="NewName">The name of the new topic.</param>
/// <param name="MomentMs">The moment; null for the name's last deletion.</param>
/// <param name="Executes">Whether to make the topic. Otherwise the result is the plan.</param>
internal sealed record RestoreTopic(string Topic, string NewName, long? MomentMs, bool Executes)
    : ClusterOperation<RestoredTopicReport>
{
    /// <summary>The moment, which is not before 1970.</summary>
    public long? MomentMs { get; } = MomentMs < 0 ? 0 : MomentMs;

    internal override bool Changes => Executes;
}

/// <summary>Like <see cref="RestoreTopic"/>, without offsets. Older brokers would ignore a field.</summary>
internal sealed record RestoreRecords(string Topic, string NewName, long MomentMs, bool Executes)
    : ClusterOperation<RestoredTopicReport>
{
    /// <summary>The moment, which is not before 1970.</summary>
    public long MomentMs { get; } = Math.Max(0, MomentMs);

    internal override bool Changes => Executes;
}

/// <summary>
/// Undoes one of a name's deletions. As a field of <see cref="RestoreTopic"/>, older brokers would ignore the id.
/// </summary>
internal sealed record UndeleteById(string Topic, string NewName, string Id, bool Executes)
    : ClusterOperation<RestoredTopicReport>
{
    internal override bool Changes => Executes;
}

/// <summary>The wire form of a <see cref="SurveyQuestion"/>.</summary>
internal sealed record Survey(string Question, string[] Words, int Count = 0, string Order = "")
    : ClusterOperation<SurveyReport>;

/// <summary>Closes a client's connection at any broker.</summary>
internal sealed record CloseConnection(string Id) : ClusterOperation<ConnectionReport>
{
    internal override bool Changes => true;
}

/// <summary>Finds a group's time lag. Brokers of 0.10.0 require <c>Topics</c>, but no broker reads it.</summary>
internal sealed record ReadLagTimes(string Group, string[]? Topics = null) : ClusterOperation<LagTimesReport[]>;
