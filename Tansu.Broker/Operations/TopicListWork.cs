using Tansu.Adapters.Stores;
using Tansu.Broker.Access;
using Tansu.Broker.Leaders;
using Tansu.Broker.Requests;
using Tansu.Client.Operations;
using Tansu.Domain;
using Tansu.Engine.Groups;
using Tansu.Engine.Lag;

namespace Tansu.Broker.Operations;

/// <summary>Reads a page of the topics, with their sizes and their last use.</summary>
internal sealed class TopicListWork(
    ClusterAccess access, TopicAccess topics, ISurveyor? surveyor, RequestContext context)
    : ListWork(topics, surveyor, context)
{
    /// <summary>If the store does not respond in this time, the last known topics and sizes will do.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(1.5);

    private readonly Dictionary<Guid, LastUse> _uses = [];

    /// <inheritdoc cref="ReadTopicPage"/>
    public async Task<ListPage<TopicRow>> ReadAsync(ReadTopicPage read)
    {
        var page = new NamePage<Topic>(read.After, read.Count, this);
        var catchingUp = Task.WhenAll(
            TopicDirectory.CatchUpCatalogAsync(), TopicDirectory.CatchUpAsync(TimeSpan.Zero, Cluster.Shards).AsTask());
        await ((Task)catchingUp).WaitAsync(Patience, TimeProvider, Context.ClientGone)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        foreach (var topic in TopicDirectory.All)
        {
            if (page.Wants(topic.Name) && MayDescribe(ResourceType.Topic, topic.Name))
            {
                page.Add(topic.Name, topic);
            }

            await PaceAsync();
        }

        if (read.WithUse)
        {
            Topic[] ordinary = [.. page.Values.Where(static topic => !InternalTopics.IsInternal(topic.Name))];
            Array.ForEach(
                ordinary, topic => _uses[topic.Id.Value] = Uses.ofTopic(topic.CreatedAtMs, LakeRules.hasTable(topic)));
            await AskFetchesAsync();
            await AddReadersAsync(ordinary);
            await AddAppendsAsync(ordinary);
        }

        // The rows take a look at each partition, which is too much work for a thread that receives requests.
        await Task.Yield();
        var leaders = new PartitionLeaders(topics, access.RolesFor(Context));
        var showsSizes = MayDescribe(ResourceType.Cluster, name: null);
        return await page.FinishAsync(Context, topic => new TopicRow(
            topic.Name,
            topic.Id.Value,
            InternalTopics.IsInternal(topic.Name),
            topic.PartitionCount,
            leaders.ReplicasOf(topic, 0).Length,
            showsSizes && Cluster.Catalog.TopicsById.ContainsKey(topic.Id) ? BytesOf(topic) : null,
            _uses.TryGetValue(topic.Id.Value, out var use) ? ReportOf(use, [topic.Name]) : null));
    }

    private static long NamedAtMs(string name) =>
        name.Split('/') is [_, var log, _] && DataObjectName.TryGetTime(log, name, out var timeMs) ? timeMs : 0;

    private long BytesOf(Topic topic) =>
        Enumerable.Range(0, topic.PartitionCount).Sum(index => PartitionModule.sizeBytes(PartitionOf(topic, index)));

    private void Add(Guid topicId, LastUse use)
    {
        if (_uses.TryGetValue(topicId, out var known))
        {
            _uses[topicId] = Uses.later(known, use);
        }
    }

    /// <summary>Adds all groups, even those that ACLs hide from the client, who learns only a time.</summary>
    private async Task AddReadersAsync(Topic[] listed)
    {
        var ids = listed.ToDictionary(static topic => topic.Name, static topic => topic.Id.Value);
        var owned = listed
            .SelectMany(static topic => Uses.streamsOwnersOf(topic.Name), static (topic, owner) => (topic, owner))
            .ToLookup(static one => one.owner, static one => one.topic.Id.Value);
        var deadLetterTopics = Uses.deadLetterTopics(Cluster.Catalog.GroupConfigs);
        await ScanGroupsAsync((groupId, group) =>
        {
            var ofGroup = Uses.ofGroup(group);
            if (deadLetterTopics.Remove(groupId, out var name))
            {
                Add(ids.GetValueOrDefault(name), ofGroup);
            }

            foreach (var (topicId, use) in Uses.ofOffsets(group))
            {
                Add(topicId, use);
            }

            foreach (var topicId in Uses.subscriptions(group).Select(ids.GetValueOrDefault).Concat(owned[groupId]))
            {
                Add(topicId, ofGroup);
            }
        });

        // The remaining groups are configured, and may start at any time.
        foreach (var name in deadLetterTopics.Values)
        {
            Add(ids.GetValueOrDefault(name), Uses.undated);
        }
    }

    private async Task AddAppendsAsync(Topic[] listed)
    {
        var inEntries = new Dictionary<(int Shard, Guid TopicId), long>();
        foreach (var topic in listed)
        {
            for (var index = 0; index < topic.PartitionCount; index++)
            {
                var append = Uses.lastAppend(NamedAtMs, PartitionOf(topic, index));
                if (append.IsKnown)
                {
                    Add(topic.Id.Value, append.known);
                }
                else
                {
                    var key = (Cluster.ShardOf(topic, index).Index, topic.Id.Value);
                    inEntries[key] = Math.Max(inEntries.GetValueOrDefault(key), append.entryNumber);
                }

                await PaceAsync();
            }
        }

        var byShard = inEntries.GroupBy(static one => one.Key.Shard).ToArray();
        try
        {
            var times = await Task.WhenAll(byShard.Select(ofShard => EntryTimes.ReadAsync(
                Cluster.Shards[ofShard.Key], ofShard.Select(static one => one.Value), Context.ClientGone)));
            foreach (var (ofShard, byEntry) in byShard.Zip(times))
            {
                foreach (var (key, entry) in ofShard)
                {
                    Add(key.TopicId, Uses.by(byEntry[entry]));
                }
            }
        }
        catch (Exception failure) when (Errors.IsStoreAway(failure))
        {
            throw StoreUnavailable();
        }
    }
}
