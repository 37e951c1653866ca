using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Records;

namespace Tansu.Host.Commands.Mirror;

/// <summary>
/// The source or the target. Partitions are shared out to lanes, which have connections of their own.
/// </summary>
internal sealed class MirrorSide(ClientOptions options, bool isSource, CommandOutput output) : IAsyncDisposable
{
    private const int LaneCount = 4;

    /// <summary>The bytes of a fetch. The rest of the response fits into the same pooled array of 4 MiB.</summary>
    private const int FetchBytes = 4_000_000;

    private readonly KafkaClient[] _lanes = Array.ConvertAll(new object[LaneCount], _ => new KafkaClient(options));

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
        if (error is not null)
        {
            throw new KafkaClientException(
                $"topic {partition.Topic}, partition {partition.Partition} at the {Name}: {error}",
                KafkaError.IsRetriable(error.Code) || error.Code is ErrorCode.UnknownTopicOrPartition or ErrorCode.OffsetOutOfRange);
        }
    }

    /// <summary>Fetches the ranges of one lane. The caller disposes each element.</summary>
    public IAsyncEnumerable<FetchedBatches> FetchAsync(int lane, List<OffsetRange> ranges, bool showsEveryBatch = false)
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
            OnNotice = text => output.Notice($"{text} at the {Name}"),
        };
        return new RecordFetcher(_lanes[lane], fetching, from).ReadAsync(CancellationToken.None);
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
                    ForEach(fetched, batch => take(byName[batch.Partition], batch));
                    progress.Add(fetched);
                }
            }
        });
    }

    /// <summary>Passes on each batch of a fetch, and names the partition if a batch is damaged.</summary>
    public void ForEach(FetchedBatches fetched, Action<FetchedBatch> take)
    {
        foreach (var batch in fetched.Batches)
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
