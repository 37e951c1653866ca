using Tansu.Broker.Core;
using Tansu.Domain;
using Tansu.Engine;

namespace Tansu.Web.Http;

/// <summary>A committed offset with its time, in less memory than a <see cref="GroupPosition"/>.</summary>
internal readonly record struct Commit(int Partition, long Offset, long CommitTimeMs);

/// <summary>A group's committed offsets in a topic, as read at a timestamp of the clock.</summary>
internal sealed record TopicLag(ClusterShard Shard, string Group, Topic Topic, Commit[] Offsets, long ReadAt)
{
    public long Lag { get; init; }

    public long RecordsWithoutCommit { get; init; }

    /// <summary>The time of the group's last commit or member, in milliseconds since 1970.</summary>
    public long ActiveMs { get; init; }

    /// <summary>The positions of these offsets, in a version of the topic.</summary>
    public IEnumerable<GroupPosition> PositionsIn(Topic topic) => Offsets
        .Where(one => one.Offset >= 0 && topic.Has(one.Partition))
        .Select(one => new GroupPosition(topic, one.Partition, one.Offset, one.CommitTimeMs));
}

/// <summary>Computes the lags of groups in their topics, and chooses those that get a series.</summary>
/// <remarks>
/// Groups with members come first. Stopped groups take the other places in turns, by their last commit and by the size
/// of their lag. So abandoned groups hide neither a consumer that has just crashed, nor one that is far behind.
/// </remarks>
internal sealed class LagRanking(Cluster cluster, TopicDirectory topics, long readAt)
{
    /// <summary>The most pairs of group and topic whose lag is reported.</summary>
    public const int MaxLags = 2_000;

    /// <summary>The longest group id whose lag is reported. Each line of a lag repeats the id.</summary>
    public const int MaxGroupIdLength = 512;

    /// <summary>Running groups leave these places to stopped groups that have a lag.</summary>
    private const int PlacesOfStopped = 400;

    /// <summary>An offset takes more in the state, so only archived groups can exceed the derived limit.</summary>
    private const int StateBytesPerOffset = 128;

    /// <summary>A shard that a group reads is read for the lag if this broker's state of it is older.</summary>
    private static readonly TimeSpan MaxLagAge = TimeSpan.FromSeconds(10);

    private readonly CatalogState _catalog = cluster.Catalog;
    private readonly Dictionary<Guid, (Partition[] Partitions, long Size)> _topics = [];
    private readonly HashSet<int> _read = [];
    private readonly Best _running = new(static one => one.Lag, MaxOffsets(cluster));
    private readonly Best _largest = new(static one => one.Lag, MaxOffsets(cluster));
    private readonly Best _latest = new(static one => one.Lag > 0 ? one.ActiveMs : -1, MaxOffsets(cluster));

    /// <summary>The pairs of group and topic that <see cref="Add"/> has seen.</summary>
    public int Pairs { get; private set; }

    /// <summary>Adds the lags of a group.</summary>
    public void Add(ClusterShard shard, string groupId, Group group)
    {
        var committed = group.Offsets.ToLookup(
            static one => one.Key.TopicId,
            static one => new Commit(one.Key.Partition, one.Value.Offset, one.Value.CommitTimeMs));
        var activeMs = group.Offsets.Values.Select(static one => one.CommitTimeMs).Append(group.EmptySinceMs).Max();
        foreach (var topic in GroupProgress.TopicsOf(group, _catalog))
        {
            Pairs++;
            var one = new TopicLag(shard, groupId, topic, [.. committed[topic.Id]], readAt) { ActiveMs = activeMs };
            Keep(
                group.Kind.IsShare ? one with { Lag = ShareLag(group, topic) } : Measure(one, topic),
                hasMembers: !group.Members.IsEmpty);
        }
    }

    /// <summary>Adds the current lags of offsets that were read earlier. Share groups are never archived.</summary>
    public void AddKnown(IEnumerable<TopicLag> known)
    {
        foreach (var one in known)
        {
            if (one.Offsets.Length > 0 && _catalog.TopicsById.TryGetValue(one.Topic.Id, out var topic))
            {
                Keep(Measure(one, topic), hasMembers: false);
            }
        }
    }

    /// <summary>Returns the lags that get a series, the largest first.</summary>
    public TopicLag[] Choose()
    {
        var stopped = _latest.All.Select(static (one, place) => (one, place))
            .Concat(_largest.All.Select(static (one, place) => (one, place)))
            .OrderBy(static pair => pair.place)
            .Select(static pair => pair.one)
            .Distinct<TopicLag>(ReferenceEqualityComparer.Instance)
            .ToLookup(static one => one.Lag > 0);
        var running = _running.All.Skip(MaxLags - PlacesOfStopped);
        var offsets = 0L;
        return
        [
            .. _running.All.Take(MaxLags - PlacesOfStopped)
                .Concat(stopped[true].Take(PlacesOfStopped))
                .Concat(running)
                .Concat(stopped[true].Skip(PlacesOfStopped))
                .Concat(stopped[false])
                .Take(MaxLags)
                .TakeWhile(one => (offsets += one.Offsets.Length) <= MaxOffsets(cluster))
                .Order(_largest.All.Comparer),
        ];
    }

    private static long MaxOffsets(Cluster cluster) => cluster.StateBudget.CapacityBytes / StateBytesPerOffset;

    private void Keep(TopicLag one, bool hasMembers)
    {
        if (one.Group.Length > MaxGroupIdLength)
        {
            return;
        }

        if (hasMembers)
        {
            _running.Add(one);
        }
        else
        {
            _largest.Add(one);
            _latest.Add(one);
        }
    }

    private TopicLag Measure(TopicLag one, Topic topic)
    {
        var (partitions, size) = EndsOf(topic);
        var lag = 0L;
        foreach (var position in one.PositionsIn(topic))
        {
            var partition = partitions[position.Partition];
            lag += position.LagIn(partition);
            size -= partition.HighWatermark - partition.LogStartOffset;
        }

        return one with { Lag = lag, RecordsWithoutCommit = size };
    }

    private long ShareLag(Group group, Topic topic) =>
        GroupProgress.PositionsIn(group, topic).Sum(one => one.LagIn(EndsOf(topic).Partitions[one.Partition]));

    /// <summary>Looks at each topic once, since thousands of groups may each read one of its partitions.</summary>
    private (Partition[] Partitions, long Size) EndsOf(Topic topic)
    {
        if (!_topics.TryGetValue(topic.Id.Value, out var known))
        {
            Partition[] all = [.. Enumerable.Range(0, topic.PartitionCount).Select(index => Find(topic, index))];
            _topics[topic.Id.Value] = known = (all, all.Sum(static one => one.HighWatermark - one.LogStartOffset));
        }

        return known;
    }

    private Partition Find(Topic topic, int index)
    {
        var shard = cluster.ShardOf(topic, index);
        if (_read.Add(shard.Index))
        {
            // The broker may have no other reason to read the shard. The next request gets the result.
            _ = topics.CatchUpAsync(MaxLagAge, [shard]).AsTask();
        }

        return shard.Partition(new(topic.Id, index));
    }

    /// <summary>Keeps the lags with the highest scores, within the limits of series and of offsets.</summary>
    private sealed class Best(Func<TopicLag, long> scoreOf, long maxOffsets)
    {
        private long _offsets;

        public SortedSet<TopicLag> All { get; } = new(Comparer<TopicLag>.Create((left, right) =>
            scoreOf(left) != scoreOf(right) ? scoreOf(right).CompareTo(scoreOf(left))
            : left.Group != right.Group ? string.CompareOrdinal(left.Group, right.Group)
            : string.CompareOrdinal(left.Topic.Name, right.Topic.Name)));

        public void Add(TopicLag one)
        {
            if (All.Add(one))
            {
                _offsets += one.Offsets.Length;
            }

            while (All.Count > MaxLags || _offsets > maxOffsets)
            {
                var last = All.Max!;
                _offsets -= last.Offsets.Length;
                All.Remove(last);
            }
        }
    }
}
