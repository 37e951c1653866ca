using Tansu.Broker.Access;
using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Client.Operations;
using Tansu.Domain;

namespace Tansu.Broker.Operations;

/// <summary>Reads a page of the groups or of the transactional ids.</summary>
internal sealed class CoordinatorListWork(BrokerAccess common, ISurveyor? surveyor, RequestContext context)
    : ListWork(common, surveyor, context)
{
    /// <summary>The topics by id; null for those that do not count as lag.</summary>
    private readonly Dictionary<Guid, Topic?> _counted = [];

    /// <inheritdoc cref="ReadTransactionPage"/>
    public async Task<ListPage<string>> ReadAsync(ReadTransactionPage read)
    {
        var page = new NamePage<string>(read.After, read.Count, this);
        await ScanAsync(ArchiveKind.Transactions, row =>
        {
            if (row is ArchiveRow.OfTransaction { transactionalId: var id }
                && page.Wants(id)
                && MayDescribe(ResourceType.TransactionalId, id))
            {
                page.Add(id, id);
            }
        });
        return await page.FinishAsync(Context, static id => id);
    }

    /// <inheritdoc cref="ReadGroupPage"/>
    public async Task<ListPage<GroupRow>> ReadAsync(ReadGroupPage read)
    {
        var page = new NamePage<GroupRow>(read.After, read.Count, this);
        var listsAll = MayDescribe(ResourceType.Cluster, name: null);
        if (read.WithFetches)
        {
            await AskFetchesAsync();
        }

        await ScanGroupsAsync((id, group) =>
        {
            if (!page.Wants(id))
            {
                return;
            }

            var mayDescribe = MayDescribe(ResourceType.Group, id);
            var lag = read.WithLag && mayDescribe ? LagOf(group, read.Topic) : null;
            if ((listsAll || mayDescribe) && (read.Topic is null || lag is not null))
            {
                var (type, state) = (GroupKinds.typeName(group), GroupKinds.stateName(group));
                var use = ReportOf(Uses.ofGroup(group), AssignedTopics(group));
                page.Add(id, new(id, type, state, group.ProtocolType ?? "", lag, use));
            }
        });
        return await page.FinishAsync(Context, static row => row);
    }

    private IEnumerable<string> AssignedTopics(Group group) =>
        Uses.assignedTopics(group).Select(id => TopicDirectory.Find(byId: true, id, name: null)?.Name).OfType<string>();

    private long? LagOf(Group group, string? onlyTopic)
    {
        long? total = null;
        foreach (var position in GroupProgress.PositionsOf(group, id => Counted(id.Value, onlyTopic)))
        {
            total = (total ?? 0) + position.LagIn(PartitionOf(position.Topic, position.Partition));
        }

        return total;
    }

    private Topic? Counted(Guid id, string? onlyTopic)
    {
        if (!_counted.TryGetValue(id, out var topic))
        {
            topic = TopicDirectory.Find(byId: true, id, name: null);
            var counts = topic is not null
                && (onlyTopic is null || topic.Name == onlyTopic)
                && MayDescribe(ResourceType.Topic, topic.Name);
            topic = counts ? topic : null;
            _counted[id] = topic;
        }

        return topic;
    }
}
