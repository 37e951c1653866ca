using Tansu.Domain;
using Tansu.Engine.Restoring;

namespace Tansu.Engine.Standby;

/// <summary>Offsets of a partition whose records only the old one of two diverged stores has.</summary>
/// <param name="Topic">The topic's name in the old store.</param>
/// <param name="Partition">The partition.</param>
/// <param name="FirstOffset">
/// The first offset that the promoted cluster lacks, or whose transaction it has aborted.
/// </param>
/// <param name="LastOffset">The old store's last offset.</param>
public sealed record LostRecords(string Topic, int Partition, long FirstOffset, long LastOffset)
{
    /// <summary>Compares the two stores, from their common ancestor. Changes nothing.</summary>
    /// <exception cref="RestoreException">The second store has neither replaced nor forked from the first.</exception>
    public static async Task<LostRecords[]> FindAsync(StorePlace old, StorePlace promoted, CancellationToken token)
    {
        await using var oldStore = await old.OpenToReadAsync(token);
        await using var newStore = await promoted.OpenToReadAsync(token);
        var before = await TrackedStore.ReadAsync(oldStore, old.Url, token);
        var now = await TrackedStore.ReadAsync(newStore, promoted.Url, token);
        await now.RefreshAsync(token);
        await before.RefreshAsync(token);
        if (!PairMachine.canCountLosses(before.Facts, now.Facts, await PairAncestry.OfAsync(before, now, token)))
        {
            throw new RestoreException(
                $"{now.Url} was not promoted in place of {before.Url}. Specify the old store first, then the promoted "
                + "one.");
        }

        var lost = new List<LostRecords>();
        foreach (var (index, shard) in before.Shards.Index())
        {
            var fork = index < now.Shards.Count ? await ShardFork.FindAsync(before, now, index, token) : null;
            foreach (var (key, kept) in shard.Latest.State.Partitions)
            {
                var first = Math.Max(kept.LogStartOffset, fork is null ? 0 : await fork.FirstLostAsync(key, token));
                if (first < kept.HighWatermark
                    && before.Catalog.Latest.State.TopicsById.TryGetValue(key.TopicId, out var topic))
                {
                    lost.Add(new LostRecords(topic.Name, key.Partition, first, kept.HighWatermark - 1));
                }
            }
        }

        return [.. lost.OrderBy(static one => one.Topic, StringComparer.Ordinal).ThenBy(static one => one.Partition)];
    }
}
