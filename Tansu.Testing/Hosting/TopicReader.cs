using System.Text;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Records;
using Tansu.CommandLine;
using Tansu.Tool.Records;

namespace Tansu.Testing.Hosting;

/// <summary>Reads a whole topic into memory.</summary>
internal static class TopicReader
{
    /// <summary>Returns the committed records by partition and offset; null if the topic does not exist.</summary>
    public static async Task<TopicRecord[]?> ReadAsync(KafkaClient client, string topic)
    {
        var metadata = await client.RetryAsync(token => client.MetadataAsync([topic], token), CancellationToken.None);
        if (metadata.Topics[topic].ErrorCode == ErrorCode.UnknownTopicOrPartition)
        {
            return null;
        }

        var partitions = Array.ConvertAll(metadata.PartitionsOf(topic), partition => new TopicPartition(topic, partition));
        var starts = await StartPositions.FindAsync(client, partitions, StartPosition.FromBeginning, CancellationToken.None);
        var records = new List<TopicRecord>();
        await foreach (var fetched in new RecordFetcher(client, new FetcherOptions { MaxWaitMs = 0 }, starts).ReadAsync(CancellationToken.None))
        {
            using (fetched)
            {
                fetched.Batches.ForEach(batch => Copy(batch, records));
            }
        }

        return [.. records.OrderBy(static record => (record.Partition, record.Offset))];
    }

    private static void Copy(FetchedBatch batch, List<TopicRecord> records)
    {
        using var reader = new RecordReader(batch.Bytes);
        foreach (var record in reader)
        {
            if (record.Offset >= batch.FromOffset)
            {
                records.Add(new TopicRecord
                {
                    Partition = batch.Partition.Partition,
                    Offset = record.Offset,
                    Timestamp = DateTimeOffset.FromUnixTimeMilliseconds(record.TimestampMs),
                    KeyBytes = record.Key?.ToArray(),
                    ValueBytes = record.Value?.ToArray(),
                    Headers = Array.ConvertAll(
                        record.Headers.ToArray(),
                        static header => new KeyValuePair<string, byte[]?>(Encoding.UTF8.GetString(header.Key.Span), header.Value?.ToArray())),
                });
            }
        }
    }
}
