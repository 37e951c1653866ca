using Microsoft.FSharp.Collections;
using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Housekeeping;
using Tansu.Engine.Lake;
using Tansu.Engine.Work;
using Tansu.Lake.Writing;

namespace Tansu.Broker.Access;

/// <summary>Finds topics for a request, and gives the shards and configurations of topics that it has found.</summary>
internal class TopicAccess(BrokerAccess common) : CatalogAccess(common)
{
    /// <inheritdoc cref="Cluster.DataStore"/>
    public DataStoreKeeper? DataStore => Cluster.DataStore;

    /// <summary>The leader epoch of every partition.</summary>
    public int LeaderEpoch => RememberedIds.leaderEpoch(Cluster.Catalog.EpochStarts);

    /// <summary>The offset at which a leader epoch ends in a partition.</summary>
    public long EndOfEpoch(Topic topic, int partition, int epoch)
    {
        var key = new TopicPartition(topic.Id, partition);
        return RememberedIds.endOfEpoch(
            Cluster.Catalog.EpochStarts, epoch, key, ShardOf(topic, partition).Partition(key).HighWatermark);
    }

    /// <summary>Finds a topic by name in the newest catalog that this broker knows.</summary>
    public (Topic? Topic, ErrorCode Error) FindTopic(RequestContext context, Operation operation, string? name) =>
        FindTopic(context, operation, byId: false, default, name);

    /// <summary>Finds a topic by id or by name in the newest catalog that this broker knows.</summary>
    public (Topic? Topic, ErrorCode Error) FindTopic(
        RequestContext context, Operation operation, bool byId, Guid topicId, string? name)
    {
        var topic = TopicDirectory.Find(byId, topicId, name);
        if (topic is null && byId)
        {
            return (null, ErrorCode.UnknownTopicId);
        }

        // Check the name even if there is no such topic, as Kafka does: the error must not tell which topics exist.
        var error = Check(context, operation, ResourceType.Topic, topic?.Name ?? name);
        return error != ErrorCode.None ? (null, error)
            : topic is null ? (null, ErrorCode.UnknownTopicOrPartition)
            : (topic, ErrorCode.None);
    }

    /// <summary>Lists the topics that the client may see.</summary>
    public IEnumerable<Topic> Topics(RequestContext context, Operation operation) =>
        TopicDirectory.All.Where(topic => Allows(context, operation, ResourceType.Topic, topic.Name));

    /// <summary>Whether the client may know of a topic.</summary>
    public bool MayDescribe(RequestContext context, string topic) =>
        Allows(context, Operation.Describe, ResourceType.Topic, topic);

    /// <summary>Whether the client may see the ids of other clients.</summary>
    public bool MayListClients(RequestContext context) =>
        Allows(context, Operation.DescribeConfigs, ResourceType.Cluster, name: null);

    /// <summary>Finds a group, with those of its topics that the client may describe.</summary>
    public async Task<(Group? Group, Topic[] Topics, ErrorCode Error)> FindReaderAsync(
        RequestContext context, string groupId)
    {
        var error = Check(context, Operation.Describe, ResourceType.Group, groupId);
        var shard = Cluster.ShardOf(groupId);
        if (error != ErrorCode.None
            || !await TopicDirectory.CatchUpAsync(TimeSpan.Zero, [shard])
            || await Cluster.FindGroupAsync(groupId) is not { } group)
        {
            return (null, [], error);
        }

        Topic[] topics = [.. GroupProgress.TopicsOf(group, Cluster.Catalog)
            .Where(topic => MayDescribe(context, topic.Name))];
        var others = topics.SelectMany(Cluster.ShardsOf).Where(other => other.Index != shard.Index);
        return (group, await TopicDirectory.CatchUpAsync(TimeSpan.Zero, others) ? topics : [], error);
    }

    /// <summary>Whether a group's rejoin could skip records of a topic that the client may not read.</summary>
    public bool CouldSkipHiddenRecords(RequestContext context, Group group) => (
        from name in GroupRejoin.topicsOfMembers(@group)
        let topic = Cluster.Catalog.TopicsByName.GetValueOrDefault(name)
        where topic is not null && !Allows(context, Operation.Read, ResourceType.Topic, name)
        from index in Enumerable.Range(0, topic.PartitionCount)
        let key = new TopicPartition(topic.Id, index)
        select GroupRejoin.couldSkip(@group, key, Cluster.ShardOf(topic, index).Partition(key))).Contains(true);

    /// <inheritdoc cref="WorkBudget.Lookups"/>
    public LookupBudget Lookups => Cluster.Work.Lookups;

    /// <summary>Looks at the tables of the topics that the client may see, in the order of their names.</summary>
    public async Task<TableHealth[]> TablesAsync(RequestContext context, Operation operation)
    {
        Topic[] topics = [.. TableHealth.TopicsOf(Cluster.Catalog)
            .Where(topic => Allows(context, operation, ResourceType.Topic, topic.Name))
            .OrderBy(static topic => topic.Name, StringComparer.Ordinal)];
        await TopicDirectory.CatchUpAsync(TimeSpan.Zero, topics.SelectMany(Cluster.ShardsOf));
        var tables = Array.ConvertAll(topics, topic => Cluster.TableOf(topic, NowMs));
        await TableLocations.ReadAsync(Cluster.Lake, tables, TimeProvider);
        return tables;
    }

    /// <inheritdoc cref="Cluster.PreviewAsync"/>
    public async Task<T> PreviewAsync<T>(
        RequestContext context, Topic topic, TableConfig config, Func<TableSample, T> show)
    {
        await TopicDirectory.CatchUpAsync(TimeSpan.Zero, Cluster.ShardsOf(topic));
        return await Cluster.PreviewAsync(
            topic, config, subject => MayReadSubject(context, subject), show, context.ClientGone);
    }

    /// <summary>A topic's own configurations, and the cluster's defaults for the others.</summary>
    public FSharpMap<string, string> AllConfigsOf(Topic topic) => Catalog.configsOf(Cluster.Catalog, topic);

    /// <summary>
    /// Whether this broker knows a topic with all of these partitions; if not, its catalog may be behind.
    /// </summary>
    public bool Knows<T>(string topic, T[] partitions, Func<T, int> indexOf) =>
        Knows(false, default, topic, partitions, indexOf);

    /// <inheritdoc cref="Knows{T}(string, T[], Func{T, int})"/>
    public bool Knows<T>(bool byId, Guid topicId, string? name, T[] partitions, Func<T, int> indexOf)
    {
        if (TopicDirectory.Find(byId, topicId, name) is not { } topic)
        {
            return false;
        }

        foreach (var partition in partitions)
        {
            if (!topic.Has(indexOf(partition)))
            {
                return false;
            }
        }

        return true;
    }

    /// <summary>Whether this broker knows a topic; if not, its catalog may be behind.</summary>
    public bool Knows(bool byId, Guid topicId, string? name) => TopicDirectory.Find(byId, topicId, name) is not null;

    /// <summary>The shard of a partition. A request was allowed to find the topic before.</summary>
    public ClusterShard ShardOf(Topic topic, int partition) => Cluster.ShardOf(topic, partition);

    /// <inheritdoc cref="TopicDirectory.ConfigsOf"/>
    public TopicSettings ConfigsOf(Topic topic) => TopicDirectory.ConfigsOf(topic);

    /// <summary>All configurations of a topic, as DescribeConfigs shows them.</summary>
    public IEnumerable<DescribedConfig> DescribeConfigs(Topic topic, IEnumerable<ConfigDefinition>? only = null) =>
        DescribedConfig.OfTopic(Cluster.Catalog, topic, only ?? TopicConfig.definitions);

    /// <inheritdoc cref="TopicDirectory.CatchUpAsync"/>
    public ValueTask<bool> CatchUpAsync(TimeSpan maxAge, IEnumerable<ClusterShard> shards) =>
        TopicDirectory.CatchUpAsync(maxAge, shards);

    /// <summary>
    /// Learns what other brokers have appended to these partitions. False if the store did not answer in time.
    /// </summary>
    public ValueTask<bool> CatchUpAsync(IEnumerable<(string Topic, int Partition)> partitions) => CatchUpAsync(
        TimeSpan.Zero,
        from wanted in partitions
        let topic = TopicDirectory.Find(wanted.Topic)
        where topic is not null && topic.Has(wanted.Partition)
        select Cluster.ShardOf(topic, wanted.Partition));

    /// <summary>Deletes topics with their records. The handler has looked up each of them to delete it.</summary>
    /// <exception cref="InvalidOperationException">The request has no permission to change anything.</exception>
    public Task<TopicReply[]> DeleteTopicsAsync(RequestContext context, TopicReference[] topics, TimeSpan timeout)
    {
        RequireChange(context);
        return Cluster.DeleteTopicsAsync(topics, timeout, (command, time) => SubmitAsync(context, command, time));
    }
}
