using Tansu.Domain;
using Tansu.Host.CommandLine;
using Tansu.Host.Handlers;
using Tansu.Host.Login;
using Tansu.Host.Memory;
using Tansu.Host.Quotas;
using Tansu.Host.Requests;

namespace Tansu.Host;

/// <summary>
/// Limits and defaults of one broker. The names in brackets are Kafka's configurations or flags of the command line.
/// </summary>
internal sealed record BrokerSettings
{
    /// <summary>
    /// The replication factor of a topic that is created without one (<c>default.replication.factor</c>).
    /// </summary>
    public const int DefaultReplicationFactor = 1;

    /// <summary>
    /// The addresses at which the broker accepts connections (<c>listeners</c>), and those that clients are told
    /// (<c>advertised.listeners</c>). The first one's advertised address is the broker's node.
    /// </summary>
    public IReadOnlyList<Listener> Listeners { get; init; } = [Listener.Unnamed(ListenerProtocol.Tcp, new Endpoint("localhost", 9092))];

    /// <summary>The largest request accepted, in bytes (<c>socket.request.max.bytes</c>).</summary>
    public int MaxRequestBytes { get; init; } = 100 * 1024 * 1024;

    /// <summary>
    /// The time after which an idle connection is closed, in milliseconds (<c>connections.max.idle.ms</c>).
    /// </summary>
    public int ConnectionIdleMs { get; init; } = 600_000;

    /// <summary>How many connections may be open (<c>max.connections</c>).</summary>
    public int MaxConnections { get; init; } = int.MaxValue;

    /// <summary>How many connections one address may have (<c>max.connections.per.ip</c>).</summary>
    public int MaxConnectionsPerIp { get; init; } = int.MaxValue;

    /// <summary>How often retention is applied, in milliseconds (<c>log.retention.check.interval.ms</c>).</summary>
    public int CompactionIntervalMs { get; init; } = 300_000;

    /// <summary>
    /// Whether Metadata and other requests create topics (<c>auto.create.topics.enable</c>,
    /// <c>--auto-create-topics</c>).
    /// </summary>
    public bool AutoCreateTopics { get; init; } = true;

    /// <summary>Super users, and the rule for resources without permissions.</summary>
    public AclSettings Acls { get; init; } = new();

    /// <summary>
    /// Partitions of a topic that is created without a number of them (<c>num.partitions</c>,
    /// <c>--default-partitions</c>).
    /// </summary>
    public int DefaultPartitions { get; init; } = 1;

    /// <summary>The most bytes of records in one reply to Fetch (<c>fetch.max.bytes</c>).</summary>
    public int FetchMaxBytes { get; init; } = 55 * 1024 * 1024;

    /// <summary>
    /// The memory budget for the records of all fetches, from reading them until they are sent, in bytes.
    /// </summary>
    public long FetchMemoryBytes { get; init; } = 256L * 1024 * 1024;

    /// <summary>The most memory for the objects of one request or response, in bytes.</summary>
    public long MessageMemoryBytes { get; init; } = 1024L * 1024 * 1024;

    /// <summary>The most incremental fetch sessions (<c>max.incremental.fetch.session.cache.slots</c>).</summary>
    public int MaxFetchSessions { get; init; } = 1000;

    /// <summary>
    /// The most partitions in all fetch sessions. Sessions of clients that have gone stay until others need the room.
    /// </summary>
    public long MaxFetchSessionPartitions { get; init; } = 1_000_000;

    /// <summary>
    /// The most partitions in one reply to DescribeTopicPartitions (<c>max.request.partition.size.limit</c>).
    /// </summary>
    public int MaxDescribedPartitions { get; init; } = 2000;

    /// <summary>
    /// The interval at which clients push metrics, in milliseconds (KIP-714). This broker asks for none.
    /// </summary>
    public int TelemetryPushIntervalMs { get; init; } = 300_000;

    /// <summary>The most bytes of client metrics in one push (<c>telemetry.max.bytes</c>).</summary>
    public int TelemetryMaxBytes { get; init; } = 1024 * 1024;

    /// <summary>How long a request waits for the catalog to catch up with other brokers.</summary>
    public TimeSpan CatchUpTimeout { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>How long an administrative request waits for the store, unless it has its own timeout.</summary>
    public TimeSpan AdminTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>How clients log in.</summary>
    public LoginSettings Login { get; init; } = new();

    /// <summary>The limits of consumer groups.</summary>
    public GroupSettings Groups { get; init; } = GroupSettings.Default;

    /// <summary>The time over which the use of client quotas is measured.</summary>
    public QuotaSettings Quotas { get; init; } = new();

    /// <summary>The limits of transactions.</summary>
    public TransactionSettings Transactions { get; init; } = TransactionSettings.Default;

    /// <summary>
    /// How long the first rebalance of an empty group waits for further members after each join
    /// (<c>group.initial.rebalance.delay.ms</c>).
    /// </summary>
    public int GroupInitialRebalanceDelayMs { get; init; } = 200;

    /// <summary>The least level of log lines that are written (<c>--log-level</c>).</summary>
    public LogLevel LogLevel { get; init; } = LogLevel.Information;

    /// <summary>
    /// How long a request about a consumer group waits for the store. Clients wait longer for a reply.
    /// </summary>
    public TimeSpan CoordinatorTimeout { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>Makes the settings from the command line's options.</summary>
    public static BrokerSettings From(BrokerOptions options, MemoryPlan memory, IReadOnlyList<Listener> listeners)
    {
        var hasLogin = listeners.Any(static listener => listener.RequiresLogin);
        return new BrokerSettings
        {
            Listeners = listeners,
            MaxRequestBytes = memory.MaxRequestBytes,
            FetchMemoryBytes = memory.FetchBytes,
            MessageMemoryBytes = memory.MessageBytes,
            MaxFetchSessionPartitions = memory.FetchSessionPartitions,
            FetchMaxBytes = (int)Math.Min(55L * 1024 * 1024, memory.FetchBytes),
            ConnectionIdleMs = options.ConnectionIdleMs,
            MaxConnections = memory.MaxConnections,
            MaxConnectionsPerIp = options.MaxConnectionsPerIp,
            CompactionIntervalMs = options.CompactionIntervalMs,
            AutoCreateTopics = options.AutoCreateTopics,
            Acls = new AclSettings
            {
                // The first user of a cluster gives the others their permissions.
                SuperUsers = hasLogin && options.Login.AdminUser is { } admin ? options.SuperUsers.Add($"User:{admin}") : options.SuperUsers,
                HasLogin = hasLogin,
                VerdictBytes = memory.VerdictBytes,
                AllowsWithoutAcl = options.AllowsWithoutAcl.IsSome ? options.AllowsWithoutAcl.Value : null,
            },
            LogLevel = options.LogLevel,
            DefaultPartitions = options.DefaultPartitions,
            Groups = new GroupSettings(
                options.GroupMinSessionTimeoutMs,
                options.GroupMaxSessionTimeoutMs,
                options.GroupMaxSize,
                options.OffsetMetadataMaxBytes,
                options.OffsetsRetentionMinutes * 60_000L),
            Transactions = new TransactionSettings(options.TransactionalIdExpirationMs, options.TransactionMaxTimeoutMs),
            GroupInitialRebalanceDelayMs = options.GroupInitialRebalanceDelayMs,
            Login = LoginSettings.From(options.Login),
        };
    }
}
