using Tansu.Broker.Access;
using Tansu.Broker.Leaders;
using Tansu.Broker.Requests;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// DescribeLogDirs (API key 35, KIP-113). Version 2 is flexible, 3 brought a top-level error, 4 the sizes of the
/// directory (unknown here: -1), 5 whether it takes new partitions. The store is the only directory. Each broker
/// describes the partitions that it leads, and tools add up the replies of all brokers.
/// </summary>
internal sealed class DescribeLogDirsHandler(ClusterAccess clusterAccess, TopicAccess topicAccess)
    : Handler<DescribeLogDirsRequest, DescribeLogDirsResponse>
{
    public override async ValueTask<DescribeLogDirsResponse?> HandleAsync(
        RequestContext context,
        DescribeLogDirsRequest request)
    {
        var (admin, denied) = clusterAccess.EnterCluster(context, Operation.Describe);
        if (admin is null)
        {
            return new DescribeLogDirsResponse { ErrorCode = denied };
        }

        if (request.Topics is { } named)
        {
            await clusterAccess.CatchUpCatalogForAsync(
                from topic in named
                from partition in topic.Partitions
                select (topic.Topic, partition));
        }

        // If the store does not answer, the last known sizes will do: they are never exact.
        await admin.Topics.CatchUpAsync(TimeSpan.Zero, admin.Cluster.Shards);
        IEnumerable<(Topic? Topic, IEnumerable<int> Partitions)> wanted = request.Topics is null
            ? admin.Cluster.Catalog.TopicsByName.Values.Select(static topic => ((Topic?)topic, Enumerable.Range(0, topic.PartitionCount)))
            : request.Topics.Select(topic => (admin.Topics.Find(topic.Topic), topic.Partitions.AsEnumerable()));
        await clusterAccess.Messages.HoldResponseAsync(context, wanted.Select(static one => (1L + one.Partitions.Count()) * MessageBudget.ItemBytes));
        var leaders = new PartitionLeaders(topicAccess, clusterAccess.RolesFor(context));
        var nodeId = clusterAccess.ListedNodeId(context);
        var topics = new List<DescribeLogDirsResponse.DescribeLogDirsTopic>();
        foreach (var (topic, partitions) in wanted)
        {
            if (topic is not null
                && Describe(topic, partitions, leaders, nodeId) is { Partitions.Length: > 0 } described)
            {
                topics.Add(described);
            }
        }

        var directory = new DescribeLogDirsResponse.DescribeLogDirsResult { LogDir = admin.StoreDescription, Topics = [.. topics] };
        return new DescribeLogDirsResponse { Results = [directory] };
    }

    private DescribeLogDirsResponse.DescribeLogDirsTopic Describe(Topic topic, IEnumerable<int> partitions, PartitionLeaders leaders, int nodeId) => new()
    {
        Name = topic.Name,
        Partitions = [.. partitions
            .Where(partition => topic.Has(partition) && leaders.Of(topic, partition) == nodeId)
            .Select(partition => new DescribeLogDirsResponse.DescribeLogDirsPartition
            {
                PartitionIndex = partition,
                PartitionSize = PartitionModule.sizeBytes(topicAccess.ShardOf(topic, partition).Partition(new TopicPartition(topic.Id, partition))),
            })],
    };
}
