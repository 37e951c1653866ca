using Tansu.Codec.Records;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Decides, together with the newest offsets of keys, which records one pass over a partition removes. First the pass
/// indexes batches from <see cref="FirstDirtyOffset"/> on, up to <see cref="EndOffset"/> or until the map is full. Then
/// it cleans all batches before that end, the oldest first.
/// </summary>
/// <remarks>
/// A tombstone may only go after the older records of its key. If a pass removed the tombstone first and then stopped,
/// the deleted key would be back. So the oldest batches come first.
/// </remarks>
public sealed record CleaningRule
{
    /// <summary>Value of <see cref="AlwaysKeepOffset"/> for no record.</summary>
    public const long NoOffset = -1;

    /// <summary>Time of the pass, in milliseconds since 1970.</summary>
    public required long NowMs { get; init; }

    /// <summary>
    /// The time from which new delete horizons count. It is later than <see cref="NowMs"/> if this machine's clock may
    /// be behind, so that no tombstone is dropped early.
    /// </summary>
    public long LatestMs { get => Math.Max(field, NowMs); init; }

    /// <summary>
    /// Time that a tombstone stays after its first cleaning (<c>delete.retention.ms</c>), in milliseconds; not
    /// negative.
    /// </summary>
    public required long DeleteRetentionMs { get; init; }

    /// <summary>The first offset that no earlier pass has indexed. Indexing skips records before it.</summary>
    public long FirstDirtyOffset { get; init; }

    /// <summary>
    /// The offset from which on records are neither indexed nor removed. Either the map was full there, or later
    /// records may not be compacted yet (<c>min.compaction.lag.ms</c>, an open transaction).
    /// </summary>
    public long EndOffset { get; init; } = long.MaxValue;

    /// <summary>
    /// The first offset of the active segment. From there on only tombstones are indexed, and only deleted keys go.
    /// </summary>
    public long ActiveOffset { get; init; } = long.MaxValue;

    /// <summary>
    /// Offset of a record that always stays, with its batch: the last one of the partition, so that the partition's end
    /// is not lost. <see cref="NoOffset"/> for none.
    /// </summary>
    public long AlwaysKeepOffset { get; init; } = NoOffset;

    /// <summary>
    /// Whether a control batch may go. Called once for each cleaned control batch, in order. By default, none may.
    /// </summary>
    public Func<RecordBatchHeader, bool> DropsControlBatch { get; init; } = static _ => false;

    /// <summary>
    /// Whether a transactional batch belongs to an aborted transaction, so that its records do not count. Called for
    /// each transactional batch that is indexed or cleaned, in order, except control batches. By default, none does.
    /// </summary>
    public Func<RecordBatchHeader, bool> IsAborted { get; init; } = static _ => false;

    /// <summary>The most bytes that the records of one batch may decompress to.</summary>
    public int MaxDecompressedBytes { get; init; } = Compression.DefaultMaxDecompressedBytes;

    /// <summary>
    /// Delete horizon of a batch whose tombstones are cleaned for the first time, in milliseconds since 1970.
    /// </summary>
    internal long NewDeleteHorizonMs =>
        LatestMs > long.MaxValue - DeleteRetentionMs ? long.MaxValue : LatestMs + DeleteRetentionMs;
}
