using Tansu.Adapters.Stores;
using Tansu.Broker.Core;
using Tansu.Broker.Memory;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Broker.Securing;
using Tansu.Broker.Settings;
using Tansu.CommandLine;
using Tansu.Engine;

namespace Tansu.Broker.Runtime;

/// <summary>Turns flags into the options of a broker's parts.</summary>
internal static class BrokerWiring
{
    /// <summary>
    /// The least time that trimmed entries stay in the store. A broker that was paused then finds its next entry taken,
    /// and so learns that it is behind.
    /// </summary>
    private static readonly TimeSpan LeastTrimGrace = TimeSpan.FromMinutes(1);

    /// <summary>Trimmed entries stay this long in the first of two stores, unless --gc-grace is given.</summary>
    private static readonly TimeSpan FirstStoreTrimGrace = TimeSpan.FromMinutes(5);

    /// <summary>The options of the store that follow from flags.</summary>
    public static StoreOptions StoreOf(BrokerOptions options) => new()
    {
        S3TrimGrace = TrimGraceOf(options) is var grace && grace > LeastTrimGrace ? grace : LeastTrimGrace,
        S3TrimWait = TimeSpan.FromSeconds(1),
        Hedges = true,
    };

    /// <summary>The options of the cluster that follow from flags, the memory, and the store's disk if any.</summary>
    public static ClusterOptions ClusterOf(BrokerSettings settings, MemoryPlan memory, DiskRoom? disk)
    {
        var (options, listeners) = (settings.Options, settings.Listeners);
        return new ClusterOptions
        {
            ClusterId = options.Get(BrokerFlags.ClusterId),
            ShardCount = options.Get(BrokerFlags.Shards),
            AdvertisedHost = listeners[0].Told.Host,
            AdvertisedPort = listeners[0].Told.Port,
            FurtherListeners = listeners.Skip(1).ToDictionary(
                static listener => listener.Name, static listener => (listener.Told.Host, listener.Told.Port)),
            Rack = options.Get(BrokerFlags.Rack),
            CommitInterval = options.Get(BrokerFlags.CommitInterval),
            NodeLease = options.Get(BrokerFlags.NodeLease),
            Groups = settings.Groups,
            GroupDefaults = settings.GroupDefaults,
            Transactions = settings.Transactions,
            ProducerIdExpirationMs = settings.Milliseconds(BrokerFlags.ProducerIdExpiration),
            GroupInitialRebalanceDelay = options.Get(BrokerFlags.GroupInitialRebalanceDelay),
            CacheBytes = memory.CacheBytes,
            UnmergedBytes = memory.UnmergedBytes,
            ReadAheadBytes = memory.ReadAheadBytes,
            MaxEntryBytes = memory.EntryBytes,
            MaxPutBytes = memory.PutBytes,
            MaxBatchesPerEntry = memory.EntryBatches,
            StateBytes = memory.StateBytes,
            CompactionInterval = options.Get(BrokerFlags.CompactionInterval),
            Disk = disk,

            // A segment has half of this memory, and must fit into the working room of a small disk.
            CompactionMemoryBytes = Math.Min(
                memory.CompactionBytes, Math.Max(1 << 20, disk?.WorkingBytes ?? long.MaxValue)),
            MergeJobs = memory.MergeJobs,
            CleaningJobs = memory.CleaningJobs,
            WorkBytes = memory.WorkBytes,
            StandbyBytes = memory.StandbyBytes,
            LakeMemoryBytes = memory.LakeBytes,
            AclPolicyOf = settings.Acls.PolicyOf,
            GarbageGrace = options.Get(BrokerFlags.GcGrace),
            DataStoreBacklogBytes = options.Get(BrokerFlags.DataStoreBacklog),
            EraseWithin = options.Get(BrokerFlags.EraseWithin),
            EraseLimitsHistory = options.Has(BrokerFlags.EraseWithin),
            DefaultHistory = TrimGraceOf(options),
        };
    }

    /// <summary>Sets the limits of connections and requests.</summary>
    public static T Limit<T>(T network, BrokerOptions options, MemoryPlan memory)
        where T : ConnectionOptions => network with
        {
            MaxRequestBytes = memory.MaxRequestBytes,
            MaxSmallRequestBytes = memory.SmallRequestBytes,
            MaxBeginningBytes = memory.BeginningBytes,
            MaxLargeRequestBytes = memory.LargeRequestBytes,
            MaxConnections = memory.MaxConnections,
            MaxConnectionsPerAddress = options.Get(BrokerFlags.MaxConnectionsPerIp),
            MaxConnectionsPerUser = options.Get(BrokerFlags.MaxConnectionsPerUser),
            MaxRequestBytesBeforeLogin = options.Has(BrokerFlags.OauthJwksUrl) ? FrameBuffer.FirstBytes : 8 * 1024,
            SlowClientTimeout = options.Get(BrokerFlags.SlowClient),
            IdleTimeout = options.Get(BrokerFlags.ConnectionIdle),
        };

    /// <summary>Stores what logins need. To be called before the broker serves clients.</summary>
    public static async Task PrepareLoginsAsync(BrokerCore broker)
    {
        if (broker.Cluster.IsReadOnly)
        {
            return;
        }

        var (cluster, settings) = (broker.Cluster, broker.Settings);
        await new ClosedCluster(cluster, settings, broker.Auditor, broker.Log).SettleAsync().ConfigureAwait(false);
        await new FirstUser(cluster, broker.Logins.Users, broker.Auditor, broker.Log)
            .CreateAsync(settings.Options.Login, settings.AdminTimeout).ConfigureAwait(false);
        if (settings.Acls.HasLogin)
        {
            await DecoySecret.CreateAsync(cluster, settings.AdminTimeout).ConfigureAwait(false);
        }
    }

    /// <summary>Creates the dispatcher to which the listeners give their requests.</summary>
    public static RequestDispatcher DispatcherOf(BrokerCore broker, ApiTable apis) => new(apis, broker.Log)
    {
        ReplyBudget = broker.FetchMemory.Reserve.Budget,
        BacklogBudget = broker.FetchBudget,
        SlowRequests = broker.Settings.Get(BrokerFlags.SlowRequest) is { Ticks: > 0 } slow
            ? new SlowRequestLog(slow, new RateLimitedLog(broker.Log.Event("request.slow"), broker.TimeProvider))
            : null,
        Quotas = broker.Quotas,
        Usage = broker.Usage,
    };

    private static TimeSpan TrimGraceOf(BrokerOptions options) =>
        options.Get(BrokerFlags.DataStore) is null || options.Has(BrokerFlags.GcGrace)
            ? options.Get(BrokerFlags.GcGrace)
            : FirstStoreTrimGrace;
}
