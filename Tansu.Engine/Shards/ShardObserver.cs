using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Engine.Compaction;
using Tansu.Engine.Groups;
using Tansu.Engine.Guards;
using Tansu.Engine.Reading;
using Tansu.Log;

namespace Tansu.Engine;

/// <summary>
/// Follows the commits of a shard: caches written batches, wakes waiting requests, and informs the compactor.
/// </summary>
internal sealed class ShardObserver(RecordsReader reader, PartitionWaiters waiters) : ICommitObserver<ShardEvent>
{
    /// <summary>Copies of record batches that are being written to the store.</summary>
    private readonly List<KeptRecords> _kept = [];
    private long _lastEntry;

    /// <summary>Remembers idempotent batches; null on a store for one broker, where no leader moves.</summary>
    public RecentBatches? RecentBatches { get; init; }

    /// <summary>Coordinates the shard's groups; null until the shard is open.</summary>
    public GroupCoordinator? Groups { get; set; }

    /// <summary>Remembers deleted groups and offsets; null until the shard is open.</summary>
    public GroupDeletions? Deletions { get; set; }

    /// <summary>Compacts the shard; null until the shard is open.</summary>
    public Compactor? Compactor { get; set; }

    /// <summary>Marks the shard's log; null until the shard is open, and for a store without marks.</summary>
    public LogGuard? Guard { get; set; }

    /// <summary>Receives the events of other brokers' entries; null until the shard is open.</summary>
    public Action<IReadOnlyList<ShardEvent>>? OnEntryOfOther { get; set; }

    public void OnAppending(long entryNumber, IReadOnlyList<ShardEvent> events, IReadOnlyList<WrittenPayload> written)
    {
        _kept.ForEach(static kept => kept.Dispose());
        _kept.Clear();
        foreach (var payload in written)
        {
            if (reader.Copy(entryNumber, events, payload) is { } kept)
            {
                _kept.Add(kept);
            }
        }
    }

    public void OnCommitted(long entryNumber, IReadOnlyList<ShardEvent> events, bool isPrepared)
    {
        Invariant.Require(entryNumber > _lastEntry, "readers and the compactor learn each entry once, in order");
        _lastEntry = entryNumber;
        if (isPrepared)
        {
            _kept.ForEach(static kept => kept.Publish());
            _kept.Clear();
        }

        reader.Note(entryNumber, events);
        RecentBatches?.Add(events);
        Compactor?.OnCommitted(entryNumber, events);
    }

    public void OnPublished(IReadOnlyList<ShardEvent> events, bool isOwn)
    {
        waiters.Wake(events);
        Deletions?.Learn(events);
        Groups?.OnPublished(events, isOwn);
        Guard?.OnPublished();
        if (!isOwn)
        {
            OnEntryOfOther?.Invoke(events);
        }
    }

    /// <summary>Later entries displace a producer's last batches, which only the snapshot tells of.</summary>
    public void OnRestored(object? state, long timeMs) => RecentBatches?.Add((ShardState)state!, timeMs);

    public void OnSkipped()
    {
        waiters.WakeAll();
        Deletions?.Learn(events: null);
        Groups?.OnSkipped();
        Compactor?.OnSkipped();
    }
}
