using System.Net;
using Tansu.Adapters.Stores;
using Tansu.Broker.Access;
using Tansu.Broker.Settings;
using Tansu.Broker.Usage;
using Tansu.Client.Operations;
using Tansu.CommandLine;
using Tansu.Engine;

namespace Tansu.Web.Surveys;

/// <summary>
/// Measures this broker's requests to stores and its traffic between zones for an hour, and extends them to a month.
/// Safe for any thread.
/// </summary>
internal sealed class TrafficCosts
{
    private const string Writes = "PUT and LIST requests";
    private const string Reads = "GET and HEAD requests";
    private const string OfUnzoned = "traffic of clients without a zone, estimated";

    /// <summary>AWS charges a cent for each GB that leaves a zone, and a cent where it arrives.</summary>
    private const double ZonePrice = 0.02;

    /// <summary>The most bytes of one entry or data object.</summary>
    private const double PutBytes = 8 * 1024 * 1024;

    private static readonly TimeSpan Month = TimeSpan.FromDays(30);
    private static readonly TimeSpan Window = TimeSpan.FromHours(1);
    private static readonly TimeSpan SampleEvery = TimeSpan.FromMinutes(5);

    /// <summary>The time after a start whose requests are no steady load, with the first maintenance run.</summary>
    private static readonly TimeSpan Startup = TimeSpan.FromMinutes(2);

    /// <summary>The startup leaves the window at this age, before the tool accepts the measurement.</summary>
    private static readonly TimeSpan StartupWindow = TimeSpan.FromMinutes(4);

    private readonly Cluster _cluster;
    private readonly BrokerSettings _settings;
    private readonly BrokerUsage _usage;
    private readonly IStore? _bucket;
    private readonly StoreMeasures? _measures;
    private readonly TimeProvider _clock;
    private readonly Lock _lock = new();
    private readonly List<Sample> _samples = [];

    /// <summary>The commit interval whose saving is computed.</summary>
    private readonly TimeSpan _longerInterval;

    /// <summary>The sums at the start of the present interval.</summary>
    private Sums _rolled;

    /// <summary>Whether the first sample is still that of the broker's start.</summary>
    private bool _hasStartup = true;

    public TrafficCosts(
        Cluster cluster,
        BrokerSettings settings,
        BrokerUsage usage,
        IStore? bucket,
        StoreMeasures? measures,
        TimeProvider clock)
    {
        _cluster = cluster;
        _settings = settings;
        _usage = usage;
        _bucket = bucket;
        _measures = measures;
        _clock = clock;
        var intervalMs = _settings.Get(BrokerFlags.CommitInterval)?.TotalMilliseconds ?? 0;
        _longerInterval = TimeSpan.FromMilliseconds(Math.Max(250, 2 * intervalMs));
        _rolled = new(_clock.GetTimestamp(), WritesByShard(), 0, 0, 0);
        _samples.Add(new(_rolled, [.. CostsOf(_rolled)]));
    }

    /// <summary>Ends an interval, also that of <see cref="BrokerUsage"/>, whose clients it has to see first.</summary>
    public void Roll()
    {
        lock (_lock)
        {
            _rolled = SumsNow();
            _usage.Roll();
            if (_hasStartup && _samples.Count > 1 && Since(_samples[0].Sums) >= StartupWindow)
            {
                _hasStartup = false;
                _samples.RemoveAt(0);
            }

            if (Since(_samples[^1].Sums) >= (_hasStartup && _samples.Count == 1 ? Startup : SampleEvery))
            {
                _samples.Add(new(_rolled, [.. CostsOf(_rolled)]));
                _samples.RemoveRange(0, Math.Max(0, _samples.FindLastIndex(one => Since(one.Sums) >= Window)));
            }
        }
    }

    /// <summary>The quantities of a month that goes on like the measured time.</summary>
    public SurveyReport Report()
    {
        lock (_lock)
        {
            var (first, now) = (_samples[0], SumsNow());
            var times = Month.TotalSeconds / Math.Max(1, Since(first.Sums).TotalSeconds);
            double Monthly(CostReport cost) =>
                times * (cost.Quantity - (Array.Find(first.Costs, old => old.Item == cost.Item)?.Quantity ?? 0));
            return new()
            {
                MeasuredMs = (long)Since(first.Sums).TotalMilliseconds,
                Costs = [.. CostsOf(now).Select(cost => cost with { Quantity = Math.Max(0, Monthly(cost)) })],
                Savings = [.. SavingsOf(first.Sums, now, times)],
            };
        }
    }

    private static CostReport[] OfStore(string? store, S3Requests? requests, (long Written, long Read) bytes)
    {
        if (store is null || requests?.Snapshot() is not { } counts)
        {
            return [];
        }

        var prices = StorePrices.Of(store);
        return
        [
            new(Writes, (counts.Put + counts.List) / 1000.0, "thousand", "put", prices.Put, prices.Source),
            new(Reads, (counts.Get + counts.Head) / 1000.0, "thousand", "get", prices.Get, prices.Source),
            new("bytes written", bytes.Written / StorePrices.GigabyteBytes, "GB",
                "upload", prices.Upload, prices.Source),
            new("bytes read", bytes.Read / StorePrices.GigabyteBytes, "GB", "download", prices.Download, prices.Source),
        ];
    }

    private static (long Written, long Read) BytesOf(StoreMeasures? use)
    {
        long Sum(params StoreRequestKind[] kinds) => kinds.Sum(kind => use?.Of(kind).Bytes ?? 0);
        return (
            Sum(StoreRequestKind.Append, StoreRequestKind.PutObject, StoreRequestKind.SaveSnapshot),
            Sum(StoreRequestKind.ReadEntries, StoreRequestKind.ReadRecords, StoreRequestKind.ReadObject));
    }

    /// <summary>Gives the costs of a further store items and prices of their own.</summary>
    private static IEnumerable<CostReport> Named(string store, string prefix, CostReport[] costs) =>
        costs.Select(cost => cost with { Item = $"{cost.Item}, {store}", PriceName = prefix + cost.PriceName });

    private static CostReport OfZones(string item, double bytes) =>
        new(item, bytes / StorePrices.GigabyteBytes, "GB", "zone", ZonePrice, "AWS, between zones");

    private TimeSpan Since(Sums sums) => _clock.GetElapsedTime(sums.At);

    /// <summary>Counts entries and uploads. The bytes of a writer's commits include those of its own uploads.</summary>
    private ShardWrites[] WritesByShard() =>
    [
        .. _cluster.Shards.Select(static shard => shard.Replica.Status.Commits).Select(static one => new ShardWrites(
            one.Latency.Cumulated()[^1] + one.Uploads.Cumulated()[^1], one.Bytes.Sum, one.Uploads.Sum)),
    ];

    /// <summary>The quantities since the broker's start.</summary>
    private List<CostReport> CostsOf(Sums sums)
    {
        var data = _cluster.DataStore?.Connection;
        var (standby, copiedBytes) = (_cluster.Standby?.Store, _cluster.Standby?.Status.CopiedBytes ?? 0);
        List<CostReport> costs =
        [
            .. OfStore(_bucket?.Description, _bucket?.Requests, BytesOf(_measures)),
            .. Named("data store", "data-", OfStore(data?.Description, data?.Requests, BytesOf(data?.Measures))),
            .. Named("standby", "standby-", OfStore(standby?.Description, standby?.Requests, (copiedBytes, 0))),
        ];
        if (_settings.Get(BrokerFlags.Rack) is { } rack)
        {
            var far = _cluster.Peers?.Traffic.Where(one => one.Key != rack && one.Key != "") ?? [];
            costs.Add(OfZones("traffic of brokers between zones", far.Sum(static one => one.Value.SentBytes)));
            costs.Add(OfZones("traffic of clients in other zones", sums.FarBytes));
            costs.Add(OfZones(OfUnzoned, sums.UnzonedBytes));
        }

        return costs;
    }

    private IEnumerable<SavingReport> SavingsOf(Sums first, Sums now, double times)
    {
        var intervalMs = (long)_longerInterval.TotalMilliseconds;
        yield return new(
            $"--commit-interval {intervalMs}",
            $"A record then waits up to {intervalMs} ms before its write begins.",
            Writes,
            times * (now.SpareCommits - first.SpareCommits) / 1000);
        yield return new(
            "--rack-cidrs",
            "Clients then stay in their zones. Each zone needs an advertised address of its own.",
            OfUnzoned,
            times * (now.UnzonedBytes - first.UnzonedBytes) / StorePrices.GigabyteBytes);
        if (_cluster is { Nodes.All.Count: > 1, NodeLeaseTime: var lease })
        {
            // A node renews its lease three times in each lease time.
            yield return new(
                $"--node-lease-ms {2 * (long)lease.TotalMilliseconds}",
                "Clients then take longer to learn that a broker has crashed.",
                Writes,
                Month / lease * 3 / 2 / 1000);
        }
    }

    /// <summary>Adds the present interval to the sums.</summary>
    private Sums SumsNow()
    {
        var (writes, intervals) = (WritesByShard(), Since(_rolled) / _longerInterval);
        var spare = writes.Select((now, shard) => now.SpareSince(_rolled.Writes.ElementAtOrDefault(shard), intervals))
            .Sum();
        var (far, unzoned) = (_rolled.FarBytes, _rolled.UnzonedBytes);
        if (_settings.Get(BrokerFlags.Rack) is { } rack)
        {
            var others = _cluster.Peers?.Linked.Select(static peer => peer.Card.Rack).OfType<string>() ?? [];
            string[] zones = [.. others.Append(rack).Distinct()];
            foreach (var client in _usage.Clients.All.Where(static one => one.IsActive && !one.IsInRack))
            {
                var bytes = client.SinceRoll(Counted.BytesIn) + client.SinceRoll(Counted.BytesOut);
                var zone = ClientZone.OfId(client.Name, zones) ?? (IPAddress.TryParse(client.Host, out var address)
                    ? ClientZone.OfAddress(address, _settings.Get(BrokerFlags.RackCidrs))
                    : null);
                far += zone is not null && zone != rack ? bytes : 0;

                // A client without a zone is as likely in one of the brokers' zones as in another.
                unzoned += zone is null ? bytes * (zones.Length - 1.0) / zones.Length : 0;
            }
        }

        return new(_clock.GetTimestamp(), writes, _rolled.SpareCommits + spare, far, unzoned);
    }

    /// <summary>Sums since the broker's start. Spare commits are those that the longer interval would save.</summary>
    private sealed record Sums(
        long At, ShardWrites[] Writes, double SpareCommits, double FarBytes, double UnzonedBytes);

    private readonly record struct ShardWrites(long Count, long CommittedBytes, long UploadedBytes)
    {
        /// <summary>
        /// The writes beyond those that so many commit intervals need. Full objects are written at any interval, and
        /// an entry is half full on average.
        /// </summary>
        public double SpareSince(ShardWrites before, double intervals)
        {
            var bytes = Math.Max(CommittedBytes - before.CommittedBytes, UploadedBytes - before.UploadedBytes);
            return Math.Max(0, Count - before.Count - Math.Max(intervals, (bytes / PutBytes) + (intervals / 2)));
        }
    }

    private sealed record Sample(Sums Sums, CostReport[] Costs);
}
