using Microsoft.FSharp.Collections;
using Tansu.Broker.Login;
using Tansu.Broker.Memory;
using Tansu.Broker.Quotas;
using Tansu.Broker.Requests;
using Tansu.CommandLine;
using Tansu.Domain;

namespace Tansu.Broker.Settings;

/// <summary>
/// The flags of one broker (<see cref="Get"/>), and its limits that have no flag or follow from several. The names in
/// brackets are Kafka's configurations or flags of the command line.
/// </summary>
internal sealed record BrokerSettings
{
    /// <summary>
    /// The replication factor of a topic that is created without one (<c>default.replication.factor</c>).
    /// </summary>
    public const int DefaultReplicationFactor = 1;

    /// <summary>The values of the flags.</summary>
    public BrokerOptions Options { get; init; } = BrokerOptions.Defaults;

    /// <summary>
    /// The addresses at which the broker accepts connections (<c>listeners</c>), and those that clients are told
    /// (<c>advertised.listeners</c>). The first one's advertised address is the broker's node.
    /// </summary>
    public IReadOnlyList<Listener> Listeners { get; init; } = [Listener.Unnamed(ListenerProtocol.Tcp, new Endpoint("localhost", 9092))];

    /// <summary>The largest request accepted, in bytes (<c>socket.request.max.bytes</c>).</summary>
    public int MaxRequestBytes { get; init; } = MemoryPlan.UsualRequestBytes;

    /// <summary>How many connections may be open (<c>max.connections</c>).</summary>
    public int MaxConnections { get; init; } = int.MaxValue;

    /// <summary>Super users, and the rule for resources without permissions.</summary>
    public AclSettings Acls { get; init; } = new();

    /// <summary>The most bytes of records in one reply to Fetch (<c>fetch.max.bytes</c>).</summary>
    public int FetchMaxBytes { get; init; } = 55 * 1024 * 1024;

    /// <summary>
    /// The memory budget for the records of all fetches, from reading them until they are sent, in bytes.
    /// </summary>
    public long FetchMemoryBytes { get; init; } = 256L * 1024 * 1024;

    /// <summary>The most memory for the objects of one request or response, in bytes.</summary>
    public long MessageMemoryBytes { get; init; } = 1024L * 1024 * 1024;

    /// <inheritdoc cref="MemoryPlan.RecompressionBytes"/>
    public long RecompressionMemoryBytes { get; init; } = 1024L * 1024 * 1024;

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
    public GroupSettings Groups => new(
        Milliseconds(BrokerFlags.GroupMinSessionTimeout),
        Milliseconds(BrokerFlags.GroupMaxSessionTimeout),
        Get(BrokerFlags.GroupMaxSize),
        Get(BrokerFlags.OffsetMetadataMaxBytes),
        (long)Get(BrokerFlags.OffsetsRetention).TotalMilliseconds);

    /// <summary>The time over which the use of client quotas is measured.</summary>
    public QuotaSettings Quotas { get; init; } = new();

    /// <summary>The limits of transactions.</summary>
    public TransactionSettings Transactions => new(
        Milliseconds(BrokerFlags.TransactionalIdExpiration),
        Milliseconds(BrokerFlags.TransactionMaxTimeout));

    /// <summary>
    /// How long a request about a consumer group waits for the store. Clients wait longer for a reply.
    /// </summary>
    public TimeSpan CoordinatorTimeout { get; init; } = TimeSpan.FromSeconds(10);

    /// <summary>The configurations of groups whose defaults differ from Kafka's.</summary>
    public FSharpMap<string, string> GroupDefaults => new(
        from definition in GroupConfig.definitions
        where GroupDefaultOf(definition) != definition.Default
        select Tuple.Create(definition.Name, GroupDefaultOf(definition)));

    /// <summary>The value of a group's configuration unless the group has its own.</summary>
    public string GroupDefaultOf(ConfigDefinition definition) => definition.Name switch
    {
        "consumer.session.timeout.ms" => $"{Milliseconds(BrokerFlags.GroupConsumerSessionTimeout)}",
        "consumer.heartbeat.interval.ms" => $"{Milliseconds(BrokerFlags.GroupConsumerHeartbeatInterval)}",
        "streams.initial.rebalance.delay.ms" when Options.Has(BrokerFlags.GroupInitialRebalanceDelay) =>
            $"{Milliseconds(BrokerFlags.GroupInitialRebalanceDelay)}",
        "streams.session.timeout.ms" => $"{Milliseconds(BrokerFlags.GroupStreamsSessionTimeout)}",
        "streams.heartbeat.interval.ms" => $"{Milliseconds(BrokerFlags.GroupStreamsHeartbeatInterval)}",
        "streams.num.standby.replicas" => $"{Get(BrokerFlags.GroupStreamsStandbyReplicas)}",
        "share.session.timeout.ms" => $"{Milliseconds(BrokerFlags.GroupShareSessionTimeout)}",
        "share.heartbeat.interval.ms" => $"{Milliseconds(BrokerFlags.GroupShareHeartbeatInterval)}",
        "share.record.lock.duration.ms" => $"{Milliseconds(BrokerFlags.GroupShareLockDuration)}",
        "share.delivery.count.limit" => $"{Get(BrokerFlags.GroupShareDeliveryLimit)}",
        "share.partition.max.record.locks" => $"{Get(BrokerFlags.GroupShareMaxLocks)}",
        _ => definition.Default,
    };

    /// <summary>The range in which a group may set a configuration; null if it has none.</summary>
    public (int Least, int Most)? GroupLimitsOf(string name) =>
        Array.Find(GroupConfig.definitions, one => one.Name == name)?.Rule is not ConfigRule.WithinLimits widest
            ? null
            : name switch
            {
                "share.record.lock.duration.ms" => (
                    Milliseconds(BrokerFlags.GroupShareMinLockDuration),
                    Milliseconds(BrokerFlags.GroupShareMaxLockDuration)),
                "share.delivery.count.limit" => ((int)widest.least, Get(BrokerFlags.GroupShareMaxDeliveryLimit)),
                "share.partition.max.record.locks" => ((int)widest.least, Get(BrokerFlags.GroupShareMaxLocksLimit)),
                _ when BrokerFlags.GroupTimeLimits.TryGetValue(name, out var flags) =>
                    (Milliseconds(flags.Item1), Milliseconds(flags.Item2)),
                _ => ((int)widest.least, (int)widest.most),
            };

    /// <summary>Returns the value of a flag, or its default.</summary>
    public T Get<T>(BrokerFlag<T> flag) => Options.Get(flag);

    /// <summary>Returns the value of a flag whose unit is milliseconds, as a number.</summary>
    public int Milliseconds(BrokerFlag<TimeSpan> flag) => (int)Get(flag).TotalMilliseconds;

    /// <summary>Makes the settings from the command line's options.</summary>
    public static BrokerSettings From(BrokerOptions options, MemoryPlan memory, IReadOnlyList<Listener> listeners)
    {
        var hasLogin = listeners.Any(static listener => listener.RequiresLogin);
        var admin = options.Get(BrokerFlags.AdminUser);
        var superUsers = options.Get(BrokerFlags.SuperUsers);
        return new BrokerSettings
        {
            Options = options,
            Listeners = listeners,
            MaxRequestBytes = memory.MaxRequestBytes,
            FetchMemoryBytes = memory.FetchBytes,
            MessageMemoryBytes = memory.MessageBytes,
            RecompressionMemoryBytes = memory.RecompressionBytes,
            Quotas = new QuotaSettings { MaxUses = memory.QuotaUses },
            MaxFetchSessionPartitions = memory.FetchSessionPartitions,

            // A lagging consumer holds its memory while the store is read. If it held all of it, the other consumers
            // would wait until their records have left the cache.
            FetchMaxBytes = (int)Math.Min(55L * 1024 * 1024, memory.FetchBytes / 2),
            MaxConnections = memory.MaxConnections,
            Acls = new AclSettings
            {
                // The first user of a cluster gives the others their permissions.
                SuperUsers = hasLogin && admin is not null ? superUsers.Add($"User:{admin}") : superUsers,
                HasLogin = hasLogin,
                AcceptsCertificates = options.Tls.ClientAuth != TlsClientAuth.None,
                RequiresCertificates = options.Tls.ClientAuth == TlsClientAuth.Required && listeners.All(static one => one.Encrypts),
                OpensCluster = options.Get(BrokerFlags.OpenCluster),
                VerdictBytes = memory.VerdictBytes,
                AllowsWithoutAcl = options.Get(BrokerFlags.AllowEveryoneIfNoAclFound),
            },
            Login = LoginSettings.From(options.Login),
        };
    }
}
