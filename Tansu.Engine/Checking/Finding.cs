using Tansu.Domain;

namespace Tansu.Engine.Checking;

/// <summary>Consecutive offsets of a partition.</summary>
/// <param name="First">The first offset.</param>
/// <param name="Last">The last offset, inclusive.</param>
public readonly record struct OffsetSpan(long First, long Last);

/// <summary>The way in which a finding is repaired.</summary>
internal enum RepairMethod
{
    /// <summary>Replace the chunk or page through the log, or accept the log's end.</summary>
    Rewrite,

    /// <summary>Put the original bytes back into the object.</summary>
    RestoreObject,

    /// <summary>Give a standby's logs the state of its source again.</summary>
    Refill,
}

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

    /// <summary>The reason why the repair is withheld, with the remedy; otherwise null.</summary>
    public string? Obstacle { get; init; }

    /// <summary>Whether the repair restores everything from another copy.</summary>
    public bool IsRestored => Method != RepairMethod.Rewrite || Recovery is { Lost: [] };

    internal RepairMethod Method { get; init; }

    /// <summary>The batches that other copies contribute to a rewrite; null for none.</summary>
    internal RecordRecovery? Recovery { get; init; }

    /// <summary>The damaged object; null if the damage is in a log.</summary>
    internal string? ObjectName => Chunk is { } chunk
        ? chunk.Source.ObjectName
        : Page?.ObjectName ?? Part?.ObjectName ?? (Run?.Index ?? AbortedPage?.Extent)?.ObjectName;

    /// <summary>The last entry of a log that has lost the entries after it.</summary>
    internal long? LogEnd { get; init; }

    internal TopicPartition Key { get; init; }

    /// <summary>The damaged chunk.</summary>
    internal Chunk? Chunk { get; init; }

    /// <summary>The page that lists the chunk. Without a chunk, the damaged page.</summary>
    internal IndexPage? Page { get; init; }

    /// <summary>The damaged part of the ledger.</summary>
    internal LedgerPart? Part { get; init; }

    /// <summary>The corrupt run of the archive.</summary>
    internal ArchiveRun? Run { get; init; }

    /// <summary>The corrupt page of aborted transactions.</summary>
    internal AbortedPage? AbortedPage { get; init; }

    /// <summary>Whether the log cannot be opened, so that its records were not checked.</summary>
    internal bool IsRefusal { get; init; }
}
