using System.Text;
using Tansu.Client;
using Tansu.Codec.Records;

namespace Tansu.Testing.Hosting;

/// <summary>Writes a test's records to a topic.</summary>
internal static class TopicWriter
{
    /// <summary>The default of <c>batch.size</c> in Kafka. A larger record gets a batch of its own.</summary>
    private const int BatchBytes = 16 * 1024;

    /// <summary>Returns when the broker has acknowledged all records. Each partition gets them in order.</summary>
    public static async Task WriteAsync(KafkaClient client, string topic, NewRecord[] records, DateTimeOffset now)
    {
        await using var producer = await RecordProducer.OpenAsync(
            client, new ProducerOptions { Topic = topic }, static _ => { }, CancellationToken.None);
        var partitions = records.ToLookup(
            record => record.Partition ?? PartitionOf(record.KeyBytes, producer.PartitionCount));
        if (partitions.FirstOrDefault(group => group.Key < 0 || group.Key >= producer.PartitionCount) is { } missing)
        {
            throw new InvalidOperationException($"Topic '{topic}' has no partition {missing.Key}.");
        }

        foreach (var batch in partitions.SelectMany(group => BatchesOf(group, now)))
        {
            await producer.SendAsync(batch, CancellationToken.None);
        }

        await producer.FlushAsync(CancellationToken.None);
        if (producer.Failure is { } failure)
        {
            throw failure;
        }
    }

    private static IEnumerable<ProducerBatch> BatchesOf(IGrouping<int, NewRecord> records, DateTimeOffset now)
    {
        var batch = new ProducerBatch(CompressionCodec.None) { Partition = records.Key };
        foreach (var record in records)
        {
            RecordHeader[] headers =
                [.. record.Headers.Select(
                    static header => new RecordHeader(Encoding.UTF8.GetBytes(header.Key), MemoryOf(header.Value)))];
            var bytes = RecordBatchBuilder.MostBytesOf(
                record.KeyBytes?.Length ?? 0, record.ValueBytes?.Length ?? 0, headers);
            if (batch.Writer.RecordCount > 0 && batch.Writer.TotalBytes + bytes > BatchBytes)
            {
                yield return batch;
                batch = new ProducerBatch(CompressionCodec.None) { Partition = records.Key };
            }

            var timestampMs = (record.Timestamp ?? now).ToUnixTimeMilliseconds();
            batch.Writer.Append(timestampMs, MemoryOf(record.KeyBytes), MemoryOf(record.ValueBytes), headers);
        }

        yield return batch;
    }

    /// <summary>Keeps a null, which the implicit conversion would make empty memory.</summary>
    private static ReadOnlyMemory<byte>? MemoryOf(byte[]? bytes) =>
        bytes is null ? default(ReadOnlyMemory<byte>?) : bytes;

    /// <summary>Chooses by CRC-32 as librdkafka does, so that a key lies where the code under test writes it.</summary>
    private static int PartitionOf(ReadOnlySpan<byte> key, int partitionCount) =>
        KeyHash.Librdkafka.PartitionOf(key, partitionCount);
}
