namespace Tansu.Client;

/// <summary>A partition of a topic.</summary>
internal sealed record TopicPartition(string Topic, int Partition)
{
    /// <summary>Orders partitions by topic name, then by number.</summary>
    public static readonly IComparer<TopicPartition> InOrder = Comparer<TopicPartition>.Create((one, other) =>
        string.CompareOrdinal(one.Topic, other.Topic) is var byTopic and not 0 ? byTopic : one.Partition.CompareTo(other.Partition));
}
