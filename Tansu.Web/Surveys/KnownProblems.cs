using Tansu.Adapters.Stores;
using Tansu.Broker.Core;
using Tansu.Broker.Network;
using Tansu.Broker.Settings;
using Tansu.CommandLine;
using Tansu.Engine;
using Tansu.Engine.Lake;

namespace Tansu.Web.Surveys;

/// <summary>Adds the problems that every broker may have to its <see cref="ProblemSources"/>.</summary>
internal sealed class KnownProblems
{
    /// <summary>The kind of the problem that all brokers see alike, since the catalog has it.</summary>
    public const string OfTables = "tables";

    private static readonly TimeSpan Lately = TimeSpan.FromMinutes(5);

    private readonly List<Func<bool>> _watches = [];
    private readonly TimeProvider _clock;

    public KnownProblems(
        ProblemSources problems,
        Cluster cluster,
        BrokerSettings settings,
        StoreMeasures? measures,
        IReadOnlyList<KafkaListener> listeners,
        Func<DateTime?> certificateExpiry,
        TimeProvider clock)
    {
        _clock = clock;
        AddStores(cluster, settings, measures, problems);
        AddWork(cluster, problems);
        var hasRefused = Watch(Lately, () => listeners.Sum(static listener => listener.RefusedConnectionCount));
        problems.Add(
            "connections",
            "Find the client with `tansu connections`, or raise --max-connections or --max-connections-per-ip.",
            () => hasRefused() ? "Too many connections: some were rejected in the last five minutes." : null);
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

    /// <summary>Looks at the counters, so that an old rise does not seem new to the first question.</summary>
    public void Sample() => _watches.ForEach(static watch => watch());

    private void AddStores(Cluster cluster, BrokerSettings settings, StoreMeasures? measures, ProblemSources problems)
    {
        var away = ProblemSources.StoreAway;
        problems.Add(away.Kind, away.Cure, () => measures?.Outage?.IsAway == true ? away.Text : null);
        problems.Add(
            "writes",
            "See the broker log for the storage error.",
            () => cluster.WriteFailure is { IsFull: false } ? "The store is not accepting writes." : null);
        problems.Add(
            "space",
            "Add storage capacity, or delete topics or records.",
            () => cluster.WriteFailure is { IsFull: true } ? "The store is full and is rejecting records."
                : cluster.Disk is { IsShort: true } ? "The store's disk is nearly full."
                : null);

        problems.Add(
            "lifecycle",
            BucketPolicies.ExpiryRemedy,
            () => cluster.Buckets.Select(static bucket => bucket.Expiry).OfType<string>().FirstOrDefault());

        var (data, limitBytes) = (cluster.DataStore, settings.Get(BrokerFlags.DataStoreBacklog));
        problems.Add(
            "data-store",
            "Check that the broker can reach it. Produce requests are rejected once the backlog exceeds "
            + "--data-store-backlog.",
            () => data?.Measures.Outage?.IsAway == true ? "The data store is unavailable."
                : data?.BacklogBytes > limitBytes / 2 ? "The data store backlog exceeds half of its limit."
                : null);

        var isDamaged = Watch(TimeSpan.FromHours(1), () => cluster.Shards.Sum(static one => one.Reader.DamagedReads));
        problems.Add(
            "damage",
            "Run `tansu check` on the store.",
            () => isDamaged() ? "Reads found corrupt or missing records in the last hour." : null);
    }

    private void AddWork(Cluster cluster, ProblemSources problems)
    {
        problems.Add(
            "unwell",
            "Check its machine and network, or replace it. The other brokers serve its clients.",
            () => cluster.Health?.Problem is { } cause ? $"A broker is unhealthy: {cause}." : null);
        problems.Add(
            "links",
            "Check that it is running and that brokers can reach each other on the --link-url port.",
            () => cluster.Peers is not null && UnlinkedNodes(cluster) is [_, ..] ids
                ? $"No inter-broker connection to broker {string.Join(", ", ids)}."
                : null);

        var state = cluster.StateBudget;
        var hasRefused = Watch(Lately, () => state.RefusalCount);
        problems.Add(
            "memory",
            "Raise --memory-limit on all brokers, or delete topics and groups.",
            () => hasRefused()
                ? "Cluster state reached its memory limit: changes were rejected in the last five minutes."
                : state.IsLastingLarge ? "Cluster state is approaching its memory limit."
                : null);
        problems.Add(
            "jobs",
            "The broker keeps retrying. See its log for the cause.",
            () => cluster.FailingJobs is [_, ..] names ? $"Background jobs are failing: {string.Join(", ", names)}." : null);
        problems.Add(
            OfTables,
            "Run `tansu lake status` to see the cause.",
            () => TableHealth.TopicsOf(cluster.Catalog)
                .Count(topic => cluster.TableOf(topic, _clock.NowMs()).Problem is not null) switch
            {
                0 => null,
                1 => "1 table is failing or lagging.",
                var count => $"{count} tables are failing or lagging.",
            });
    }

    /// <summary>Makes a function that says whether a counter has risen within a time.</summary>
    private Func<bool> Watch(TimeSpan time, Func<long> counter)
    {
        var (gate, known, risenAt) = (new Lock(), 0L, 0L);
        _watches.Add(() =>
        {
            lock (gate)
            {
                var count = counter();
                (known, risenAt) = (count, count > known ? _clock.GetTimestamp() : risenAt);
                return known > 0 && _clock.GetElapsedTime(risenAt) < time;
            }
        });
        return _watches[^1];
    }
}
