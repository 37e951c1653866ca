using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Compaction;
using Tansu.Engine.Reading;

namespace Tansu.Engine.Copies;

/// <summary>Finds the topics of a copy whose oldest records are past their retention.</summary>
internal static class ExpiredTopics
{
    /// <summary>Reading into a first chunk takes a request, so only this many partitions of a topic are read.</summary>
    private const int MaxReadPartitions = 8;

    private const int ParallelTopics = 16;

    /// <summary>Returns the topics' names in order.</summary>
    /// <param name="moment">The states of the copy.</param>
    /// <param name="readers">The reader of each shard.</param>
    /// <param name="nowMs">The time, in milliseconds since 1970.</param>
    /// <param name="token">Abandons the search.</param>
    public static async Task<string[]> FindAsync(
        ClusterMoment moment, RecordsReader[] readers, long nowMs, CancellationToken token)
    {
        var partitions = moment.Shards.Zip(readers)
            .SelectMany(static shard => shard.First.State.Partitions.Select(item => (item, Reader: shard.Second)))
            .Where(static one => one.item.Value.HighWatermark > one.item.Value.LogStartOffset)
            .ToLookup(static one => one.item.Key.TopicId, static one => (Partition: one.item.Value, one.Reader));
        var names = new SortedSet<string>(StringComparer.Ordinal);
        using var reading = CancellationTokenSource.CreateLinkedTokenSource(token);
        await Lanes.ForEachAsync(moment.Catalog.TopicsById.Values, ParallelTopics, async topic =>
        {
            var rules = CleanupModule.ofConfigs(Catalog.configsOf(moment.Catalog, topic));
            if (await HasExpiredAsync(rules, [.. partitions[topic.Id]], nowMs, reading))
            {
                lock (names)
                {
                    names.Add(topic.Name);
                }
            }
        });
        return [.. names];
    }

    private static async Task<bool> HasExpiredAsync(
        Cleanup rules, (Partition Partition, RecordsReader Reader)[] all, long nowMs, CancellationTokenSource reading)
    {
        if (all.Any(one => ExpiryPlan.retentionOffset(rules, nowMs, one.Partition) > one.Partition.LogStartOffset))
        {
            return true;
        }

        var limitMs = nowMs - rules.RetentionMs;
        var expiresByTime = rules is { Deletes: true, RetentionMs: >= 0 };
        var read = all.Take(expiresByTime ? MaxReadPartitions : 0);
        foreach (var (partition, reader) in read.TakeWhile(_ => !reading.IsCancellationRequested))
        {
            // The copy itself reports records that cannot be read.
            var looking = FirstChunkExpiry.LookAsync(reader, partition, limitMs, limitMs, reading.Token);
            await looking.Settled();
            if (looking.Exception?.InnerException is StoreUnavailableException)
            {
                // Each further read would take the whole patience too.
                await reading.CancelAsync();
            }
            else if (looking.IsCompletedSuccessfully && (await looking).Offset > partition.LogStartOffset)
            {
                return true;
            }
        }

        return false;
    }
}
