using Tansu.Codec.Records;

namespace Tansu.Client;

/// <summary>A fetched batch that the consumer sees.</summary>
internal sealed class FetchedBatch(TopicPartition partition, in RecordBatchHeader header, ReadOnlyMemory<byte> bytes, long fromOffset)
{
    /// <summary>The batch's partition.</summary>
    public TopicPartition Partition { get; } = partition;

    /// <summary>The batch's header.</summary>
    public RecordBatchHeader Header { get; } = header;

    /// <summary>The whole batch, valid until its reply is disposed.</summary>
    public ReadOnlyMemory<byte> Bytes { get; } = bytes;

    /// <summary>The first wanted offset. The batch may begin with earlier records.</summary>
    public long FromOffset { get; } = fromOffset;
}

/// <summary>The result of a fetch. Its batches refer to pooled memory until it is disposed.</summary>
/// <param name="reply">The owner of the memory; null if there are no batches.</param>
internal sealed class FetchedBatches(IDisposable? reply) : IDisposable
{
    /// <summary>The batches. Those of a partition are in order.</summary>
    public List<FetchedBatch> Batches { get; } = [];

    /// <summary>The next offset to fetch from each partition.</summary>
    public List<FetchPosition> Positions { get; } = [];

    /// <summary>The number of fetched bytes of records, including those that the consumer does not see.</summary>
    public long Bytes { get; set; }

    /// <summary>The number of offsets by which the positions have moved.</summary>
    public long Offsets { get; set; }

    /// <summary>The time that the broker took, in ticks of <see cref="System.Diagnostics.Stopwatch"/>.</summary>
    public long Ticks { get; set; }

    public void Dispose() => reply?.Dispose();
}

/// <summary>The position of a consumer in a partition.</summary>
/// <param name="partition">The partition.</param>
/// <param name="offset">The next offset to read.</param>
internal sealed class FetchPosition(TopicPartition partition, long offset)
{
    /// <summary>The partition.</summary>
    public TopicPartition Partition { get; } = partition;

    /// <summary>The next offset to read.</summary>
    public long Offset { get; } = offset;
}
