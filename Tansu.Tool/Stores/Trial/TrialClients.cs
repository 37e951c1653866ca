using System.Diagnostics;
using System.Security.Cryptography;
using Tansu.Client;
using Tansu.Codec.Records;
using Tansu.Tool.Perf;

namespace Tansu.Tool.Stores;

/// <summary>The load that the producers of a trial make.</summary>
/// <param name="BatchRecords">The number of records in a batch.</param>
/// <param name="Batches">The number of batches that an idempotent producer sends before it waits for them.</param>
/// <param name="Pause">The mean pause after that.</param>
internal sealed record TrialLoad(int BatchRecords, int Batches, TimeSpan Pause)
{
    /// <summary>The time from sending the batches to the last acknowledgement.</summary>
    public LatencyHistogram Latency { get; } = new();
}

/// <summary>The producers and consumers of a trial, which tell a <see cref="RecordChecker"/> of every record.</summary>
internal sealed class TrialClients(IReadOnlyList<BrokerAddress> brokers, RecordChecker checker, TrialReport report)
{
    public const int RecordBytes = 1000;
    public const int Partitions = 6;
    public const string Topic = "trial";

    /// <summary>The time for which clients try again. A cluster that stands still for longer has no verdict.</summary>
    public static readonly TimeSpan Patience = TimeSpan.FromSeconds(90);

    private readonly ClientOptions _options = new() { BootstrapServers = brokers, Timeout = Patience };
    private readonly long[] _rounds = new long[4];

    /// <summary>Counts how often each producer has had its records acknowledged.</summary>
    public long[] Rounds => [.. _rounds];

    /// <summary>Starts three idempotent producers, each with a partition, and returns their tasks.</summary>
    public Task[] Produce(TrialLoad load, Func<bool> goesOn, CancellationToken token) =>
        [.. Enumerable.Range(0, 3).Select(
            one => ProduceAsync([.. Enumerable.Repeat(one, load.Batches)], null, load, goesOn, token))];

    /// <summary>Writes transactions to the other three partitions, and aborts every third.</summary>
    public Task TransactAsync(TrialLoad load, Func<bool> goesOn, CancellationToken token) =>
        ProduceAsync([3, 4, 5], transactionalId: Topic, load, goesOn, token);

    /// <summary>Reads the committed records of all partitions from their start.</summary>
    public async Task ConsumeAsync(string name, bool follows, CancellationToken token)
    {
        await using var client = new KafkaClient(_options);
        await client.CreatedTopicAsync(Topic, token);
        var starts = Enumerable.Range(0, Partitions).ToDictionary(one => new TopicPartition(Topic, one), _ => 0L);
        await foreach (var fetched in new RecordFetcher(client, new() { Follows = follows }, starts).ReadAsync(token))
        {
            using (fetched)
            {
                fetched.Batches.ForEach(batch => See(name, batch));
            }
        }
    }

    private async Task ProduceAsync(
        int[] partitions, string? transactionalId, TrialLoad load, Func<bool> goesOn, CancellationToken token)
    {
        await using var client = new KafkaClient(_options);
        var options = new ProducerOptions { Topic = Topic, TransactionalId = transactionalId };
        await using var producer = await RecordProducer.OpenAsync(client, options, static _ => { }, token);
        var batches = Array.ConvertAll(partitions, one => new ProducerBatch(CompressionCodec.None) { Partition = one });

        // The first round opens the connections, so its time does not count.
        for (var round = 0; round < 2 || goesOn(); round++)
        {
            var values = Array.ConvertAll(batches, batch => Fill(batch, load.BatchRecords));
            var begun = Stopwatch.GetTimestamp();
            foreach (var batch in batches)
            {
                await producer.SendAsync(batch, token);
            }

            // Without a transaction, this waits for the acknowledgements.
            var isKept = transactionalId is null || round % 3 != 1;
            await producer.EndTransactionAsync(isKept, token);
            lock (_rounds)
            {
                if (round > 0)
                {
                    load.Latency.Add((long)Stopwatch.GetElapsedTime(begun).TotalMicroseconds, 1);
                }

                _rounds[partitions[0]]++;
                report.Records += isKept ? batches.Length * load.BatchRecords : 0;
                report.Committed += isKept && transactionalId is not null ? 1 : 0;
                report.Aborted += isKept ? 0 : 1;
            }

            for (var index = 0; isKept && index < batches.Length; index++)
            {
                Acknowledge(batches[index], values[index]);
            }

            // A random pause keeps the producers from falling in step with the commits.
            await Task.Delay(load.Pause * RandomNumberGenerator.GetInt32(201) / 100, token);
        }
    }

    private static byte[] Fill(ProducerBatch batch, int records)
    {
        var values = RandomNumberGenerator.GetBytes(records * RecordBytes);
        var nowMs = TimeProvider.System.GetUtcNow().ToUnixTimeMilliseconds();
        batch.Reset();
        for (var index = 0; index < records; index++)
        {
            batch.Writer.Append(nowMs, null, values.AsMemory(index * RecordBytes, RecordBytes), []);
        }

        return values;
    }

    private void Acknowledge(ProducerBatch batch, byte[] values)
    {
        for (var index = 0; index < values.Length / RecordBytes; index++)
        {
            var offset = batch.BaseOffset < 0 ? batch.BaseOffset : batch.BaseOffset + index;
            checker.Acknowledge(batch.Partition, offset, values.AsSpan(index * RecordBytes, RecordBytes));
        }
    }

    private void See(string consumer, FetchedBatch batch)
    {
        using var records = new RecordReader(batch.Bytes);
        foreach (var record in records)
        {
            if (record.Offset >= batch.FromOffset)
            {
                checker.See(consumer, batch.Partition.Partition, record.Offset, record.Value.GetValueOrDefault().Span);
            }
        }
    }
}
