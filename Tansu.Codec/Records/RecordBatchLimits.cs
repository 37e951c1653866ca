namespace Tansu.Codec.Records;

/// <summary>Limits for a batch, from the topic's configuration and the version of the request.</summary>
public readonly record struct RecordBatchLimits
{
    /// <summary>Kafka's default of <c>max.message.bytes</c>: 1 MiB and the batch's first 12 bytes.</summary>
    public const int DefaultMaxBatchBytes = (1024 * 1024) + RecordBatchLayout.LengthOverhead;

    /// <summary>
    /// Creates the limits of a topic without configurations of its own, and without a limit on timestamps.
    /// </summary>
    public RecordBatchLimits()
    {
    }

    /// <summary>
    /// The most bytes of a batch as the client sends it, compressed or not (<c>max.message.bytes</c>).
    /// </summary>
    public int MaxBatchBytes { get; init; } = DefaultMaxBatchBytes;

    /// <summary>Whether zstd is allowed: from Produce version 7 on.</summary>
    public bool AllowsZstd { get; init; } = true;

    /// <summary>
    /// The oldest timestamp that a record may have, in ms since 1970. Records without a timestamp pass.
    /// </summary>
    public long EarliestTimestampMs { get; init; } = long.MinValue;

    /// <summary>The newest timestamp that a record may have, in ms since 1970.</summary>
    public long LatestTimestampMs { get; init; } = long.MaxValue;

    /// <summary>
    /// Whether every record must have a key (<c>cleanup.policy</c> with compact).
    /// </summary>
    public bool RequiresKeys { get; init; }

    /// <summary>The most bytes that the records may decompress to.</summary>
    public int MaxDecompressedBytes { get; init; } = Compression.DefaultMaxDecompressedBytes;

    /// <summary>
    /// Returns these limits with the timestamps that a topic with CreateTime allows. Topics with LogAppendTime ignore
    /// the producer's timestamps.
    /// </summary>
    /// <param name="nowMs">The broker's clock, in ms since 1970.</param>
    /// <param name="beforeMaxMs"><c>message.timestamp.before.max.ms</c> (KIP-937).</param>
    /// <param name="afterMaxMs"><c>message.timestamp.after.max.ms</c> (KIP-937).</param>
    public RecordBatchLimits WithTimestampRange(long nowMs, long beforeMaxMs, long afterMaxMs) =>
        this with
        {
            EarliestTimestampMs = nowMs < long.MinValue + beforeMaxMs ? long.MinValue : nowMs - beforeMaxMs,
            LatestTimestampMs = nowMs > long.MaxValue - afterMaxMs ? long.MaxValue : nowMs + afterMaxMs,
        };
}
