using System.Security.Cryptography;
using Tansu.Client;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;

namespace Tansu.Tool.Records;

/// <summary>
/// Finds the hash that has placed a topic's keys, from a sample of its newest records. Clients differ in their hashes,
/// and a record in another partition than its key neither replaces nor deletes that key.
/// </summary>
/// <param name="partitionCount">The topic's number of partitions.</param>
internal sealed class KeyPlacement(int partitionCount)
{
    private const short LastVersionWithNames = 12;
    private const int MaxPartitions = 16;
    private const int OffsetsPerPartition = 200;
    private const int PartitionBytes = 64 * 1024;
    private const int SampleBytes = 4 * PartitionBytes;

    /// <summary>Another hash must fit this many keys more than Java's, since single keys fit by chance.</summary>
    private const int MinLead = 5;

    private readonly HashSet<(int Partition, UInt128 Key)> _sampled = [];
    private readonly int[] _fitCounts = new int[KeyHash.All.Count];

    /// <summary>Whether the sample has all records of the topic.</summary>
    private bool _isComplete;

    /// <summary>Whether another hash fits better than Java's, but too few keys show that.</summary>
    private bool _isUnclear;

    /// <summary>The hash that fits the most keys, if it fits three quarters of them. Otherwise it is Java's.</summary>
    public KeyHash Hash { get; private set; } = KeyHash.Java;

    /// <summary>A remark for the user; null if nothing speaks against Java's hash.</summary>
    public string? Remark { get; private set; }

    /// <summary>Samples a topic. Records that cannot be read, as without the Read ACL, are left out.</summary>
    public static Task<KeyPlacement> SampleAsync(
        KafkaClient client, string topic, int partitionCount, CancellationToken token) =>
        SampleAsync(client, topic, partitionCount, Compression.DefaultMaxDecompressedBytes, token);

    /// <summary>Does the same with a limit for a decompressed batch.</summary>
    public static async Task<KeyPlacement> SampleAsync(
        KafkaClient client, string topic, int partitionCount, int maxBatchBytes, CancellationToken token)
    {
        var placement = new KeyPlacement(partitionCount);
        try
        {
            placement._isComplete =
                partitionCount > 1 && await placement.ReadAsync(client, topic, maxBatchBytes, token);
        }
        catch (Exception failure) when (failure is KafkaClientException or RecordFormatException)
        {
            // An incomplete sample makes no promise, and writing needs no permission to read.
        }

        placement.ChooseHash();
        return placement;
    }

    /// <summary>Returns the partition for a new record. While the hash is unclear, a sampled key stays put.</summary>
    public int PartitionOf(ReadOnlySpan<byte> key) =>
        _isUnclear && SampledPartitionsOf(key) is [var only] ? only : Hash.PartitionOf(key, partitionCount);

    /// <summary>Returns the partition that has a key's records, if any exist; null if the sample cannot tell.</summary>
    public int? Locate(ReadOnlyMemory<byte> key)
    {
        var partitions = SampledPartitionsOf(key.Span);
        if (partitions.Length == 0)
        {
            var fitting = _isComplete ? [Hash] : KeyHash.All.Where((_, index) => _fitCounts[index] == _sampled.Count);
            partitions = [.. fitting.Select(hash => hash.PartitionOf(key.Span, partitionCount)).Distinct()];
        }

        return partitions is [var only] && (_isComplete || _sampled.Count > 0 || partitionCount == 1) ? only : null;
    }

    private static UInt128 FingerprintOf(ReadOnlySpan<byte> key) => BitConverter.ToUInt128(SHA256.HashData(key));

    private static FetchRequest FetchOf(string topic, IEnumerable<KeyValuePair<TopicPartition, long>> starts)
    {
        var partitions = starts.Select(static start => new FetchRequest.FetchPartition
        {
            Partition = start.Key.Partition,
            FetchOffset = start.Value,
            PartitionMaxBytes = PartitionBytes,
        });
        return new()
        {
            MaxWaitMs = 500,
            MinBytes = 1,
            MaxBytes = SampleBytes,
            Topics = [new() { Topic = topic, Partitions = [.. partitions] }],
        };
    }

    private int[] SampledPartitionsOf(ReadOnlySpan<byte> key)
    {
        var fingerprint = FingerprintOf(key);
        return [.. from one in _sampled where one.Key == fingerprint select one.Partition];
    }

    private void ChooseHash()
    {
        var best = _fitCounts.Max();
        if (4 * best < 3 * _sampled.Count)
        {
            Remark = $"the topic's records follow no known hash, so keys are partitioned by {Hash.Name}, and may miss "
                + "their earlier records";
        }
        else if (best >= _fitCounts[0] + MinLead)
        {
            Hash = KeyHash.All[Array.IndexOf(_fitCounts, best)];
            Remark = $"keys are partitioned by {Hash.Name}, like the topic's records";
        }
        else
        {
            _isUnclear = best > _fitCounts[0];
        }
    }

    // Returns whether it has read all records.
    private async Task<bool> ReadAsync(KafkaClient client, string topic, int maxBatchBytes, CancellationToken token)
    {
        TopicPartition[] all = [.. Enumerable.Range(0, partitionCount).Select(one => new TopicPartition(topic, one))];
        var earliest = await StartPositions.LookUpAsync(new(client), all, KafkaAdmin.Earliest, token);
        var latest = await StartPositions.LookUpAsync(new(client), all, KafkaAdmin.Latest, token);
        var unread = all.Where(one => earliest[one] < latest[one]).ToHashSet();
        var starts = unread.Take(MaxPartitions)
            .ToDictionary(static one => one, one => Math.Max(earliest[one], latest[one] - OffsetsPerPartition));
        var metadata = await client.MetadataAsync([topic], token);
        var readBytes = 0L;
        var byLeader = starts.GroupBy(start => metadata.LeaderOf(topic, start.Key.Partition));
        foreach (var led in byLeader.TakeWhile(_ => readBytes < SampleBytes))
        {
            var connection = await client.NodeAsync(led.Key, token);
            using var reply = await connection.AskPooledAsync<FetchRequest, FetchResponse>(
                FetchOf(topic, led), connection.VersionOf<FetchRequest>(LastVersionWithNames), token);
            foreach (var data in reply.Message.Responses.SelectMany(static one => one.Partitions))
            {
                var partition = new TopicPartition(topic, data.PartitionIndex);
                readBytes += data.Records.Length;
                var end = Add(data, starts[partition], latest[partition], maxBatchBytes);
                if (starts[partition] == earliest[partition] && end >= latest[partition])
                {
                    unread.Remove(partition);
                }
            }
        }

        return unread.Count == 0;
    }

    // Returns the offset after the last batch.
    private long Add(FetchResponse.PartitionData data, long from, long to, int maxBatchBytes)
    {
        var end = from;
        var bytes = data.Records.Joined();
        foreach (var (position, header) in new RecordBatches(bytes))
        {
            end = header.LastOffset + 1;
            using var records = new RecordReader(bytes.Slice(position, header.TotalLength), maxBatchBytes);
            foreach (var record in records)
            {
                // Tombstones prove nothing, since they may have missed their keys.
                if (!header.IsControl && record.Offset >= from && record.Offset < to
                    && record is { Key: { } key, Value: not null })
                {
                    Add(data.PartitionIndex, key.Span);
                }
            }
        }

        return end;
    }

    private void Add(int partition, ReadOnlySpan<byte> key)
    {
        if (!_sampled.Add((partition, FingerprintOf(key))))
        {
            return;
        }

        // Any hash fits an empty key, which librdkafka places at random.
        for (var index = 0; index < _fitCounts.Length; index++)
        {
            if (key.IsEmpty || KeyHash.All[index].PartitionOf(key, partitionCount) == partition)
            {
                _fitCounts[index]++;
            }
        }
    }
}
