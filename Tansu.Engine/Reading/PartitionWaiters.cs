using Tansu.Domain;

namespace Tansu.Engine.Reading;

/// <summary>Wakes fetches that wait for partitions to grow (long polls).</summary>
public sealed class PartitionWaiters : ChangeWaiters<TopicPartition>
{
    /// <summary>Wakes all requests that wait for a partition which one of the events changes.</summary>
    public void Wake(IReadOnlyList<ShardEvent> events)
    {
        for (var index = 0; index < events.Count; index++)
        {
            switch (events[index])
            {
                case ShardEvent.BatchAppended appended:
                    Wake(appended.batch.Partition);
                    break;
                case ShardEvent.MarkerAppended marked:
                    Wake(marked.marker.Partition);
                    break;
                case ShardEvent.LogStartOffsetAdvanced advanced:
                    Wake(advanced.partition);
                    break;
                case ShardEvent.GroupChanged { @event: GroupEvent.ShareChanged { change: ShareEvent.Settled settled } }:
                    Wake(settled.partition);
                    break;
                case ShardEvent.TopicRemoved removed:
                    WakeWhere(partition => partition.TopicId.Value == removed.topicId.Value);
                    break;
            }
        }
    }
}
