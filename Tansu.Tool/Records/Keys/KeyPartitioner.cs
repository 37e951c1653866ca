using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;

namespace Tansu.Tool.Records;

/// <summary>
/// Partitions a topic's keys by one hash. Clients differ in their hashes, and a record in another partition neither
/// replaces nor deletes its key. So a hash that the user has not named is first checked against the newest records.
/// </summary>
internal sealed class KeyPartitioner(KafkaClient client, string topic, int partitionCount, KeyHash hash, bool checks)
{
    private const short LastVersionWithNames = 12;
    private const int MaxPartitions = 16;
    private const int NewestOffsets = 50;
    private const int EnoughKeys = 20;

    /// <summary>A fetch is small, since it counts toward the user's quota. Its first batch may be larger.</summary>
    private const int FetchBytes = 32 * 1024, MaxSampleBytes = 1024 * 1024;

    /// <summary>The sampled keys by their checksums, with the hashes that give the partition of each.</summary>
    private readonly Dictionary<(int Partition, uint Key), KeyHash[]> _fits = [];

    /// <summary>Whether the hash needs no further check.</summary>
    public bool IsChecked { get; private set; } = !checks || partitionCount == 1;

    /// <summary>The largest decompressed batch.</summary>
    public int MaxBatchBytes { get; init; } = Compression.DefaultMaxDecompressedBytes;

    /// <summary>Runs the check, so that the console can account for its memory and reword its rejection.</summary>
    public Func<Func<Task>, Task> RunCheck { get; init; } = static check => check();

    /// <summary>Runs a fetch, whose response is not kept, so that the console's limit applies to each alone.</summary>
    public Func<Func<Task<long>>, Task<long>> RunFetch { get; init; } = static fetch => fetch();

    /// <summary>A remark if the user may not read the topic, so that the hash is unchecked; otherwise null.</summary>
    public string? Note { get; private set; }

    /// <summary>Returns the partition of a key.</summary>
    /// <exception cref="KafkaClientException">The sample contradicts the hash, or cannot be read.</exception>
    public async ValueTask<int> PartitionOfAsync(ReadOnlyMemory<byte> key, CancellationToken token)
    {
        if (!IsChecked)
        {
            await CheckAsync(token);
            IsChecked = true;
        }

        return hash.PartitionOf(key.Span, partitionCount);
    }

    private Task CheckAsync(CancellationToken token) => RunCheck(async () =>
    {
        try
        {
            await SampleAsync(token);
        }
        catch (KafkaClientException failure) when (failure.Code == ErrorCode.TopicAuthorizationFailed)
        {
            Note = $"the topic's records cannot be read, so keys follow {hash.Name} and may miss their earlier "
                + "records; specify the partitioner to choose the hash";
        }
        catch (Exception failure) when (failure is KafkaClientException or RecordFormatException)
        {
            throw Reject($"cannot be sampled ({failure.Message.TrimEnd('.')}): specify --partitioner with their hash");
        }

        int Fitting(KeyHash one) => _fits.Values.Count(fits => fits.Contains(one));
        if (Fitting(hash) < _fits.Count)
        {
            var fitting = string.Join(
                " or ", from one in KeyHash.All where Fitting(one) == _fits.Count select one.Name);
            throw Reject($"do not follow {hash.Name}, so a key could miss its earlier records: " + (fitting.Length > 0
                ? $"specify --partitioner {fitting}, which fits them"
                : "specify --partitioner with the hash of its producers. Partitions were added, or producers differ: "
                    + $"of {_fits.Count} sampled keys, "
                    + string.Join(", ", KeyHash.All.Select(one => $"{one.Name} fits {Fitting(one)}"))));
        }
    });

    private KafkaClientException Reject(string reason) =>
        new($"the newest keys of topic {topic} {reason}", isRetriable: false);

    // Sends one request at a time, as the console's connection requires.
    private async Task SampleAsync(CancellationToken token)
    {
        TopicPartition[] all = [.. Enumerable.Range(0, partitionCount).Select(one => new TopicPartition(topic, one))];
        var starts = await StartPositions.LookUpAsync(new(client), all, KafkaAdmin.Earliest, token);
        var ends = await StartPositions.LookUpAsync(new(client), all, KafkaAdmin.Latest, token);
        var unread = all.Where(one => starts[one] < ends[one]).Take(MaxPartitions)
            .ToDictionary(static one => one.Partition, one => Math.Max(starts[one], ends[one] - NewestOffsets));
        for (var bytes = 0L; unread.Count > 0 && bytes < (_fits.Count < EnoughKeys ? MaxSampleBytes : FetchBytes / 2);)
        {
            bytes += await RunFetch(() => client.RetryAsync(again => FetchAsync(unread, again), token));
        }
    }

    // Reads from one leader, removes the partitions that gave records, and returns the number of bytes.
    private async Task<long> FetchAsync(Dictionary<int, long> unread, CancellationToken token)
    {
        var metadata = await client.MetadataAsync([topic], token);
        var led = unread.GroupBy(one => metadata.LeaderOf(topic, one.Key)).First();
        var partitions = led.Select(static one => new FetchRequest.FetchPartition
        {
            Partition = one.Key,
            FetchOffset = one.Value,
            PartitionMaxBytes = FetchBytes / 4,
        });
        var request = new FetchRequest
        {
            MaxWaitMs = 500,
            MinBytes = 1,
            MaxBytes = FetchBytes,
            Topics = [new() { Topic = topic, Partitions = [.. partitions] }],
        };
        var connection = await client.NodeAsync(led.Key, token);
        using var reply = await connection.AskPooledAsync<FetchRequest, FetchResponse>(
            request, connection.VersionOf<FetchRequest>(LastVersionWithNames), token);
        KafkaError.ThrowIf(reply.Message.ErrorCode);
        var bytes = 0L;
        foreach (var data in reply.Message.Responses.SelectMany(static one => one.Partitions))
        {
            KafkaError.ThrowIf(data.ErrorCode);
            var batches = data.Records.Joined();
            foreach (var (position, header) in new RecordBatches(batches))
            {
                unread.Remove(data.PartitionIndex);
                bytes += header.TotalLength;
                if (!header.IsControl)
                {
                    Take(data.PartitionIndex, batches.Slice(position, header.TotalLength));
                }
            }
        }

        // A throttled or slow broker responds without records, which must not pass for an empty topic.
        return bytes > 0 ? bytes : throw new KafkaClientException("the broker returned no records", isRetriable: true);
    }

    private void Take(int partition, ReadOnlyMemory<byte> batch)
    {
        using var records = new RecordReader(batch, MaxBatchBytes);
        foreach (var record in records)
        {
            // An empty key is no evidence, since librdkafka places it at random.
            if (record.Key is { IsEmpty: false } key && _fits.Count < MaxPartitions * NewestOffsets)
            {
                _fits[(partition, Crc32C.Compute(key.Span))] =
                    [.. KeyHash.All.Where(one => one.PartitionOf(key.Span, partitionCount) == partition)];
            }
        }
    }
}
