using System.Globalization;
using System.Numerics;
using System.Text;
using Tansu.Codec.Records;

namespace Tansu.Tool.Records;

/// <summary>The place of a dead letter's failed record. Parts that its headers lack are null.</summary>
internal sealed record LetterOrigin(string? Topic, int? Partition, long? Offset);

/// <summary>Reads the headers that Spring, Kafka Connect, Kafka Streams and share groups add to dead letters.</summary>
internal static class DeadLetterHeaders
{
    /// <summary>The prefixes of Spring's dead letters, of its retry topics, and of Spring Cloud Stream.</summary>
    private static readonly string[] OfSpring = ["kafka_dlt-original-", "kafka_original-", "x-original-"];

    private static readonly string[] Prefixes =
        [.. OfSpring, "__connect.errors.", "__streams.errors.", "__dlq.errors."];

    private static readonly byte[][] TopicKeys = KeysOf(Prefixes, "topic");
    private static readonly byte[][] PartitionKeys = KeysOf(Prefixes, "partition");
    private static readonly byte[][] OffsetKeys = KeysOf(Prefixes, "offset");

    private static readonly byte[][] RetryKeys =
        KeysOf(["retry_topic-"], "attempts", "original-timestamp", "backoff-timestamp");

    private static readonly byte[][] NumberKeys =
    [
        .. KeysOf(OfSpring, "partition", "offset", "timestamp"),
        .. RetryKeys,
        .. KeysOf(["kafka_"], "deliveryAttempt"),
    ];

    /// <summary>The digits of a header that Spring writes as a big-endian integer; null for any other header.</summary>
    public static string? NumberOf(RecordHeader header) =>
        header.Value is { Length: > 0 and <= sizeof(long), Span: var bytes }
        && IsAmong(NumberKeys, header) && bytes.ContainsAnyExceptInRange((byte)'0', (byte)'9')
            ? ((long)new BigInteger(bytes, isUnsigned: false, isBigEndian: true)).ToString(CultureInfo.InvariantCulture)
            : null;

    /// <summary>A header's value as people read it.</summary>
    public static ReadOnlyMemory<byte>? Readable(RecordHeader header) =>
        NumberOf(header) is { } number ? Encoding.UTF8.GetBytes(number) : header.Value;

    /// <summary>Whether a header holds Spring's attempts or their time, which would prevent new retries.</summary>
    public static bool IsRetryState(RecordHeader header) => IsAmong(RetryKeys, header);

    /// <summary>The place at which a record last failed; null if it is no dead letter.</summary>
    public static LetterOrigin? OriginOf(in Record record)
    {
        string? topic = null;
        int? partition = null;
        long? offset = null;
        foreach (var header in record.Headers)
        {
            if (IsAmong(TopicKeys, header))
            {
                topic = Encoding.UTF8.GetString(header.Value.GetValueOrDefault().Span);
            }
            else if (IsAmong(PartitionKeys, header))
            {
                partition = IndexOf(header) is <= int.MaxValue and { } index ? (int)index : null;
            }
            else if (IsAmong(OffsetKeys, header))
            {
                offset = IndexOf(header);
            }
        }

        return topic is null ? null : new(Domain.TopicName.validate(topic).IsOk ? topic : null, partition, offset);
    }

    private static long? IndexOf(RecordHeader header) =>
        long.TryParse(Readable(header).GetValueOrDefault().Span, out var index) && index >= 0 ? index : null;

    private static byte[][] KeysOf(string[] prefixes, params string[] names) =>
        [.. from prefix in prefixes from name in names select Encoding.UTF8.GetBytes(prefix + name)];

    private static bool IsAmong(byte[][] keys, RecordHeader header)
    {
        foreach (var key in keys)
        {
            if (header.Key.Span.SequenceEqual(key))
            {
                return true;
            }
        }

        return false;
    }
}
