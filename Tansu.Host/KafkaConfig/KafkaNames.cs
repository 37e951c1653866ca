using System.IO.Enumeration;
using Tansu.CommandLine;
using Tansu.Domain;

namespace Tansu.Host.KafkaConfig;

/// <summary>Classifies the settings of Kafka and its images, by <see cref="KafkaSetting.Key"/>.</summary>
internal static class KafkaNames
{
    /// <summary>Settings for replication, KRaft, ZooKeeper, internal topics, local disks and the JVM.</summary>
    private const string Unneeded =
        "node.id broker.id* reserved.broker.* process.roles controller.* *kraft* initial.controllers zookeeper.* "
        + "metadata.* *inter.broker.* sasl.mechanism.controller.* early.start.listeners controlled.shutdown.* "
        + "*replication.factor *.min.isr min.insync.replicas replica.* num.replica.* *leader.* offsets.topic.* "
        + "transaction.state.log.* share.coordinator.* log.dir log.dirs *threads* socket.*.buffer.bytes "
        + "opts *.opts jmx.* *log4j* home version client.listener.name "
        + "offsets.retention.check.* transaction.*.cleanup.interval.ms confluent.metrics.reporter.* "
        + "ssl.endpoint.identification.algorithm ssl.*store.type tls.type ssl.secure.random.implementation";

    private const string UnneededOfListener = "*.threads *.ssl.*store.type *.ssl.endpoint.identification.algorithm";

    /// <summary>The settings without which Tansu would be less safe than Kafka.</summary>
    private const string Critical =
        "ssl.cipher.suites ssl.client.auth tls.client.auth ssl.enabled.protocols ssl.engine.factory.class "
        + "ssl.keystore.key ssl.keystore.location ssl.keystore.certificate.chain ssl.truststore.certificates "
        + "ssl.principal.mapping.rules sasl.enabled.mechanisms sasl.server.callback.handler.class "
        + "sasl.oauthbearer.expected.audience sasl.oauthbearer.expected.issuer sasl.oauthbearer.jwks.endpoint.url "
        + "connections.max.reauth.ms principal.builder.class create.topic.policy.class.name "
        + "alter.config.policy.class.name config.providers log.cleaner.enable";

    /// <summary>Settings for access and retention, under names that no client has.</summary>
    private const string OfBrokersOnly =
        "listeners advertised.listeners listener.security.protocol.map listener.name.* authorizer.class.name "
        + "super.users allow.everyone.* ssl.client.auth tls.client.auth sasl.enabled.mechanisms client.users "
        + "delete.topic.enable log.dirs log.retention.ms log.retention.minutes log.retention.hours log.retention.bytes "
        + "log.cleanup.policy log.cleaner.enable offsets.retention.minutes";

    /// <summary>Settings whose flag has the same name, with dashes.</summary>
    private const string SameName = "group.* offset* transaction* producer.* max.connections* connections.* "
        + "delete.topic.enable super.users allow.everyone.* sasl.enabled.mechanisms cluster.id";

    /// <summary>Whether Kubernetes or a Docker link has injected the variable for a service named kafka*.</summary>
    public static bool IsServiceLink(string name, string value) =>
        Matches(name, "*_SERVICE_HOST *_SERVICE_PORT* *_PORT_*_TCP* *_PORT_*_UDP* KAFKA_ENV_* KAFKA_NAME")
        || (Matches(name, "*_PORT") && Matches(value, "tcp://* udp://*"));

    /// <summary>Returns the setting for a variable's name after KAFKA_, where Bitnami's differs from Kafka's.</summary>
    public static string KeyOf(string name) => name.Split('_') is ["TLS", .. [_, ..] listener, "CLIENT", "AUTH"]
        ? $"{ListenerSpec.PrefixOf(string.Join('_', listener))}ssl.client.auth"
        : name;

    /// <summary>Whether the setting configures something that Tansu does not have.</summary>
    public static bool IsUnneeded(string key) => Matches(
        key,
        // A listener's own name, such as INTER_BROKER, must not make its security settings look unneeded.
        Matches(key, "listener.name.*") ? UnneededOfListener : Unneeded);

    /// <summary>Whether ignoring a setting, named without a listener, could expose or delete data.</summary>
    public static bool IsCritical(string key) => Matches(key, Critical);

    /// <summary>Whether a setting must stop a broker that was not asked to apply Kafka's settings.</summary>
    public static bool IsUnsafeToIgnore(string key) => Matches(key, OfBrokersOnly);

    /// <summary>Whether a text matches one of the space-separated wildcard patterns.</summary>
    public static bool Matches(string text, string patterns) =>
        Array.Exists(patterns.Split(' '), pattern => FileSystemName.MatchesSimpleExpression(pattern, text));

    /// <summary>The flag that takes the setting's value unchanged; null if there is none.</summary>
    public static BrokerFlag? FlagOf(string key) => key switch
    {
        "auto.create.topics.enable" => BrokerFlags.AutoCreateTopics,
        "broker.rack" => BrokerFlags.Rack,
        "broker.session.timeout.ms" => BrokerFlags.NodeLease,
        "connection.failed.authentication.delay.ms" => BrokerFlags.FailedAuthenticationDelay,
        "connections.max.idle.ms" => BrokerFlags.ConnectionIdle,
        "kraft.cluster.id" => BrokerFlags.ClusterId,
        "log.retention.check.interval.ms" => BrokerFlags.CompactionInterval,
        "num.partitions" => BrokerFlags.DefaultPartitions,
        "sasl.oauthbearer.clock.skew.seconds" => BrokerFlags.OauthClockSkew,
        "sasl.oauthbearer.expected.audience" => BrokerFlags.OauthAudience,
        "sasl.oauthbearer.expected.issuer" => BrokerFlags.OauthIssuer,
        "sasl.oauthbearer.jwks.endpoint.url" => BrokerFlags.OauthJwksUrl,
        "sasl.oauthbearer.sub.claim.name" => BrokerFlags.OauthPrincipalClaim,
        "socket.request.max.bytes" => BrokerFlags.MaxRequestBytes,
        "ssl.principal.mapping.rules" => BrokerFlags.TlsPrincipalMappingRules,
        _ when Matches(key, SameName) =>
            BrokerFlags.All.FirstOrDefault(one => one.Name == $"--{key.Replace('.', '-')}"),
        _ => null,
    };

    /// <summary>The topic config whose default the setting is, in any unit; null if there is none.</summary>
    public static ConfigDefinition? TopicDefaultOf(string key) => IsUnneeded(key) ? null
        : TopicConfig.tryFindByBrokerName(key switch
        {
            "log.retention.hours" or "log.retention.minutes" => "log.retention.ms",
            "log.roll.hours" => "log.roll.ms",
            "log.roll.jitter.hours" => "log.roll.jitter.ms",
            _ => key,
        })?.Value;

    /// <summary>The nearest supported value of a tuning setting for which Kafka has a wider range.</summary>
    public static long Clamp(string key, long value) => (key, value) switch
    {
        ("socket.request.max.bytes", > 1 << 30) => 1 << 30,
        ("connections.max.idle.ms", < 0 or > 7 * TimeSpan.MillisecondsPerDay) => 7 * TimeSpan.MillisecondsPerDay,
        ("log.segment.bytes", > 0 and < 1 << 20) => 1 << 20,
        _ => value,
    };

    /// <summary>The variable or command that replaces a setting; null if there is none.</summary>
    public static string? EquivalentOf(string key) => key switch
    {
        _ when FlagOf(key) is { } flag => flag.Variable,
        _ when TopicDefaultOf(key) is { } config => $"tansu config set --broker default {config.BrokerSynonym}=...",
        "log.dir" or "log.dirs" => BrokerFlags.StorageEngine.Variable,
        _ when IsUnneeded(key) => null,
        "listeners" or "listener.security.protocol.map" => BrokerFlags.ListenerUrl.Variable,
        "advertised.listeners" or "advertised.host.name" or "advertised.port" =>
            BrokerFlags.AdvertisedListenerUrl.Variable,
        "authorizer.class.name" => BrokerFlags.SuperUsers.Variable,
        "create.topics" => BrokerFlags.Apply.Variable,
        _ when Matches(key, "ssl.client.auth tls.client.auth") => BrokerFlags.TlsClientAuthentication.Variable,
        _ when Matches(key, "*ssl.keystore.* *ssl.key.*") => BrokerFlags.TlsCertificate.Variable,
        _ when Matches(key, "*.truststore.*") => BrokerFlags.TlsClientCa.Variable,
        _ when Matches(key, "*.jaas.config client.users client.passwords") => "ADMIN_USER and tansu user create",
        _ => null,
    };
}
