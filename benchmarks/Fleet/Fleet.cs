using System.Diagnostics;
using System.Net;
using Confluent.Kafka;
using Confluent.Kafka.Admin;

namespace Tansu.Benchmarks;

/// <summary>Describes the brokers of a <see cref="Fleet"/>.</summary>
internal sealed record FleetPlan(int Brokers)
{
    public string Program { get; init; } = OtherProcess.BrokerProgram;

    /// <summary>The URL of an empty store; null for a <see cref="TimedS3"/>.</summary>
    public string? Store { get; init; }

    /// <summary>Whether the <see cref="TimedS3"/> is the data store of <see cref="Store"/>.</summary>
    public bool HasDataStore { get; init; }

    /// <summary>The configuration of the topic.</summary>
    public Dictionary<string, string> TopicConfigs { get; init; } = [];

    /// <summary>Whether the <see cref="TimedS3"/> keeps large objects in files, to save memory.</summary>
    public bool KeepsFiles { get; init; }

    /// <summary>Further settings of each broker, as <c>NAME=value</c>.</summary>
    public string[] Settings { get; init; } = [];

    public int Partitions { get; init; } = Fleet.Partitions;

    /// <summary>Whether all brokers are behind one address.</summary>
    public bool HasOneAddress { get; init; }

    /// <summary>Whether each broker has a second listener, with TLS.</summary>
    public bool HasTls { get; init; }

    /// <summary>The racks, which brokers get in turns.</summary>
    public string[] Racks { get; init; } = [];

    /// <summary>Changes the variables with which each broker reaches its store and the others.</summary>
    public Func<string[], string[]> Reroute { get; init; } = static variables => variables;
}

/// <summary>Brokers on one new store, with one shard and one topic.</summary>
internal sealed class Fleet : IDisposable
{
    public const int Partitions = 12;

    /// <summary>Longer than a lease, after which brokers know each other without links too.</summary>
    public static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);

    private readonly FleetPlan _plan;
    private readonly TimedS3 _s3;
    private readonly Balancer? _balancer;
    private readonly Balancer? _tlsBalancer;
    private readonly DirectoryInfo? _certificates;
    private readonly List<FleetBroker> _brokers = [];

    private Fleet(FleetPlan plan)
    {
        _plan = plan;
        _s3 = new TimedS3(IPAddress.Loopback);
        _s3.Folder = plan.KeepsFiles ? Directory.CreateTempSubdirectory("tansu-fleet-") : null;
        _balancer = plan.HasOneAddress ? new Balancer(number => _brokers[number % _brokers.Count].Address) : null;
        _certificates = plan.HasTls ? Directory.CreateTempSubdirectory("tansu-fleet-tls-") : null;
        _tlsBalancer = plan is { HasOneAddress: true, HasTls: true }
            ? new Balancer(number => _brokers[number % _brokers.Count].Tls!.Address)
            : null;
    }

    /// <summary>The brokers that run.</summary>
    public FleetBroker[] Brokers => [.. _brokers.Where(static broker => !broker.HasEnded)];

    /// <summary>All brokers so far, including those that have exited.</summary>
    public IReadOnlyList<FleetBroker> Started => _brokers;

    public string Bootstrap => _balancer?.Address.ToString() ?? string.Join(',', Brokers.Select(static broker => broker.Address));

    /// <summary>The addresses of the TLS listeners; null without them.</summary>
    public string? TlsBootstrap => _plan.HasTls
        ? string.Join(',', Brokers.Select(static broker => broker.Tls!.Advertised).Distinct())
        : null;

    /// <summary>The CA certificate of the TLS listeners; null without them.</summary>
    public string? CaFile => _certificates is null ? null : Path.Combine(_certificates.FullName, "ca.crt");

    /// <summary>The requests to S3 so far; none on another store.</summary>
    public S3Counts Requests => _s3.Counts;

    /// <inheritdoc cref="TimedS3.WrittenBytes"/>
    public long WrittenBytes => _s3.WrittenBytes;

    /// <inheritdoc cref="TimedS3.Dollars"/>
    public double Dollars => _s3.Dollars;

    /// <inheritdoc cref="TimedS3.HasTail"/>
    public bool HasTail { get => _s3.HasTail; set => _s3.HasTail = value; }

    /// <summary>Starts the brokers, creates the topic, and waits until the brokers know each other.</summary>
    public static async Task<Fleet> StartAsync(FleetPlan plan)
    {
        var fleet = new Fleet(plan);
        try
        {
            await fleet.JoinAsync();
            using (var admin = AdminOf(fleet.Brokers[0].Address))
            {
                var topic = new TopicSpecification
                {
                    Name = RecordFrames.TopicName,
                    NumPartitions = plan.Partitions,
                    ReplicationFactor = 1,
                    Configs = plan.TopicConfigs,
                };
                await admin.CreateTopicsAsync([topic]);
            }

            await Task.WhenAll(Enumerable.Range(1, plan.Brokers - 1).Select(_ => fleet.JoinAsync()));
            await Task.WhenAll(fleet.Brokers.Select(broker => Task.Run(() => fleet.UntilMetAsync(broker))));
            return fleet;
        }
        catch
        {
            fleet.Dispose();
            throw;
        }
    }

    /// <summary>Starts one more broker.</summary>
    public Task JoinAsync()
    {
        var rack = _plan.Racks.Length == 0 ? null : _plan.Racks[_brokers.Count % _plan.Racks.Length];
        string[] store = _plan.Store is null ? _s3.Variables : [$"STORAGE_ENGINE={_plan.Store}"];
        string[] data = _plan.HasDataStore ? _s3.DataStoreVariables : [];
        string[] zone = rack is null ? [] : [$"BROKER_RACK={rack}"];
        string[] variables = ["MEMORY_LIMIT=1GiB", .. _plan.Reroute([.. store, .. data]), .. zone, .. _plan.Settings];
        var broker = new FleetBroker(
            _plan.Program, variables, _balancer?.Address, tls: NewTls())
        {
            Rack = rack,
        };
        _brokers.Add(broker);
        return broker.UntilReadyAsync();
    }

    /// <summary>Waits until a broker has exited, and starts today's program at its address.</summary>
    public async Task RestartAsync(FleetBroker old)
    {
        using var late = new CancellationTokenSource(Patience);
        while (!old.HasEnded)
        {
            await Task.Delay(20, late.Token);
        }

        _brokers.Add(old.Successor());
        await _brokers[^1].UntilReadyAsync();
    }

    /// <summary>Returns the sum of a metric over the brokers.</summary>
    public async Task<double> SumAsync(string beginning) =>
        (await Task.WhenAll(Brokers.Select(broker => broker.MetricAsync(beginning)))).Sum() ?? 0;

    /// <summary>Finds the broker that wrote the shard's last entry, or else the one that wrote most entries.</summary>
    public async Task<FleetBroker> WriterAsync() => (await Task.WhenAll(Brokers.Select(static async broker => (
        Broker: broker,
        Rank: (await broker.MetricAsync("tansu_log_writer{log=\"shard-0\""), await broker.MetricAsync("tansu_commit_seconds_count{log=\"shard-0\""))))))
        .MaxBy(static found => found.Rank).Broker;

    public void Dispose()
    {
        _balancer?.Dispose();
        _brokers.ForEach(static broker => broker.Dispose());
        _s3.Dispose();
        _tlsBalancer?.Dispose();
        _certificates?.Delete(recursive: true);
    }

    private TlsListener? NewTls()
    {
        if (_certificates is null)
        {
            return null;
        }

        var address = new IPEndPoint(IPAddress.Loopback, Scratch.FreePort());
        return new(address, _tlsBalancer?.Address ?? address, _certificates.FullName);
    }

    private static IAdminClient AdminOf(IPEndPoint broker) =>
        new AdminClientBuilder(new AdminClientConfig { BootstrapServers = broker.ToString() }).SetLogHandler(static (_, _) => { }).Build();

    private async Task UntilMetAsync(FleetBroker broker)
    {
        var clock = Stopwatch.StartNew();
        while (await broker.MetricAsync("tansu_link_peers") < _plan.Brokers - 1 || (!_plan.HasOneAddress && ListedBy(broker) < _plan.Brokers))
        {
            if (clock.Elapsed > Patience)
            {
                throw new InvalidOperationException($"the broker at {broker.Address} has not met all others");
            }

            await Task.Delay(200);
        }
    }

    private static int ListedBy(FleetBroker broker)
    {
        using var admin = AdminOf(broker.Address);
        return admin.GetMetadata(RecordFrames.TopicName, Patience).Brokers.Count;
    }
}
