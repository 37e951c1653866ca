using System.Globalization;
using Tansu.Broker.Settings;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Engine;

namespace Tansu.Broker.Configs;

/// <summary>
/// The broker's configurations as DescribeConfigs shows them: those of Kafka that have an equivalent or a fixed value
/// here. Flags and the environment set them when the broker starts. Only the defaults of topics can be changed later,
/// for all brokers at once.
/// </summary>
internal sealed class BrokerConfigs(Cluster cluster, BrokerSettings settings, string storeDescription)
{
    private const string Never = "9223372036854775807";

    /// <summary>Whether this broker serves everybody, and would stop that at the first ACL.</summary>
    public static DescribedConfig FirstAcl(bool isOpenToAll, BrokerSettings settings) => Row(
        Client.KafkaAdmin.FirstAclConfig,
        ConfigType.Boolean,
        isOpenToAll && settings.Acls.AllowsWithoutAcl is null ? "true" : "false",
        null,
        "Whether creating the first ACL denies all access that it does not allow.");

    /// <summary>The version of Tansu, which Kafka has no configuration for.</summary>
    public static DescribedConfig Version => Row(ProgramVersion.ConfigName, ConfigType.String, ProgramVersion.Text, null, "The version of Tansu.");

    /// <summary>Returns the configurations of this broker, or those that are set for all brokers.</summary>
    public IEnumerable<DescribedConfig> List(bool ofAllBrokers)
    {
        var catalog = cluster.Catalog;
        return ofAllBrokers
            ? DescribedConfig.OfAllBrokers(catalog)
            : [.. OfNetwork(), .. OfCluster(), .. OfRecords(), .. OfGroups(), .. OfNewGroups(), .. OfTransactions(),
                .. DescribedConfig.OfDefaults(catalog), .. DescribedConfig.OfLimits(catalog),
                .. DescribedConfig.OfBroker(catalog, cluster.Self.Id)];
    }

    private IEnumerable<DescribedConfig> OfNetwork()
    {
        var listeners = string.Join(',', settings.Listeners.Select(static listener => $"{listener.Name}://{listener.Address.Text}"));
        var advertised = string.Join(',', settings.Listeners.Select(static listener => $"{listener.Name}://{listener.Told.Text}"));
        var protocols = string.Join(',', settings.Listeners.Select(static listener => $"{listener.Name}:{listener.KafkaProtocol}"));
        var mechanisms = settings.Acls.HasLogin ? string.Join(',', settings.Login.Mechanisms) : "";
        yield return Row("advertised.listeners", ConfigType.List, advertised, null, "The addresses advertised to clients (--advertised-listener-url).");
        yield return Row("authorizer.class.name", ConfigType.String, "", "", "Not used; Kafka ACL authorization is built in (--super-users).");
        yield return Row("connections.max.idle.ms", ConfigType.Long, Text(settings.Milliseconds(BrokerFlags.ConnectionIdle)), "600000", "Idle connections are closed after this time (--connection-idle-ms).");
        yield return Row("connections.max.reauth.ms", ConfigType.Long, Text((long)settings.Login.MaxSession.TotalMilliseconds), "0", "The time after which a client must re-authenticate; 0 for never (--connections-max-reauth-ms).");
        yield return Row("controller.quota.window.num", ConfigType.Int, Text(settings.Quotas.Samples), "11", "The number of samples kept for controller mutation quotas.");
        yield return Row("controller.quota.window.size.seconds", ConfigType.Int, Text(settings.Quotas.SampleSeconds), "1", "The time span of each controller mutation quota sample.");
        yield return Row("inter.broker.listener.name", ConfigType.String, null, null, "Not used; inter-broker traffic does not use Kafka listeners.");
        yield return Row("listener.security.protocol.map", ConfigType.String, protocols, "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT", "The protocol of each listener (--listener-url).");
        yield return Row("listeners", ConfigType.List, listeners, "PLAINTEXT://:9092", "Where the broker accepts connections (--listener-url).");
        yield return Row("max.connection.creation.rate", ConfigType.Int, "2147483647", "2147483647", "The broker-wide connection rate is not limited.");
        yield return Row("max.connections", ConfigType.Int, Text(settings.MaxConnections), "2147483647", "The maximum number of open connections (--max-connections).");
        yield return Row("max.connections.per.ip", ConfigType.Int, Text(settings.Get(BrokerFlags.MaxConnectionsPerIp)), "2147483647", "The maximum number of connections per IP address (--max-connections-per-ip).");
        yield return Row("max.connections.per.ip.overrides", ConfigType.String, "", "", "Not supported; the same limit applies to every IP address.");
        yield return Row("quota.window.num", ConfigType.Int, Text(settings.Quotas.Samples), "11", "The number of samples kept for client quotas.");
        yield return Row("quota.window.size.seconds", ConfigType.Int, Text(settings.Quotas.SampleSeconds), "1", "The time span of each client quota sample.");
        yield return Row("sasl.enabled.mechanisms", ConfigType.List, mechanisms, "GSSAPI", "The enabled SASL mechanisms (--sasl-enabled-mechanisms); empty if no listener requires SASL.");
        yield return Row("security.inter.broker.protocol", ConfigType.String, "PLAINTEXT", "PLAINTEXT", "Not used; inter-broker traffic does not use Kafka listeners.");
        yield return Row("socket.request.max.bytes", ConfigType.Int, Text(settings.MaxRequestBytes), "104857600", "The largest request accepted (--max-request-bytes).");
        yield return Row("telemetry.max.bytes", ConfigType.Int, Text(settings.TelemetryMaxBytes), "1048576", "The maximum size of a client metrics push; the broker requests no metrics.");
    }

    private IEnumerable<DescribedConfig> OfCluster()
    {
        var id = Text(cluster.Self.Id);
        var leaseMs = (long)cluster.NodeLeaseTime.TotalMilliseconds;
        yield return Row("alter.config.policy.class.name", ConfigType.String, null, null,
            "Policy classes are not supported.");
        yield return Row("auto.create.topics.enable", ConfigType.Boolean, settings.Get(BrokerFlags.AutoCreateTopics) ? "true" : "false", "true", "Whether a request for a topic that does not exist creates it (--auto-create-topics).");
        yield return Row("auto.leader.rebalance.enable", ConfigType.Boolean, "true", "true", "A partition is always led by its preferred leader.");
        yield return Row("broker.heartbeat.interval.ms", ConfigType.Int, Text(leaseMs / 3), "2000", "The heartbeat interval in a multi-broker cluster: a third of --node-lease-ms.");
        yield return Row("broker.id", ConfigType.Int, id, "-1", "The node ID, assigned to the advertised address in the metadata log.");
        yield return Row("broker.rack", ConfigType.String, settings.Get(BrokerFlags.Rack), null, "The zone of the broker (--rack).");
        yield return Row("broker.session.timeout.ms", ConfigType.Int, Text(leaseMs), "9000", "A broker that sends no heartbeat for this long is no longer advertised to clients (--node-lease-ms).");
        yield return Row("controlled.shutdown.enable", ConfigType.Boolean, "true", "true", "A broker notifies the other brokers when it shuts down.");
        yield return Row("create.topic.policy.class.name", ConfigType.String, null, null,
            "Policy classes are not supported.");
        yield return Row("default.replication.factor", ConfigType.Int, Text(BrokerSettings.DefaultReplicationFactor), "1", "The default replication factor; the store makes records durable regardless of it.");
        yield return Row("delete.topic.enable", ConfigType.Boolean, settings.Get(BrokerFlags.DeleteTopicEnable) ? "true" : "false", "true", "Whether topics can be deleted (--delete-topic-enable).");
        yield return Row("max.request.partition.size.limit", ConfigType.Int, Text(settings.MaxDescribedPartitions), "2000", "The maximum number of partitions in a DescribeTopicPartitions response.");
        yield return Row("node.id", ConfigType.Int, id, null, "The node ID, assigned to the advertised address in the metadata log.");
        yield return Row("num.partitions", ConfigType.Int, Text(settings.Get(BrokerFlags.DefaultPartitions)), "1", "The default number of partitions per topic (--default-partitions).");
        yield return Row("process.roles", ConfigType.List, "broker,controller", null, "Any broker may be reported as the controller.");
    }

    private IEnumerable<DescribedConfig> OfRecords()
    {
        yield return Row("fetch.max.bytes", ConfigType.Int, Text(settings.FetchMaxBytes), "57671680", "The maximum number of bytes in a fetch response.");
        yield return Row("log.cleaner.enable", ConfigType.Boolean, "true", "true", "Log compaction is always enabled.");
        yield return Row("log.dirs", ConfigType.List, storeDescription, null, "The store (--storage-engine).");
        yield return Row("log.flush.scheduler.interval.ms", ConfigType.Long, Never, Never, "Every acknowledged record is already durable.");
        yield return Row("log.retention.check.interval.ms", ConfigType.Long, Text(settings.Milliseconds(BrokerFlags.CompactionInterval)), "300000", "How often retention is applied (--compaction-interval).");
        yield return Row("log.retention.hours", ConfigType.Int, "168", "168", "How long records are kept if log.retention.ms is not set.");
        yield return Row("log.retention.minutes", ConfigType.Int, null, null, "Use log.retention.ms.");
        yield return Row("log.roll.hours", ConfigType.Int, "168", "168", "The default of segment.ms, in hours.");
        yield return Row("log.roll.jitter.hours", ConfigType.Int, "0", "0", "Segments are shared by many partitions.");
        yield return Row("max.incremental.fetch.session.cache.slots", ConfigType.Int, Text(settings.MaxFetchSessions), "1000", "How many fetch sessions are kept.");
        yield return Row("remote.log.storage.system.enable", ConfigType.Boolean, "false", "false", "Brokers have no local storage tier.");
        yield return Row("replica.selector.class", ConfigType.String, null, null, "Consumers read from the leader.");
    }

    private IEnumerable<DescribedConfig> OfGroups()
    {
        yield return Row("group.consumer.assignors", ConfigType.List, string.Join(',', Assignors.names), "uniform,range", "The assignors of consumer groups, the default first.");
        yield return Row("group.consumer.max.size", ConfigType.Int, Text(settings.Groups.MaxSize), "2147483647", "The maximum number of members in a consumer group (--group-max-size).");
        yield return Row("group.consumer.migration.policy", ConfigType.String, "bidirectional", "bidirectional", "Running groups can migrate between the classic and consumer protocols in both directions.");
        yield return Row("group.coordinator.rebalance.protocols", ConfigType.List, "classic,consumer,streams", "classic,consumer,streams", "The supported group protocols.");
        yield return Row("group.initial.rebalance.delay.ms", ConfigType.Int, Text(settings.Milliseconds(BrokerFlags.GroupInitialRebalanceDelay)), "3000", "How long the first rebalance of an empty group waits after each member that joins (--group-initial-rebalance-delay-ms).");
        yield return Row("group.max.session.timeout.ms", ConfigType.Int, Text(settings.Groups.MaxSessionTimeoutMs), "1800000", "The maximum session timeout of a group member (--group-max-session-timeout-ms).");
        yield return Row("group.max.size", ConfigType.Int, Text(settings.Groups.MaxSize), "2147483647", "The maximum number of members in a group (--group-max-size).");
        yield return Row("group.min.session.timeout.ms", ConfigType.Int, Text(settings.Groups.MinSessionTimeoutMs), "6000", "The minimum session timeout of a group member (--group-min-session-timeout-ms).");
        yield return Row("offset.metadata.max.bytes", ConfigType.Int, Text(settings.Groups.MaxMetadataLength), "4096", "The maximum size of the metadata of a committed offset (--offset-metadata-max-bytes).");
        yield return Row("offsets.commit.timeout.ms", ConfigType.Int, Text((long)settings.CoordinatorTimeout.TotalMilliseconds), "5000", "How long a group request waits for the store.");
        yield return Row("offsets.retention.check.interval.ms", ConfigType.Long, Text(settings.Milliseconds(BrokerFlags.CompactionInterval)), "600000", "How often to check for expired offsets (--compaction-interval).");
        yield return Row("offsets.retention.minutes", ConfigType.Int, Text(settings.Groups.OffsetsRetentionMs / 60_000), "10080", "How long committed offsets are kept after their group becomes empty (--offsets-retention-minutes).");
    }

    /// <summary>The defaults and limits for groups in which the broker assigns.</summary>
    private IEnumerable<DescribedConfig> OfNewGroups()
    {
        var defaults = new BrokerSettings();
        yield return Row("group.share.max.share.sessions", ConfigType.Int, Text(settings.Get(BrokerFlags.GroupShareMaxSessions)), "2000", "The maximum number of share sessions (--group-share-max-share-sessions).");
        yield return Row("group.share.max.size", ConfigType.Int, Text(ShareRules.maxSize(settings.Groups)), "200", "The maximum number of members in a share group (--group-max-size).");
        foreach (var definition in GroupConfig.definitions)
        {
            var name = definition.BrokerSynonym!;
            if (definition.IsInternal || name == definition.Name)
            {
                continue;
            }

            yield return Row(name, definition.Type, settings.GroupDefaultOf(definition), definition.Default, definition.Documentation);
            // For example, group.share.min.session.timeout.ms limits group.share.session.timeout.ms.
            var rest = name.IndexOf('.', "group.".Length);
            if (settings.GroupLimitsOf(definition.Name) is var (least, most)
                && !name.Contains(".num.", StringComparison.Ordinal))
            {
                var usual = defaults.GroupLimitsOf(definition.Name)!.Value;
                yield return Row($"{name[..rest]}.min{name[rest..]}", definition.Type, Text(least), Text(usual.Least), $"The minimum allowed value of {definition.Name}.");
                yield return Row($"{name[..rest]}.max{name[rest..]}", definition.Type, Text(most), Text(usual.Most), $"The maximum allowed value of {definition.Name}.");
            }
        }
    }

    private IEnumerable<DescribedConfig> OfTransactions()
    {
        var transactions = settings.Transactions;
        yield return Row("producer.id.expiration.ms", ConfigType.Int, Text(cluster.ProducerIdExpirationMs), "86400000", "How long the state of an idle producer is kept (--producer-id-expiration-ms).");
        yield return Row("transaction.abort.timed.out.transaction.cleanup.interval.ms", ConfigType.Int, "1000", "10000", "How often to check for timed-out transactions.");
        yield return Row("transaction.max.timeout.ms", ConfigType.Int, Text(transactions.MaxTimeoutMs), "900000", "The maximum transaction timeout (--transaction-max-timeout-ms).");
        yield return Row("transaction.partition.verification.enable", ConfigType.Boolean, "true", "true", "A transactional batch is accepted only if its transaction is open.");
        yield return Row("transaction.two.phase.commit.enable", ConfigType.Boolean, "false", "false", "Two-phase commit (KIP-939) is not supported.");
        yield return Row("transactional.id.expiration.ms", ConfigType.Int, Text(transactions.IdExpirationMs), "604800000", "How long an unused transactional id is kept (--transactional-id-expiration-ms).");
    }

    /// <summary>Makes a configuration that cannot be changed while the broker runs.</summary>
    /// <param name="name">Kafka's name.</param>
    /// <param name="type">The type of the value.</param>
    /// <param name="value">The value in this broker; null for none.</param>
    /// <param name="kafkaDefault">
    /// Kafka's default; null for none. A different value counts as given when the broker was started.
    /// </param>
    /// <param name="documentation">The effect in this broker.</param>
    private static DescribedConfig Row(string name, ConfigType type, string? value, string? kafkaDefault, string documentation)
    {
        var synonyms = new List<ConfigSynonym>(2);
        if (value is not null && value != kafkaDefault)
        {
            synonyms.Add(new ConfigSynonym(name, value, ConfigSource.StaticBroker));
        }

        if (kafkaDefault is not null)
        {
            synonyms.Add(new ConfigSynonym(name, kafkaDefault, ConfigSource.Default));
        }

        return new DescribedConfig(name, type, documentation, IsReadOnly: true, value, [.. synonyms]);
    }

    private static string Text(long number) => number.ToString(CultureInfo.InvariantCulture);
}
