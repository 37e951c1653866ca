using Tansu.Adapters.Stores;
using Tansu.Broker.Core;
using Tansu.Broker.Network;
using Tansu.Broker.Settings;
using Tansu.Client.Operations;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Health;
using Tansu.Engine.Lake;

namespace Tansu.Web.Surveys;

/// <summary>Adds the problems that every broker may have to its <see cref="ProblemSources"/>.</summary>
internal static class KnownProblems
{
    /// <summary>The kind of the problem that all brokers see alike, since the catalog has it.</summary>
    public const string OfTables = "tables";

    private static readonly TimeSpan Lately = TimeSpan.FromMinutes(5);

    /// <summary>A broker that has only paused reconnects within this time.</summary>
    private static readonly TimeSpan ReconnectTime = TimeSpan.FromSeconds(2);

    public static void AddTo(
        ProblemSources problems,
        Cluster cluster,
        BrokerSettings settings,
        IReadOnlyList<KafkaListener> listeners,
        Func<DateTime?> certificateExpiry,
        TimeProvider clock)
    {
        AddStores(cluster, settings, problems, clock);
        AddWork(cluster, problems, clock);
        var hasRefused = Watch(clock, Lately, () => listeners.Sum(static listener => listener.RefusedConnectionCount));
        problems.Add(
            "connections",
            "List the clients with `tansu connections`, or raise --max-connections, --max-connections-per-user or "
            + "--max-connections-per-ip.",
            () => FindConnectionProblem(listeners is [var first, ..] ? first.Resources.Admission : null, hasRefused()));
        problems.Add(
            "certificate",
            "Replace the certificate files. The broker reloads them without a restart.",
            () => certificateExpiry() is { } end
                ? $"A TLS certificate is valid only until {end:yyyy-MM-dd HH:mm} UTC."
                : null);
    }

    /// <summary>The ids of the other live nodes with which this broker has no link.</summary>
    public static int[] UnlinkedNodes(Cluster cluster) =>
    [
        .. cluster.Nodes.All.Select(static node => node.Id)
            .Where(id => id != cluster.Self.Id && cluster.Peers?.Linked.Any(peer => peer.Card.NodeId == id) != true),
    ];

    /// <summary>Describes failing reads of the log store.</summary>
    public static ProblemReport OfReads(StoreFailure failure, DateTimeOffset since) =>
        StoreProblems.Of("store", "Reads from the store", failure, since);

    private static void AddRequests(ProblemSources problems, string kind, string requests, RequestMonitor? monitor) =>
        problems.Add(kind, () =>
            monitor?.Failure is { } failure ? StoreProblems.Of(kind, requests, failure, monitor.Since) : null);

    private static string? FindConnectionProblem(ConnectionAdmission? admission, bool hasRejectedLately)
    {
        var text = hasRejectedLately ? "Too many connections: some were rejected in the last five minutes."
            : admission is { IsFull: true } ? "The broker is at its connection limit."
            : null;
        return text is not null && admission?.DescribeHolders() is { } holders ? $"{text} {holders}" : text;
    }

    private static ProblemReport? FindSpaceProblem(Cluster cluster)
    {
        if (cluster.WriteFailure is { IsFull: true } full)
        {
            return StoreProblems.OfFull(StoreFailure.Of(full), cluster.Disk);
        }

        return cluster.Disk is { IsShort: true } disk
            ? new("space", "The store's disk is nearly full.", disk.Remedy)
            : null;
    }

    private static string? FindPostponedWork(Cluster cluster)
    {
        if (cluster.Shards.Any(static shard => shard.Compactor.ErasureWaitsForSpace))
        {
            return "Erasure is waiting for disk space, so deleted records may remain past the --erase-within deadline.";
        }

        return cluster.Shards.Any(static shard => shard.Compactor.MergingWaitsForSpace)
            ? "Merging and compaction are waiting for disk space, to leave the rest to producers."
            : null;
    }

    private static ProblemReport? FindLostBrokers(Cluster cluster)
    {
        const string Remedy = "Check its log, machine and network, then restart it. Its clients move to other brokers.";
        LostBroker[] lost = [.. cluster.LostBrokers.For(ReconnectTime).Where(static one => !one.IsPooled)];
        var sentences = lost.OrderBy(static one => one.Card.NodeId)
            .Select(static one => $"Broker {one.Card.NodeId} {(one.HasCrashed ? "has crashed" : "is unresponsive")}.");
        return lost.Length == 0
            ? null
            : new("broker", string.Join(' ', sentences), Remedy) { SinceMs = lost[0].Since.ToUnixTimeMilliseconds() };
    }

    private static void AddStores(Cluster cluster, BrokerSettings settings, ProblemSources problems, TimeProvider clock)
    {
        var reads = cluster.LogStoreMonitor?.Reads;
        problems.Add("store", () => reads?.Failure is { } failure ? OfReads(failure, reads.Since) : null);
        AddRequests(problems, "writes", "Writes to the store", cluster.LogStoreMonitor?.Writes);
        problems.Add("space", () => FindSpaceProblem(cluster));
        problems.Add(
            "maintenance",
            "Add storage capacity, shorten the recovery window (`tansu cluster set-history`) or release forks. "
            + "`tansu erase` needs little space, but discards all recovery points and ends forks.",
            () => FindPostponedWork(cluster));
        problems.Add(
            "lifecycle",
            BucketPolicies.ExpiryRemedy,
            () => cluster.Buckets.Select(static bucket => bucket.Expiry).OfType<string>().FirstOrDefault()
                ?? cluster.Lake?.Expiry);
        problems.Add("replication", PostgresStandbys.Remedy, () => cluster.DatabaseStandbys?.Risk);

        AddRequests(problems, "data-store", "Reads from the data store", cluster.DataStoreMonitor?.Reads);
        AddRequests(problems, "data-store", "Writes to the data store", cluster.DataStoreMonitor?.Writes);
        var (data, limitBytes) = (cluster.DataStore, settings.Get(BrokerFlags.DataStoreBacklog));
        problems.Add(
            "data-store",
            "Check that the broker can reach it. Produce requests are rejected once the backlog exceeds "
            + "--data-store-backlog.",
            () => data?.BacklogBytes > limitBytes / 2 ? "The data store backlog exceeds half of its limit." : null);

        var isDamaged = Watch(
            clock, TimeSpan.FromHours(1), () => cluster.Shards.Sum(static one => one.Reader.DamagedReads));
        problems.Add(
            "damage",
            "Run `tansu check` on the store.",
            () => isDamaged() ? "Reads found corrupt or missing records in the last hour." : null);
    }

    private static void AddWork(Cluster cluster, ProblemSources problems, TimeProvider clock)
    {
        problems.Add("broker", () => FindLostBrokers(cluster));
        problems.Add(
            "unwell",
            "Check its machine and network, or replace it. The other brokers serve its clients.",
            () => cluster.Health?.Problem is { } cause ? $"A broker is unhealthy: {cause}." : null);
        problems.Add(
            "links",
            "Check that it is running and that brokers can reach each other on the --link-url port, with one MTU.",
            () => cluster.Peers is not null && UnlinkedNodes(cluster) is [_, ..] ids
                ? $"No inter-broker connection to broker {string.Join(", ", ids)}."
                : null);

        var state = cluster.StateBudget;
        var hasRefused = Watch(clock, Lately, () => state.RefusalCount);
        problems.Add(
            "memory",
            "Raise --memory-limit on all brokers, or delete topics and groups.",
            () => StateProblem.Describe(state, hasRefused()));

        // Jobs fail with the store, and the name of one, such as the standby's, would point to the wrong cause.
        problems.Add(
            "jobs",
            "The broker keeps retrying. See its log for the cause.",
            () => cluster.LogStoreMonitor is not { IsFailing: true } && cluster.FailingJobs is [_, ..] names
                ? $"Background jobs are failing: {string.Join(", ", names)}."
                : null);
        problems.Add(
            OfTables,
            "Run `tansu lake status` to see the cause.",
            () => TableHealth.TopicsOf(cluster.Catalog)
                .Count(topic => cluster.TableOf(topic, clock.NowMs()).Hindrance is not null) switch
            {
                0 => null,
                1 => "1 table is failing, lagging or incomplete.",
                var count => $"{count} tables are failing, lagging or incomplete.",
            });
        problems.Add(
            OfTables,
            "Run `tansu lake status` to see which, and how to clear this problem.",
            () => TableHealth.TopicsOf(cluster.Catalog)
                .Count(topic => LakeRules.reportOf(cluster.Catalog, topic).TableMissed > 0) switch
            {
                0 => null,
                1 => "1 table has missed records, which were deleted before it had them.",
                var count => $"{count} tables have missed records, which were deleted before they had them.",
            });
    }

    /// <summary>Makes a function that says whether a counter has risen within a time.</summary>
    private static Func<bool> Watch(TimeProvider clock, TimeSpan time, Func<long> counter)
    {
        var (gate, known, risenAt) = (new Lock(), 0L, 0L);
        return () =>
        {
            lock (gate)
            {
                var count = counter();
                (known, risenAt) = (count, count > known ? clock.GetTimestamp() : risenAt);
                return known > 0 && clock.GetElapsedTime(risenAt) < time;
            }
        };
    }
}
