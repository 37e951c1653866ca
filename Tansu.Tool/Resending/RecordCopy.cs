using Tansu.Client;
using Tansu.Codec.Records;
using Tansu.Tool.Records;

namespace Tansu.Tool.Resending;

/// <summary>A record to resend.</summary>
internal sealed class RecordCopy
{
    private readonly int? _originalPartition;

    /// <summary>Copies a record. A dead letter that has only headers is rejected from the start.</summary>
    /// <param name="source">The partition that has the record.</param>
    /// <param name="record">The record as it is stored.</param>
    /// <param name="codec">The compression of the record's batch, without which the record may be too large.</param>
    /// <param name="target">The topic that gets the record; null for the original topic in its headers.</param>
    /// <param name="borrows">Whether the record's bytes outlive this object, and so need no copy.</param>
    /// <exception cref="KafkaClientException">The record has no target.</exception>
    public RecordCopy(
        TopicPartition source, in Record record, CompressionCodec codec, string? target, bool borrows = false)
    {
        Origin = record.Headers.Count == 0 ? null : DeadLetterHeaders.OriginOf(record);
        if (Origin is not null && record is { Key: null, Value: null })
        {
            Rejection = "the dead letter has only headers, and would be resent as an empty record"
                + (Origin is { Topic: { } topic, Partition: { } partition, Offset: { } offset }
                    ? $"; its original is in topic {topic}, partition {partition}, at offset {offset}"
                    : "");
        }

        Topic = target ?? Origin?.Topic ?? (IsRejected ? "" : throw new KafkaClientException(new KafkaError(
            Tansu.Codec.ErrorCode.InvalidTopicException,
            $"the record at offset {record.Offset} of partition {source.Partition} has no header with its original "
            + "topic: specify the target topic with --to")));
        SourcePartition = source.Partition;
        _originalPartition = Topic == source.Topic ? source.Partition
            : Topic == Origin?.Topic ? Origin.Partition
            : null;
        Offset = record.Offset;
        Codec = codec;
        Key = borrows ? record.Key : CopyOf(record.Key);
        Value = borrows ? record.Value : CopyOf(record.Value);
        Headers = record.Headers.Count == 0 ? [] : HeadersOf(record, borrows);
        MostBytes = RecordBatchBuilder.MostBytesOf(Key?.Length ?? 0, Value?.Length ?? 0, Headers);
    }

    /// <summary>The topic that gets the record.</summary>
    public string Topic { get; }

    public int SourcePartition { get; }

    /// <summary>The record's offset in its source.</summary>
    public long Offset { get; }

    /// <summary>The place of the failed record; null unless this is a dead letter.</summary>
    public LetterOrigin? Origin { get; }

    public CompressionCodec Codec { get; }

    public ReadOnlyMemory<byte>? Key { get; }

    public ReadOnlyMemory<byte>? Value { get; }

    public RecordHeader[] Headers { get; }

    /// <summary>The partition that gets the record, once its step has begun.</summary>
    public TopicPartition Target { get => field ??= new(Topic, -1); set; }

    /// <summary>Whether a broker has acknowledged the record.</summary>
    public bool IsSent { get; set; }

    /// <summary>The reason why this very record cannot be sent; null if none is known.</summary>
    public string? Rejection { get; set; }

    public bool IsRejected => Rejection is not null;

    /// <summary>An upper limit for the record's size in a batch.</summary>
    public long MostBytes { get; }

    /// <summary>Returns the record's target partition; null if only the hash of its key can choose one.</summary>
    public int? PartitionAmong(int count) =>
        _originalPartition is { } original && original < count ? original
        : Key is null ? SourcePartition % count
        : null;

    private static RecordHeader[] HeadersOf(in Record record, bool borrows)
    {
        var kept = new RecordHeader[record.Headers.Count];
        var count = 0;
        foreach (var header in record.Headers)
        {
            if (!DeadLetterHeaders.IsRetryState(header))
            {
                kept[count++] = borrows ? header : new(header.Key.ToArray(), CopyOf(header.Value));
            }
        }

        return count == kept.Length ? kept : kept[..count];
    }

    // A null array would convert to empty bytes instead of null.
    private static ReadOnlyMemory<byte>? CopyOf(ReadOnlyMemory<byte>? field) =>
        field is { } bytes ? bytes.ToArray() : default(ReadOnlyMemory<byte>?);
}
