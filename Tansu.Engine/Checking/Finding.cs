using Tansu.Domain;

namespace Tansu.Engine.Checking;

/// <summary>Consecutive offsets of a partition.</summary>
/// <param name="First">The first offset.</param>
/// <param name="Last">The last offset, inclusive.</param>
public readonly record struct OffsetSpan(long First, long Last);

/// <summary>A part of a store that is damaged or missing.</summary>
/// <param name="Log">The log that needs the part; null for the cluster object.</param>
/// <param name="Problem">The part, and what is wrong with it.</param>
public sealed record Finding(string? Log, string Problem)
{
    /// <summary>
    /// The topic's name, or its id if the catalog lacks it; null if the finding is not about records.
    /// </summary>
    public string? Topic { get; init; }

    /// <summary>The partition's number; null if the finding is not about records.</summary>
    public int? Partition => Topic is null ? null : Key.Partition;

    /// <summary>The offsets that consumers cannot read.</summary>
    public OffsetSpan? Unreadable { get; init; }

    /// <summary>The offsets that a repair gives up. The repair keeps the intact batches around them.</summary>
    public OffsetSpan? Lost { get; init; }

    /// <summary>The step of the repair, as a sentence; null if there is no repair.</summary>
    public string? Repair { get; init; }

    /// <summary>Whether the finding is about records or lists of them, and not about a log as a whole.</summary>
    public bool IsOfObject => Log is not null && !IsRefusal;

    /// <summary>The last entry of a log that has lost the entries after it.</summary>
    internal long? LogEnd { get; init; }

    internal TopicPartition Key { get; init; }

    /// <summary>The damaged chunk.</summary>
    internal Chunk? Chunk { get; init; }

    /// <summary>The page that lists the chunk. Without a chunk, the damaged page.</summary>
    internal IndexPage? Page { get; init; }

    /// <summary>The damaged part of the ledger.</summary>
    internal LedgerPart? Part { get; init; }

    /// <summary>Whether the log cannot be opened, so that its records were not checked.</summary>
    internal bool IsRefusal { get; init; }
}
