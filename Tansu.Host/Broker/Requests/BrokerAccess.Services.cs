using Serilog;
using Tansu.Adapters;
using Tansu.Adapters.Groups;
using Tansu.Adapters.Log;
using Tansu.Adapters.Nodes;
using Tansu.Adapters.Reading;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Host.Configs;
using Tansu.Host.Fetching;
using Tansu.Host.Handlers;
using Tansu.Host.Login;
using Tansu.Host.Quotas;

namespace Tansu.Host.Requests;

/// <content>
/// The parts of the broker that need no operation: settings, nodes, catch-up with other brokers, and what belongs to a
/// topic that the request has found.
/// </content>
internal sealed partial class BrokerAccess
{
    /// <summary>
    /// The greatest age of the catalog for requests about nodes and topics. Clients send them seldom, and rely on the
    /// reply for minutes.
    /// </summary>
    private static readonly TimeSpan CatalogAgeToTell = TimeSpan.FromSeconds(1);

    /// <inheritdoc cref="Broker.Settings"/>
    public BrokerSettings Settings => broker.Settings;

    /// <inheritdoc cref="Broker.Log"/>
    public ILogger Log => broker.Log;

    /// <inheritdoc cref="Broker.TimeProvider"/>
    public TimeProvider TimeProvider => broker.TimeProvider;

    /// <inheritdoc cref="Broker.NowMs"/>
    public long NowMs => broker.NowMs;

    /// <inheritdoc cref="Broker.FetchSessions"/>
    public FetchSessions FetchSessions => broker.FetchSessions;

    /// <inheritdoc cref="Broker.Logins"/>
    public Authenticator Logins => broker.Logins;
    /// <inheritdoc cref="QuotaManager.Index"/>
    public QuotaIndex Quotas => broker.Quotas.Index;

    /// <inheritdoc cref="Broker.FetchBudget"/>
    public ByteBudget FetchBudget => broker.FetchBudget;

    /// <inheritdoc cref="Broker.Messages"/>
    public MessageBudget Messages => broker.Messages;

    /// <inheritdoc cref="Broker.DepartedMembers"/>
    public DepartedMembers DepartedMembers => broker.DepartedMembers;

    /// <inheritdoc cref="Cluster.ClusterId"/>
    public string ClusterId => broker.Cluster.ClusterId;

    /// <inheritdoc cref="Cluster.Self"/>
    public Node Self => broker.Cluster.Self;

    /// <summary>The node whose groups, transactions and partitions a request lists.</summary>
    public int ListedNodeId(RequestContext context) => context.Connection.ListedNodeId ?? Self.Id;

    /// <inheritdoc cref="Broker.Produced"/>
    public RecordTraffic Produced => broker.Produced;

    /// <inheritdoc cref="Broker.Fetched"/>
    public RecordTraffic Fetched => broker.Fetched;

    /// <inheritdoc cref="Cluster.Nodes"/>
    public LiveNodes Nodes => broker.Cluster.Nodes;

    /// <summary>The live nodes with the addresses that the client of a request is told.</summary>
    public LiveNodes NodesFor(RequestContext context)
    {
        var nodes = broker.Cluster.NodesBehind(context.Connection.Listener);
        broker.LocalhostWarning.Check(context.Connection, nodes);
        return nodes;
    }

    /// <inheritdoc cref="Cluster.Waiters"/>
    public PartitionWaiters Waiters => broker.Cluster.Waiters;

    /// <inheritdoc cref="Cluster.ProducerIdExpirationMs"/>
    public long ProducerIdExpirationMs => broker.Cluster.ProducerIdExpirationMs;

    /// <summary>The shard of a partition. A request was allowed to find the topic before.</summary>
    public ClusterShard ShardOf(Topic topic, int partition) => broker.Cluster.ShardOf(topic, partition);

    /// <summary>Whether a topic that a request found before is still in the catalog.</summary>
    public bool StillHas(Topic topic) => broker.Cluster.Catalog.TopicsById.ContainsKey(topic.Id);

    /// <inheritdoc cref="Broker.ConfigsOf"/>
    public TopicSettings ConfigsOf(Topic topic) => broker.ConfigsOf(topic);

    /// <summary>All configurations of a topic, as DescribeConfigs shows them.</summary>
    public IEnumerable<DescribedConfig> DescribeConfigs(Topic topic) => DescribedConfig.OfTopic(broker.Cluster.Catalog, topic);

    /// <summary>
    /// Submits a command to the catalog. The handler has called <see cref="Check"/> for each resource in the command.
    /// </summary>
    /// <exception cref="InvalidOperationException">The request has no permission to change anything.</exception>
    public Task<CatalogReply> SubmitAsync(RequestContext context, CatalogCommand command, TimeSpan timeout)
    {
        RequireChange(context);
        return broker.Cluster.SubmitAsync(command, timeout);
    }

    /// <summary>Deletes topics with their records. The handler has looked up each of them to delete it.</summary>
    /// <exception cref="InvalidOperationException">The request has no permission to change anything.</exception>
    public Task<TopicReply[]> DeleteTopicsAsync(RequestContext context, TopicReference[] topics, TimeSpan timeout)
    {
        RequireChange(context);
        return broker.Cluster.DeleteTopicsAsync(topics, timeout);
    }

    /// <summary>Takes a new id for an idempotent producer.</summary>
    /// <exception cref="InvalidOperationException">The request has no permission to write.</exception>
    public ValueTask<long> NextProducerIdAsync(RequestContext context)
    {
        RequireChange(context);
        return broker.Cluster.ProducerIds.NextAsync(broker.Settings.AdminTimeout);
    }

    /// <summary>
    /// The name of a topic in the records of __consumer_offsets. As in Kafka, a client that may read these records
    /// learns all names in them.
    /// </summary>
    public string? NameInOffsets(TopicId topicId) => broker.FindTopic(byId: true, topicId.Value, name: null)?.Name;

    /// <summary>
    /// Whether this broker knows a topic with all of these partitions; if not, its catalog may be behind.
    /// </summary>
    public bool Knows<T>(string topic, T[] partitions, Func<T, int> indexOf) => Knows(false, default, topic, partitions, indexOf);

    /// <inheritdoc cref="Knows{T}(string, T[], Func{T, int})"/>
    public bool Knows<T>(bool byId, Guid topicId, string? name, T[] partitions, Func<T, int> indexOf)
    {
        if (broker.FindTopic(byId, topicId, name) is not { } topic)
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
    public bool Knows(bool byId, Guid topicId, string? name) => broker.FindTopic(byId, topicId, name) is not null;

    /// <inheritdoc cref="Broker.CatchUpCatalogAsync"/>
    public Task<bool> CatchUpCatalogAsync() => broker.CatchUpCatalogAsync();

    /// <summary>Reads the catalog's end if this broker does not know one of these partitions.</summary>
    public async ValueTask CatchUpCatalogForAsync(IEnumerable<(string Topic, int Partition)> partitions)
    {
        if (partitions.Any(wanted => !broker.HasPartition(wanted.Topic, wanted.Partition)))
        {
            await broker.CatchUpCatalogAsync();
        }
    }

    /// <summary>
    /// Completes once the known nodes, topics and configurations are at most a second old, for requests that ask for
    /// them. They stay as they were if the store does not answer.
    /// </summary>
    public Task RenewCatalogAsync() => broker.Cluster.CatalogNotOlderThanAsync(CatalogAgeToTell);

    /// <inheritdoc cref="Cluster.StateBudget"/>
    public StateBudget StateBudget => broker.Cluster.StateBudget;

    /// <summary>Completes once the known configurations and permissions are new enough to judge requests by.</summary>
    public Task RenewTopicConfigsAsync() => broker.Cluster.CatalogNotOlderThanAsync(broker.Cluster.MaxCatalogAge);

    /// <inheritdoc cref="Broker.CatchUpAsync"/>
    public ValueTask<bool> CatchUpAsync(TimeSpan maxAge, IEnumerable<ClusterShard> shards) => broker.CatchUpAsync(maxAge, shards);

    /// <summary>
    /// Learns what other brokers have appended to these partitions. False if the store did not answer in time.
    /// </summary>
    public ValueTask<bool> CatchUpAsync(IEnumerable<(string Topic, int Partition)> partitions) => broker.CatchUpAsync(
        TimeSpan.Zero,
        from wanted in partitions
        let topic = broker.FindTopic(false, default, wanted.Topic)
        where topic is not null && topic.Has(wanted.Partition)
        select broker.Cluster.ShardOf(topic, wanted.Partition));

    /// <summary>The node to name as the coordinator of a group or a transactional id.</summary>
    public Node CoordinatorOf(LiveNodes nodes, string key) => nodes.LeaderOf(broker.Cluster.ShardOf(key).Index);

    /// <summary>The shards of the groups and transactional ids for which this broker is named as coordinator.</summary>
    public ClusterShard[] CoordinatedShards(RequestContext context)
    {
        var nodes = broker.Cluster.Nodes;
        return [.. broker.Cluster.Shards.Where(shard => nodes.LeaderOf(shard.Index).Id == ListedNodeId(context))];
    }

    /// <summary>Learns what other brokers have done to these groups or transactional ids.</summary>
    /// <returns>NONE, or the error to answer if the store does not.</returns>
    public ValueTask<ErrorCode> CatchUpCoordinatorsAsync(IEnumerable<string> keys) =>
        CatchUpCoordinatorsAsync(keys.Select(key => broker.Cluster.ShardOf(key)).Distinct());

    /// <summary>Learns what other brokers have done to the groups and transactional ids of these shards.</summary>
    /// <returns>NONE, or the error to answer if the store does not.</returns>
    public ValueTask<ErrorCode> CatchUpCoordinatorsAsync(IEnumerable<ClusterShard> shards) => CoordinatorCalls.GuardAsync(async () =>
    {
        await Task.WhenAll(shards.Select(shard => shard.Groups.CatchUpAsync(broker.Settings.CatchUpTimeout)));
        return ErrorCode.None;
    });
}
