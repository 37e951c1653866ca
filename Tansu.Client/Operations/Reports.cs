// The results of operations. The tool and the console show them as JSON, with their fields in this order. Moments are
// in milliseconds since 1970. A new field needs a default, since older brokers do not send it.
namespace Tansu.Client.Operations;

/// <summary>A page of a dump.</summary>
/// <param name="Text">The text to print.</param>
/// <param name="Problems">A reason for each entry or snapshot that cannot be read whole.</param>
/// <param name="Next">The operation that reads the next page; null on the last page.</param>
internal sealed record DumpPage(string Text, string[] Problems, ReadDump? Next);

/// <summary>A record of the audit trail.</summary>
internal sealed record AuditReport(
    long TimeMs, string Principal, string Address, string Action, string Subject, string Details);

/// <summary>A table, as `tansu lake status` shows it.</summary>
internal sealed record TableStatus(
    string Topic,
    string Format,
    string Mode,
    string? Location,
    long? Broker,
    long Lag,
    long Rows,
    long Files,
    long Bytes,
    long DeadLetters,
    long ExpiredLag,
    long MissedOffsets,
    long? LastCommitMs,
    string? Problem);

/// <summary>The table that some records would give, as `tansu lake preview` shows it.</summary>
internal sealed record TablePreviewReport(
    string Topic,
    string Format,
    string Mode,
    int Records,
    int DeadLetters,
    ColumnReport[] Columns,
    System.Text.Json.JsonElement[] Rows,
    string[] Problems);

/// <summary>A column of a table.</summary>
internal sealed record ColumnReport(string Name, string Type);

/// <summary>The unfinished restores that an erasure would end, and the places that it would not reach.</summary>
internal sealed record ErasurePlanReport(string[] Restores, RemainReport[] Remains);

/// <summary>The work of an erasure so far, the forks and restores that it has ended, and the places left.</summary>
internal sealed record ErasureReport(
    long RewrittenBytes, long DeletedObjects, HoldReport[] EndedHolds, string[] EndedRestores, RemainReport[] Remains);

/// <summary>The history of a cluster.</summary>
/// <param name="LengthMs">The time for which the cluster keeps its past.</param>
/// <param name="WantedMs">The time that was set, or the default. <c>--erase-within</c> may allow less.</param>
/// <param name="IsDefault">Whether no time was set.</param>
/// <param name="OldestMs">The oldest moment that can be restored.</param>
/// <param name="EstimatedBytes">The bytes that the store keeps only for the past.</param>
/// <param name="Holds">The forks, and the restores of the cluster that are running.</param>
internal sealed record HistoryReport(
    long LengthMs, long WantedMs, bool IsDefault, long OldestMs, long EstimatedBytes, HoldReport[] Holds);

/// <summary>The time for which a cluster keeps its past.</summary>
internal sealed record HistoryLengthReport(long LengthMs);

/// <summary>A place that may have deleted records, and that an erasure does not reach.</summary>
/// <param name="Kind">The kind of the place: table, topic, backup, fork or source.</param>
/// <param name="Place">The name of the topic, or the place of the table or the store.</param>
/// <param name="Advice">The way to remove the records there.</param>
internal sealed record RemainReport(string Kind, string Place, string Advice);

/// <summary>A fork, or a restore of the cluster that is running.</summary>
/// <param name="Id">The id for <c>tansu fork release</c>.</param>
/// <param name="IsFork">Whether a fork holds; otherwise a restore does.</param>
/// <param name="Store">The store of the copy, without secrets.</param>
/// <param name="Principal">The person who has made the copy.</param>
/// <param name="MomentMs">The moment of the copy.</param>
/// <param name="UntilMs">The moment at which the hold expires.</param>
internal sealed record HoldReport(Guid Id, bool IsFork, string Store, string Principal, long MomentMs, long UntilMs);

/// <summary>A change of the history's length.</summary>
/// <param name="LengthMs">The new length.</param>
/// <param name="WantedMs">The length that was asked for, or the default. <c>--erase-within</c> may allow less.</param>
/// <param name="OldestMs">The oldest moment that stays reachable.</param>
/// <param name="Previous">The history before the change.</param>
internal sealed record HistoryChangeReport(long LengthMs, long WantedMs, long OldestMs, HistoryReport Previous);

/// <summary>A deleted topic that the history still reaches.</summary>
/// <param name="Name">The name that the topic had.</param>
/// <param name="Id">The id that the topic had, as Kafka's tools show it.</param>
/// <param name="Partitions">The number of partitions.</param>
/// <param name="DeletedAtMs">The moment of the deletion.</param>
internal sealed record DeletedTopicReport(string Name, string Id, long Partitions, long DeletedAtMs)
{
    /// <summary>The number of offsets between the starts and the ends of all partitions; null if unknown.</summary>
    public long? Offsets { get; set; }

    /// <summary>The stored size of the records; null if unknown.</summary>
    public long? Bytes { get; set; }
}

/// <summary>The topic that an undelete or a restore makes.</summary>
/// <param name="Name">The name of the new topic.</param>
/// <param name="Partitions">The number of partitions.</param>
/// <param name="MomentMs">The moment that is restored, or that of the deletion.</param>
/// <param name="Offsets">The number of offsets between the starts and the ends of all partitions.</param>
/// <param name="Bytes">The stored size of the records.</param>
/// <param name="CopiedBytes">The part of them that has to be copied.</param>
/// <param name="Configs">The configurations that the topic had, and gets again.</param>
/// <param name="Groups">The groups that get offsets in the new topic.</param>
internal sealed record RestoredTopicReport(
    string Name,
    long Partitions,
    long MomentMs,
    long Offsets,
    long Bytes,
    long CopiedBytes,
    Dictionary<string, string> Configs,
    string[] Groups)
{
    /// <summary>The differences to the source, as sentences.</summary>
    public string[] Warnings { get; set; } = [];
}

/// <summary>An offset that a group had committed.</summary>
/// <param name="Topic">The name that the topic had.</param>
/// <param name="Partition">The index of the partition.</param>
/// <param name="Offset">The committed offset.</param>
/// <param name="IsSameTopic">Whether the name still belongs to the same topic id.</param>
/// <param name="IsShare">Whether this is the start offset of a share group.</param>
internal sealed record PastOffsetReport(
    string Topic, int Partition, long Offset, bool IsSameTopic, bool IsShare = false);
