using System.Diagnostics;
using Tansu.Client;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;

namespace Tansu.Tool.Records;

/// <summary>The limits for reading a topic's keys.</summary>
/// <param name="SearchBytes">The bytes that all searches may fetch together.</param>
/// <param name="Time">The time after which searches begin no further fetch.</param>
/// <param name="BatchBytes">The largest decompressed batch.</param>
internal sealed record KeyScanLimits(long SearchBytes, TimeSpan Time, int BatchBytes)
{
    /// <summary>The limits of a command.</summary>
    public static KeyScanLimits OfCommand { get; } =
        new(64 * 1024 * 1024, TimeSpan.FromSeconds(30), Compression.DefaultMaxDecompressedBytes);

    /// <summary>Runs each fetch, so that the console can account for its memory.</summary>
    public Func<Func<Task>, Task> RunFetch { get; init; } = static fetch => fetch();
}

/// <summary>
/// Reads a topic's keys into an index, within limits. It sends one request at a time, as the console's connection
/// requires. A failure only ends the reading, since writing needs no permission to read.
/// </summary>
internal sealed class KeyScan(
    KafkaClient client, string topic, int partitionCount, KeyIndex index, KeyScanLimits limits)
{
    private const short LastVersionWithNames = 12;
    private const int MaxSampledPartitions = 16;
    private const int MinPartitionBytes = 64 * 1024;
    private const int SampleBytes = 256 * 1024;
    private const int MaxFetchBytes = 4 * 1024 * 1024;

    /// <summary>A slow broker answers without records, and so may one whose last batches were compacted.</summary>
    private const int MaxEmptyRounds = 3;

    private readonly Stopwatch _searching = new();
    private readonly long[] _ends = new long[partitionCount];

    /// <summary>The offset of each partition before which all records have been read.</summary>
    private readonly long[] _readUpTo = [.. Enumerable.Repeat(-1L, partitionCount)];

    private long _searchedBytes;

    /// <summary>Whether a quota has throttled the last round, whose fetches may then be empty.</summary>
    private bool _isThrottled;

    /// <summary>Whether a quota has throttled a search. Searching on would delay the user's consumers too.</summary>
    private bool _hasMetQuota;

    /// <summary>Decides whether a throttled search ends.</summary>
    public required Func<bool> EndsWhenThrottled { get; init; }

    /// <summary>Whether a request has failed, as it does without the Read ACL.</summary>
    public bool HasFailed { get; private set; }

    /// <summary>Whether all records of the topic have been read.</summary>
    public bool HasReadAll { get; private set; }

    /// <summary>Whether the limits allow a further search.</summary>
    public bool CanSearch => MayFetch && SearchBytesLeft > 0;

    private long SearchBytesLeft => limits.SearchBytes - _searchedBytes;

    private bool MayFetch =>
        !HasFailed && !index.IsFull && _searching.Elapsed < limits.Time && !(_hasMetQuota && EndsWhenThrottled());

    /// <summary>Whether all records of a partition have been read.</summary>
    public bool HasRead(int partition) => _readUpTo[partition] >= _ends[partition];

    /// <summary>Reads the newest records of some partitions. This must precede any search.</summary>
    /// <param name="includesOld">Whether to also read from the middle and from the start.</param>
    /// <param name="token">Cancels the reading.</param>
    public Task SampleAsync(bool includesOld, CancellationToken token) => TryAsync(async () =>
    {
        TopicPartition[] all = [.. Enumerable.Range(0, partitionCount).Select(one => new TopicPartition(topic, one))];
        var earliest = await StartPositions.LookUpAsync(new(client), all, KafkaAdmin.Earliest, token);
        var latest = await StartPositions.LookUpAsync(new(client), all, KafkaAdmin.Latest, token);
        Array.ForEach(all, one => (_readUpTo[one.Partition], _ends[one.Partition]) = (earliest[one], latest[one]));
        int[] sampled = [.. Enumerable.Range(0, partitionCount).Where(one => !HasRead(one)).Take(MaxSampledPartitions)];
        await ReadAsync(sampled, StartOfNewest, SampleBytes, token);
        index.CloseVote();
        if (includesOld)
        {
            await ReadAsync(sampled, one => (_readUpTo[one] + _ends[one]) / 2, SampleBytes, token);
            await ReadAsync(sampled, static _ => 0, SampleBytes, token);
        }
    });

    /// <summary>Reads the newest records of partitions, and then from their start until their end or a limit.</summary>
    public Task SearchAsync(int[] partitions, CancellationToken token) => TryAsync(async () =>
    {
        _searching.Start();
        _searchedBytes += await ReadAsync(partitions, StartOfNewest, SearchBytesLeft / 4, token);
        _searchedBytes += await ReadAsync(partitions, static _ => 0, SearchBytesLeft, token);
        _searching.Stop();
    });

    private long StartOfNewest(int partition) => _ends[partition] - KeyIndex.MaxVotesPerPartition;

    private async Task TryAsync(Func<Task> read)
    {
        try
        {
            await read();
        }
        catch (Exception failure) when (failure is KafkaClientException or RecordFormatException)
        {
            HasFailed = true;
        }

        HasReadAll = Enumerable.Range(0, partitionCount).All(HasRead);
    }

    // Returns the number of fetched bytes.
    private async Task<long> ReadAsync(
        int[] partitions, Func<int, long> startOf, long maxBytes, CancellationToken token)
    {
        var positions = partitions.Where(one => !HasRead(one))
            .ToDictionary(static one => one, one => Math.Max(_readUpTo[one], startOf(one)));
        var bytes = 0L;
        for (var empty = 0; positions.Count > 0 && bytes < maxBytes && MayFetch && empty < MaxEmptyRounds;)
        {
            var before = bytes;
            _isThrottled = false;
            bytes += await client.RetryAsync(again => FetchRoundAsync(positions, maxBytes - before, again), token);
            empty = bytes > before || _isThrottled ? 0 : empty + 1;
        }

        return bytes;
    }

    // Fetches once from each leader, and returns the number of bytes.
    private async Task<long> FetchRoundAsync(Dictionary<int, long> positions, long maxBytes, CancellationToken token)
    {
        var metadata = await client.MetadataAsync([topic], token);
        var bytes = 0L;
        var byLeader = positions.ToLookup(one => metadata.LeaderOf(topic, one.Key));
        var fetchBytes = (int)Math.Min(maxBytes, Math.Min(MaxFetchBytes, limits.BatchBytes / 2));
        var partitionBytes = Math.Max(MinPartitionBytes, fetchBytes / Math.Max(1, positions.Count));
        foreach (var led in byLeader.TakeWhile(_ => bytes < maxBytes && MayFetch))
        {
            var partitions = led.Select(one => new FetchRequest.FetchPartition
            {
                Partition = one.Key,
                FetchOffset = one.Value,
                PartitionMaxBytes = partitionBytes,
            });
            var request = new FetchRequest
            {
                MaxWaitMs = 500,
                MinBytes = 1,
                MaxBytes = fetchBytes,
                Topics = [new() { Topic = topic, Partitions = [.. partitions] }],
            };
            await limits.RunFetch(async () =>
            {
                var connection = await client.NodeAsync(led.Key, token);
                using var reply = await connection.AskPooledAsync<FetchRequest, FetchResponse>(
                    request, connection.VersionOf<FetchRequest>(LastVersionWithNames), token);
                KafkaError.ThrowIf(reply.Message.ErrorCode);
                _isThrottled |= reply.Message.ThrottleTimeMs > 0;
                foreach (var data in reply.Message.Responses.SelectMany(static one => one.Partitions))
                {
                    KafkaError.ThrowIf(data.ErrorCode);
                    bytes += data.Records.Length;
                    Take(data, positions);
                }

                _hasMetQuota |= _isThrottled && _searching.IsRunning;
            });
        }

        return bytes;
    }

    private void Take(FetchResponse.PartitionData data, Dictionary<int, long> positions)
    {
        var partition = data.PartitionIndex;
        var from = positions[partition];
        var next = from;
        var bytes = data.Records.Joined();
        foreach (var (position, header) in new RecordBatches(bytes))
        {
            if (!MayFetch)
            {
                break;
            }

            next = Math.Max(next, header.LastOffset + 1);
            if (!header.IsControl)
            {
                Index(partition, bytes.Slice(position, header.TotalLength), from);
            }
        }

        positions[partition] = next;
        if (from == _readUpTo[partition])
        {
            _readUpTo[partition] = next;
        }

        if (next >= _ends[partition])
        {
            positions.Remove(partition);
        }
    }

    private void Index(int partition, ReadOnlyMemory<byte> batch, long from)
    {
        using var records = new RecordReader(batch, limits.BatchBytes);
        foreach (var record in records)
        {
            if (record.Offset < from || record.Offset >= _ends[partition] || record.Key is not { } key)
            {
                continue;
            }

            if (record.Value is null)
            {
                index.AddTombstone(partition, key.Span);
            }
            else
            {
                index.AddValue(partition, key.Span);
            }
        }
    }
}
