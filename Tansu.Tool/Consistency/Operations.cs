namespace Tansu.Tool.Consistency;

/// <summary>A partition, as clients identify it.</summary>
public sealed record PartitionName(string Topic, int Index)
{
    /// <inheritdoc/>
    public override string ToString() => $"{Topic}-{Index}";
}

/// <summary>A client's knowledge of the effect of its operation.</summary>
public enum OperationResult
{
    /// <summary>The operation may or may not have taken effect.</summary>
    Unknown,

    /// <summary>The operation was acknowledged.</summary>
    Succeeded,

    /// <summary>The operation definitely had no effect.</summary>
    Failed,
}

/// <summary>A client's operation, including its retries. Times are those of <see cref="ClientHistory.Now"/>.</summary>
public abstract record ClientOperation(string Client)
{
    /// <summary>The time of an event that has not happened.</summary>
    public const long Never = long.MaxValue;

    /// <summary>The time before the first request.</summary>
    public long InvokedAt { get; internal set; }

    /// <summary>The time at which the client got the result, or stopped waiting for it.</summary>
    public long CompletedAt { get; internal set; } = Never;

    /// <summary>The result that the application saw.</summary>
    public OperationResult Result { get; internal set; }

    /// <summary>Whether an abandoned request could change the effect by arriving late.</summary>
    public bool HasAbandonedRequest { get; set; }

    internal long SucceededAt => Result == OperationResult.Succeeded ? CompletedAt : Never;
}

/// <summary>A transaction. It succeeds by committing, and fails by aborting.</summary>
public sealed record ClientTransaction(string Client) : ClientOperation(Client)
{
    /// <summary>The time at which the client asked for the commit.</summary>
    public long CommitRequestedAt { get; set; } = Never;
}

/// <summary>An operation that can be part of a transaction.</summary>
public abstract record ClientWrite(string Client, PartitionName Partition, ClientTransaction? Transaction)
    : ClientOperation(Client);

/// <summary>The production of a record, whose id is unique in its partition.</summary>
public sealed record RecordSend(string Client, PartitionName Partition, long Id, ClientTransaction? Transaction)
    : ClientWrite(Client, Partition, Transaction)
{
    /// <summary>The acknowledged offset; negative if there is none, as after an implicit acknowledgement.</summary>
    public long Offset { get; set; } = -1;

    /// <summary>Whether the client retried in a way that no broker can deduplicate.</summary>
    public bool MayRepeat { get; set; }
}

/// <summary>An offset commit. A group's commits for a partition must have increasing offsets.</summary>
public sealed record GroupCommit(string Group, PartitionName Partition, long Offset, ClientTransaction? Transaction)
    : ClientWrite(Group, Partition, Transaction);

/// <summary>A fetch of a group's stable committed offset.</summary>
public sealed record GroupFetch(string Client, string Group, PartitionName Partition) : ClientOperation(Client)
{
    /// <summary>The fetched offset; -1 if the group has none.</summary>
    public long Offset { get; set; } = -1;
}

/// <summary>A DeleteRecords operation. The offset -1 means the high watermark.</summary>
public sealed record PrefixDeletion(string Client, PartitionName Partition, long Offset) : ClientOperation(Client);

/// <summary>A consumed record. Its append time is -1 unless the topic uses LogAppendTime.</summary>
public readonly record struct PolledRecord(long Offset, long Id, long AppendTimeMs);

/// <summary>A read of consecutive offsets.</summary>
public sealed record RecordPoll(string Client, PartitionName Partition, long FromOffset, bool IsReadCommitted)
    : ClientOperation(Client)
{
    /// <summary>The records that the application got, in order.</summary>
    public List<PolledRecord> Records { get; init; } = [];

    /// <summary>The consumer's position afterwards.</summary>
    public long NextOffset { get; set; } = FromOffset;

    /// <summary>The log start offset that the broker reported.</summary>
    public long LogStartOffset { get; set; }

    /// <summary>Whether the poll covers the whole partition, after all faults and writes have ended.</summary>
    public bool IsFinal { get; init; }
}
