using System.Runtime.CompilerServices;
using Tansu.Broker.Settings;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Groups;

namespace Tansu.Broker.Core;

/// <summary>Looks up topics, and catches up with other brokers' writes. Checks no ACL. Safe for any thread.</summary>
internal sealed class TopicDirectory(Cluster cluster, TimeSpan catchUpTimeout)
{
    /// <summary>Parsed configurations by topic. A changed topic is a new object, and so is not found here.</summary>
    private readonly ConditionalWeakTable<Topic, TopicSettings> _settings = [];

    /// <summary>
    /// All topics in the newest catalog that this broker knows. Internal topics appear with the first group or
    /// transaction, as in Kafka.
    /// </summary>
    public IEnumerable<Topic> All
    {
        get
        {
            var topics = cluster.Catalog.TopicsByName.Values
                .Where(static topic => !InternalTopics.IsInternal(topic.Name));
            topics = cluster.Shards.Any(static shard => !shard.Replica.Current.State.Groups.IsEmpty
                    || ArchiveRules.has(ArchiveKind.Groups, shard.Replica.Current.State))
                ? topics.Append(cluster.InternalTopics.ConsumerOffsets)
                : topics;
            return cluster.Shards.Any(static shard => !shard.Replica.Current.State.Transactions.IsEmpty
                    || ArchiveRules.has(ArchiveKind.Transactions, shard.Replica.Current.State))
                ? topics.Append(cluster.InternalTopics.TransactionState)
                : topics;
        }
    }

    /// <summary>
    /// Finds a topic by id or by name in the newest catalog that this broker knows; null if there is none.
    /// </summary>
    public Topic? Find(bool byId, Guid topicId, string? name)
    {
        if (cluster.InternalTopics.Find(byId, topicId, name) is { } isInternal)
        {
            return isInternal;
        }

        var catalog = cluster.Catalog;
        Topic? topic;
        if (byId)
        {
            return catalog.TopicsById.TryGetValue(TopicId.NewTopicId(topicId), out topic) ? topic : null;
        }

        return name is not null && catalog.TopicsByName.TryGetValue(name, out topic) ? topic : null;
    }

    /// <summary>Finds a topic by name; null if there is none.</summary>
    public Topic? Find(string? name) => Find(byId: false, default, name);

    /// <summary>Whether a topic has this partition, in the newest catalog that this broker knows.</summary>
    public bool HasPartition(string topic, int partition) =>
        Find(topic) is { } found && found.Has(partition);

    /// <summary>
    /// Reads the catalog's end, to learn what other brokers have changed. If the store does not answer in time the
    /// catalog stays as it was. The caller then finds the topic unknown, and clients ask again.
    /// </summary>
    /// <returns>Whether the store has answered.</returns>
    public Task<bool> CatchUpCatalogAsync() => CatchUpCatalogWithinAsync(catchUpTimeout);

    /// <summary>Reads the catalog's end within a request's own timeout. False if the store did not answer.</summary>
    public async Task<bool> CatchUpCatalogWithinAsync(TimeSpan timeout)
    {
        try
        {
            await cluster.CatchUpCatalogAsync(timeout);
            return true;
        }
        catch (TimeoutException)
        {
            return false;
        }
    }

    /// <summary>
    /// Reads the ends of shards, to learn what other brokers have appended. False if the store did not answer in time:
    /// the known state may then be old.
    /// </summary>
    /// <param name="maxAge">The greatest age of the known state that needs no read; zero to read always.</param>
    /// <param name="shards">The shards, also with repetitions.</param>
    public async ValueTask<bool> CatchUpAsync(TimeSpan maxAge, IEnumerable<ClusterShard> shards)
    {
        try
        {
            await Task.WhenAll(shards.Distinct().Select(shard => maxAge == TimeSpan.Zero
                ? shard.Replica.CatchUpForRequestAsync(catchUpTimeout)
                : shard.Replica.CatchUpAsync(maxAge, catchUpTimeout)));
            return true;
        }
        catch (TimeoutException)
        {
            return false;
        }
    }

    /// <summary>The topic's configurations, parsed for the produce path.</summary>
    public TopicSettings ConfigsOf(Topic topic)
    {
        var catalog = cluster.Catalog;
        if (_settings.TryGetValue(topic, out var settings)
            && ReferenceEquals(settings.Defaults, catalog.DefaultConfigs))
        {
            return settings;
        }

        settings = new TopicSettings(topic.Name, Catalog.configsOf(catalog, topic), catalog.DefaultConfigs);
        _settings.AddOrUpdate(topic, settings);
        return settings;
    }
}
