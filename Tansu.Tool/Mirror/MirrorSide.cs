using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Records;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Mirror;

/// <summary>
/// The source or the target. Partitions are shared out to lanes, which have connections of their own.
/// </summary>
internal sealed class MirrorSide(ClientOptions options, bool isSource, CommandOutput output) : IAsyncDisposable
{
    private const int LaneCount = 4;

    /// <summary>The bytes of a fetch. The rest of the response fits into the same pooled array of 4 MiB.</summary>
    private const int FetchBytes = 4_000_000;

    private readonly KafkaClient[] _lanes = Array.ConvertAll(new object[LaneCount], _ => new KafkaClient(options));
    private int _setbacks;

    /// <summary>The chosen topics, by their names in this cluster.</summary>
    public Dictionary<string, MirroredTopic> Topics { get; set; } = [];

    /// <summary>Counts the failures after which the work can begin again, and will not meet them again.</summary>
    public int Setbacks => _setbacks;

    /// <summary>Whether a fetch has passed offsets that it could not read.</summary>
    public bool HasSkipped { get; private set; }

    public RequestLimit Limit { get; } = new();

    public KafkaClient Client => _lanes[0];

    public KafkaAdmin Admin => new(Client);

    private string Name => isSource ? "source" : "target";

    public KafkaClient Lane(int lane) => _lanes[lane];

    /// <summary>Shares out ranges to the lanes, and waits for all of them, also if one fails.</summary>
    public static Task InLanesAsync(List<OffsetRange> ranges, Func<int, List<OffsetRange>, Task> run)
    {
        var running = new Task[Math.Min(LaneCount, ranges.Count)];
        for (var index = 0; index < running.Length; index++)
        {
            var lane = index;
            running[lane] = Task.Run(() => run(lane, [.. ranges.Where((_, place) => place % LaneCount == lane)]));
        }

        return Task.WhenAll(running);
    }

    /// <summary>Asks for the metadata of topics; of all topics for null.</summary>
    public async Task<ClusterMetadata> MetadataAsync(string[]? topics)
    {
        try
        {
            return await Client.RetryAsync(token => Client.MetadataAsync(topics, token), CancellationToken.None);
        }
        catch (KafkaClientException failure)
        {
            throw new KafkaClientException($"the {Name}: {failure.Message}", isRetriable: false, failure);
        }
    }

    /// <summary>Looks up the start and the end of partitions.</summary>
    public async Task LookAsync(List<MirroredPartition> partitions)
    {
        var names = partitions.ConvertAll(partition => EndsOf(partition).Name);
        var starts = await Admin.ListOffsetsAsync(names, KafkaAdmin.Earliest, CancellationToken.None);
        var ends = await new KafkaAdmin(Client) { IsReadCommitted = isSource }.ListOffsetsAsync(names, KafkaAdmin.Latest, CancellationToken.None);
        foreach (var found in partitions.ConvertAll(EndsOf))
        {
            ThrowIf(found.Name, starts[found.Name].Error ?? ends[found.Name].Error);
            (found.Start, found.End) = (starts[found.Name].Offset, ends[found.Name].Offset);
        }
    }

    /// <summary>
    /// Throws for an error. An unknown partition is retriable: its topic may be new, or just deleted.
    /// </summary>
    public void ThrowIf(TopicPartition partition, KafkaError? error)
    {
        if (error is null)
        {
            return;
        }

        var reason = $"partition {partition.Partition} at the {Name}: {error}";
        var isRetriable = error.Code is ErrorCode.UnknownTopicOrPartition or ErrorCode.OffsetOutOfRange
            || (KafkaError.IsRetriable(error.Code) && error.Code != ErrorCode.CorruptMessage);
        throw isRetriable || error.Code is ErrorCode.ClusterAuthorizationFailed or ErrorCode.InvalidRequiredAcks
            ? new KafkaClientException($"topic {partition.Topic}, {reason}", isRetriable)
            : FailTopic(partition.Topic, reason);
    }

    /// <summary>Leaves a topic out, and returns the exception that makes the other topics begin again.</summary>
    public KafkaClientException FailTopic(string topic, string reason)
    {
        Topics[topic].Fail(output, reason);
        return Setback($"topic {topic}: {reason}");
    }

    /// <summary>Returns the exception that makes the work begin again.</summary>
    public KafkaClientException Setback(string reason)
    {
        Interlocked.Increment(ref _setbacks);
        return new KafkaClientException(reason, isRetriable: false);
    }

    /// <summary>Fetches the ranges of one lane. The caller disposes each element.</summary>
    public async IAsyncEnumerable<FetchedBatches> FetchAsync(
        int lane, List<OffsetRange> ranges, bool showsEveryBatch = false)
    {
        var (from, until) = (new Dictionary<TopicPartition, long>(), new Dictionary<TopicPartition, long>());
        foreach (var range in ranges)
        {
            var name = EndsOf(range.Partition).Name;
            (from[name], until[name]) = (range.From, range.Until);
        }

        var fetching = new FetcherOptions
        {
            IsReadCommitted = isSource,
            ShowsEveryBatch = showsEveryBatch,
            Until = until,
            MaxBytes = FetchBytes,
            OnNotice = text =>
            {
                HasSkipped = true;
                output.Notice($"{text} at the {Name}");
            },
        };
        var fetcher = new RecordFetcher(_lanes[lane], fetching, from);
        await using var fetches = fetcher.ReadAsync(CancellationToken.None).GetAsyncEnumerator();
        while (await MoveNextAsync())
        {
            yield return fetches.Current;
        }

        async Task<bool> MoveNextAsync()
        {
            try
            {
                return await fetches.MoveNextAsync();
            }
            catch (KafkaClientException failure) when (
                failure is { Topic: { } topic, IsRetriable: false, Code: not ErrorCode.UnknownTopicOrPartition })
            {
                throw FailTopic(topic, $"the {Name} cannot be read: {failure.Message}");
            }
        }
    }

    /// <summary>Reads ranges in all lanes. The batches of each partition come in their order.</summary>
    public Task ReadAsync(List<OffsetRange> ranges, Action<MirroredPartition, FetchedBatch> take, bool showsEveryBatch = false)
    {
        var byName = ByName(ranges);
        var progress = new MirrorProgress($"reading the {Name}", ranges, output);
        return InLanesAsync(ranges, async (lane, share) =>
        {
            await foreach (var fetched in FetchAsync(lane, share, showsEveryBatch))
            {
                using (fetched)
                {
                    ForEach(fetched.Batches, batch => take(byName[batch.Partition], batch));
                    progress.Add(fetched);
                }
            }
        });
    }

    /// <summary>Passes on each batch of a fetch, and names the partition if a batch is damaged.</summary>
    public void ForEach(List<FetchedBatch> batches, Action<FetchedBatch> take)
    {
        foreach (var batch in batches)
        {
            try
            {
                take(batch);
            }
            catch (RecordFormatException damaged)
            {
                ThrowIf(batch.Partition, KafkaError.Of(ErrorCode.InvalidRecord, damaged.Message));
            }
        }
    }

    /// <summary>The partitions of ranges, by their names in this cluster.</summary>
    public Dictionary<TopicPartition, MirroredPartition> ByName(List<OffsetRange> ranges) =>
        ranges.ToDictionary(range => EndsOf(range.Partition).Name, range => range.Partition);

    public PartitionEnds EndsOf(MirroredPartition partition) => isSource ? partition.Source : partition.Target;

    public async ValueTask DisposeAsync()
    {
        foreach (var lane in _lanes)
        {
            await lane.DisposeAsync();
        }
    }
}
