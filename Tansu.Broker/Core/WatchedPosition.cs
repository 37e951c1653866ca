using Tansu.Domain;
using Tansu.Engine;

namespace Tansu.Broker.Core;

/// <summary>A group's position, which changes only under the lock of <see cref="LagWatch"/>.</summary>
internal sealed class WatchedPosition(Topic topic, ClusterShard shard, TopicPartition key)
{
    public Topic Topic => topic;

    public ClusterShard Shard => shard;

    public TopicPartition Key => key;

    public required LagPosition Position { get; set; }

    /// <summary>The committed offset in the last sample, which may be below the log start offset.</summary>
    public long Committed { get; set; }

    /// <summary>The committed offset of a running group; null for a stopped one.</summary>
    public ExpiryPosition? Unread { get; set; }

    /// <summary>Whether any of the unread offsets is left. Retention may have deleted them all.</summary>
    public bool HasRecords { get; set; }

    public long Rank { get; set; }

    /// <summary>Whether the group has members, or has lately had some.</summary>
    public bool CanStall { get; set; }

    /// <summary>Whether later calls find this object, so that a search in the background is of use.</summary>
    public bool IsKept { get; set; }

    /// <summary>The chunk that awaits a search, and since when; null if no search is due.</summary>
    public (long Place, long AtMs)? Due { get; set; }
}
