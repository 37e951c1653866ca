using System.Collections.Immutable;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Groups;

/// <summary>
/// Remembers the newest deletions of groups and offsets in one shard, which <see cref="GroupRecords"/> shows as
/// tombstones. It does so also without readers, since a reader may come back after a pause, or from another broker.
/// Safe to use from any thread.
/// </summary>
/// <param name="current">Returns the shard's newest committed state.</param>
/// <param name="nameOf">Returns the name of a topic, also while it is being deleted; null if it is gone.</param>
/// <param name="maxBytes">The memory above which the oldest deletions go. Those of one entry always fit.</param>
public sealed class GroupDeletions(Func<Published<ShardState>> current, Func<TopicId, string?> nameOf, long maxBytes)
{
    private readonly Lock _lock = new();
    private readonly Queue<Deletion> _kept = [];
    private ImmutableDictionary<string, Group> _groups = current().State.Groups;
    private long _keptBytes;
    private long _lastNumber;

    /// <summary>Notes the deletions that have led to the newest state.</summary>
    /// <param name="events">The events since the state before; null to compare all groups.</param>
    public void Learn(IReadOnlyList<ShardEvent>? events)
    {
        lock (_lock)
        {
            LearnLocked(current(), events);
        }
    }

    /// <summary>Returns the newest state, and the deletions after a number that have led to it.</summary>
    /// <param name="number">The last deletion that the caller has; 0 for none.</param>
    /// <param name="firstKept">The number of the oldest deletion that is still remembered.</param>
    internal (Published<ShardState> Published, List<Deletion> Deletions) After(long number, out long firstKept)
    {
        lock (_lock)
        {
            var published = current();
            LearnLocked(published, events: null);
            firstKept = _lastNumber + 1 - _kept.Count;
            return (published, number == _lastNumber ? [] : [.. _kept.Where(kept => kept.Number > number)]);
        }
    }

    /// <summary>The groups from which the events may have deleted something; null for none.</summary>
    private static IEnumerable<string>? Touched(
        IReadOnlyList<ShardEvent> events, ImmutableDictionary<string, Group> groups)
    {
        HashSet<string>? touched = null;
        for (var index = 0; index < events.Count; index++)
        {
            if (events[index].IsTopicRemoved)
            {
                return groups.Keys;
            }

            if (events[index] is ShardEvent.GroupChanged changed
                && (changed.@event.IsGroupDeleted || changed.@event.IsOffsetsDeleted))
            {
                (touched ??= new(StringComparer.Ordinal)).Add(changed.groupId);
            }
        }

        return touched;
    }

    private void LearnLocked(Published<ShardState> published, IReadOnlyList<ShardEvent>? events)
    {
        var before = _groups;
        _groups = published.State.Groups;
        if (ReferenceEquals(before, _groups)
            || (events is null ? before.Keys : Touched(events, before)) is not { } touched)
        {
            return;
        }

        // With an archive, a deleted group leaves a tombstone in the state. So a missing one was archived.
        var hasArchive = ArchiveRules.has(ArchiveKind.Groups, published.State);
        var lastOlder = _lastNumber;
        foreach (var groupId in touched)
        {
            if (before.TryGetValue(groupId, out var old) && (!hasArchive || _groups.ContainsKey(groupId)))
            {
                Compare(groupId, old, _groups.GetValueOrDefault(groupId, GroupModule.initial), published.TimeMs);
            }
        }

        while (_lastNumber > lastOlder && _keptBytes > maxBytes && _kept.Peek().Number <= lastOlder)
        {
            _keptBytes -= _kept.Dequeue().Bytes;
        }

        Invariant.Require(_kept.Count >= _lastNumber - lastOlder, "the deletions of one entry are all remembered");
    }

    private void Compare(string groupId, Group old, Group now, long timeMs)
    {
        if (ReferenceEquals(old, now))
        {
            return;
        }

        var gone = ReferenceEquals(old.Offsets, now.Offsets)
            ? []
            : old.Offsets.Keys.Where(key => !now.Offsets.ContainsKey(key));
        (TopicPartition, string?)[] offsets = [.. gone.Select(key => (key, nameOf(key.TopicId)))];
        var isWhole = GroupModule.isForgotten(now) && !GroupModule.isForgotten(old);
        if (isWhole || offsets.Length > 0)
        {
            var deletion = new Deletion(++_lastNumber, groupId, offsets, isWhole, timeMs);
            _kept.Enqueue(deletion);
            _keptBytes += deletion.Bytes;
        }
    }

    /// <summary>Offsets that a group has lost, and with <c>IsWhole</c> the group itself.</summary>
    internal sealed record Deletion(
        long Number, string GroupId, (TopicPartition Partition, string? Topic)[] Offsets, bool IsWhole, long TimeMs)
    {
        /// <summary>The memory of the deletion, and of its tombstones while the topic is read.</summary>
        public long Bytes => (2L * GroupId.Length) + (192L * (Offsets.Length + 1));
    }
}
