namespace Tansu.Tool.Consistency;

/// <summary>The guarantee that a history violates.</summary>
public enum AnomalyKind
{
    /// <summary>A consumer missed a record that was acknowledged, or that was read before.</summary>
    Lost,

    /// <summary>A record has two offsets.</summary>
    Duplicate,

    /// <summary>Offsets contradict the order of sending or reading.</summary>
    Reordered,

    /// <summary>A write of an aborted or open transaction was read as committed.</summary>
    AbortedRead,

    /// <summary>Only a part of a transaction is visible.</summary>
    TornTransaction,

    /// <summary>An offset has two records.</summary>
    InconsistentOffset,

    /// <summary>A group's committed offset went back.</summary>
    CommittedOffsetRegression,

    /// <summary>A client read a record or committed offset that no client had written.</summary>
    Invented,

    /// <summary>A client read a write that was definitely rejected.</summary>
    RejectedRead,

    /// <summary>The log start offset is past what any DeleteRecords request meant.</summary>
    ExcessDeletion,

    /// <summary>LogAppendTime went back within a partition.</summary>
    AppendTimeRegression,
}

/// <summary>A violated guarantee, with the client that observed it.</summary>
public sealed record Anomaly(AnomalyKind Kind, string Client, PartitionName Partition, long Offset, string Message)
{
    /// <summary>
    /// Whether the late execution of an abandoned request explains the anomaly. A broker must prevent that if it
    /// delayed the request itself, but cannot if the network did (decision 0067).
    /// </summary>
    public bool MayBeStaleRequest { get; init; }

    /// <inheritdoc/>
    public override string ToString() => $"{Kind}: {Client}, {Partition}: {Message}";
}
