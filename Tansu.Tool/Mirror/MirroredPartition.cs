using Tansu.Client;

namespace Tansu.Tool.Mirror;

/// <summary>A partition in both clusters, and how far it is copied. A single lane changes it at a time.</summary>
internal sealed class MirroredPartition(MirroredTopic topic, int index)
{
    public MirroredTopic Topic => topic;

    public int Index => index;

    public PartitionEnds Source { get; } = new(new TopicPartition(topic.Name, index));

    public PartitionEnds Target { get; } = new(new TopicPartition(topic.TargetName, index));

    /// <summary>Whether <see cref="PartitionEnds.Copied"/> is known for both clusters.</summary>
    public bool IsLocated { get; set; }

    /// <summary>Whether the target ends with records that are no copies. Such a partition is never changed.</summary>
    public bool HasOwnRecords { get; set; }

    /// <summary>The sum of the batches that this run has sent; null if offsets change.</summary>
    public RecordSum? Sent { get; set; }

    /// <summary>The number of records that the source still has, and that the target's retention deletes.</summary>
    public long Expiring { get; set; }

    /// <summary>The next offset to read at the source.</summary>
    public long Next => Math.Max(Source.Copied, Source.Start);
}

/// <summary>The offsets of a partition in one cluster.</summary>
internal sealed class PartitionEnds(TopicPartition name)
{
    public TopicPartition Name => name;

    /// <summary>The log start offset at the last look.</summary>
    public long Start { get; set; }

    /// <summary>The end at the last look: the source's last stable offset, or the target's high watermark.</summary>
    public long End { get; set; }

    /// <summary>The offset at which the copied records end.</summary>
    public long Copied { get; set; }
}

/// <summary>Offsets of a partition to read, up to an exclusive end.</summary>
internal sealed class OffsetRange(MirroredPartition partition, long from, long until)
{
    public MirroredPartition Partition => partition;

    public long From => from;

    public long Until => until;
}
