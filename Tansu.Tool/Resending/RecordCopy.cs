using Tansu.Client;
using Tansu.Codec.Records;
using Tansu.Tool.Records;

namespace Tansu.Tool.Resending;

/// <summary>A record to resend, with its own copy of the bytes.</summary>
internal sealed class RecordCopy
{
    private readonly int _sourcePartition;
    private readonly int? _originalPartition;

    /// <summary>Copies a record.</summary>
    /// <param name="source">The partition that has the record.</param>
    /// <param name="record">The record as it is stored.</param>
    /// <param name="codec">The compression of the record's batch, without which the record may be too large.</param>
    /// <param name="target">The topic that gets the record; null for the original topic in its headers.</param>
    /// <exception cref="KafkaClientException">The record has no target.</exception>
    public RecordCopy(TopicPartition source, in Record record, CompressionCodec codec, string? target)
    {
        var origin = DeadLetterHeaders.OriginOf(record);
        Topic = target ?? origin.Topic ?? throw new KafkaClientException(new KafkaError(
            Tansu.Codec.ErrorCode.InvalidTopicException,
            $"the record at offset {record.Offset} of partition {source.Partition} has no header with its original "
            + "topic: specify the target topic with --to"));
        _sourcePartition = source.Partition;
        _originalPartition = Topic == source.Topic ? source.Partition : Topic == origin.Topic ? origin.Partition : null;
        Offset = record.Offset;
        Codec = codec;
        Key = CopyOf(record.Key);
        Value = CopyOf(record.Value);
        Headers = Array.ConvertAll(
            record.Headers.ToArray(), static one => new RecordHeader(one.Key.ToArray(), CopyOf(one.Value)));
    }

    /// <summary>The topic that gets the record.</summary>
    public string Topic { get; }

    /// <summary>The record's offset in its source.</summary>
    public long Offset { get; }

    public CompressionCodec Codec { get; }

    public ReadOnlyMemory<byte>? Key { get; }

    public ReadOnlyMemory<byte>? Value { get; }

    public RecordHeader[] Headers { get; }

    /// <summary>An upper limit for the record's size in a batch.</summary>
    public long MostBytes => RecordBatchBuilder.MostBytesOf(Key?.Length ?? 0, Value?.Length ?? 0, Headers);

    /// <summary>Prefers the original partition to the key's hash, because clients differ in their hashes.</summary>
    public int PartitionAmong(int count) =>
        _originalPartition is >= 0 and { } original && original < count ? original
        : Key is { } key ? Murmur2.PartitionOf(key.Span, count)
        : _sourcePartition % count;

    // A null array would convert to empty bytes instead of null.
    private static ReadOnlyMemory<byte>? CopyOf(ReadOnlyMemory<byte>? field) =>
        field is { } bytes ? bytes.ToArray() : default(ReadOnlyMemory<byte>?);
}
