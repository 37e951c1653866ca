using System.Globalization;
using System.Numerics;
using System.Text;
using Tansu.Codec.Records;

namespace Tansu.Tool.Records;

/// <summary>Reads the headers that Spring, Kafka Connect, Kafka Streams and share groups add to dead letters.</summary>
internal static class DeadLetterHeaders
{
    /// <summary>The prefixes of Spring's dead letters, of its retry topics, and of Spring Cloud Stream.</summary>
    private static readonly string[] OfSpring = ["kafka_dlt-original-", "kafka_original-", "x-original-"];

    private static readonly string[] Prefixes = [.. OfSpring, "__connect.errors.", "__streams.errors."];
    private static readonly byte[][] TopicKeys = KeysOf(Prefixes, "topic");
    private static readonly byte[][] PartitionKeys = KeysOf([.. Prefixes, "__dlq.errors."], "partition");

    private static readonly byte[][] NumberKeys =
    [
        .. KeysOf(OfSpring, "partition", "offset", "timestamp"),
        .. KeysOf(["retry_topic-"], "attempts", "original-timestamp", "backoff-timestamp"),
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

    /// <summary>The topic and partition in which a record last failed, as far as its headers have them.</summary>
    public static (string? Topic, int? Partition) OriginOf(in Record record)
    {
        // A share group's dead letter has no copy of the record by default, and would be resent as an empty record.
        var hasContent = record is not { Key: null, Value: null };
        string? topic = null;
        int? partition = null;
        foreach (var header in record.Headers)
        {
            if (IsAmong(TopicKeys, header) || (hasContent && header.Key.Span.SequenceEqual("__dlq.errors.topic"u8)))
            {
                topic = Encoding.UTF8.GetString(header.Value.GetValueOrDefault().Span);
            }
            else if (IsAmong(PartitionKeys, header))
            {
                partition = int.TryParse(Readable(header).GetValueOrDefault().Span, out var index) ? index : null;
            }
        }

        return topic is not null && Domain.TopicName.validate(topic).IsOk ? (topic, partition) : default;
    }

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
