using static Tansu.Benchmarks.FleetBenchmark;

namespace Tansu.Benchmarks;

/// <summary>The parts of <see cref="FleetBenchmark"/> that measure bytes, processor time and money.</summary>
internal static class FleetRates
{
    private const double GiB = 1 << 30;

    /// <summary>The prices at AWS, in cents.</summary>
    private const double CrossedByteCents = 2 / 1e9, PutCents = 0.5 / 1000, GetCents = 0.04 / 1000;

    /// <summary>
    /// How often a byte crosses zones in Kafka with three replicas: two of three producers reach a leader in another
    /// zone, and two followers copy. Consumers read from the follower in their zone.
    /// </summary>
    private const double KafkaCrossings = (2.0 / 3) + 2;

    private static readonly string[] Zones = ["a", "b", "c"];

    /// <summary>Measures the rate of large batches where each broker's link is the limit.</summary>
    public static async Task ThroughputAsync(TimeSpan duration, int megabits)
    {
        const int BatchBytes = 256 * 1024;
        async Task<(double Rate, double Cores)> MeasureAsync(int count)
        {
            using var fleet = await Fleet.StartAsync(new FleetPlan(count) { Megabits = megabits });
            await fleet.FloodAsync(fleet.Brokers, 4, 2, BatchBytes, duration / 8);
            double Spent() => fleet.Brokers.Sum(static broker => broker.ProcessorSeconds) + Environment.CpuUsage.TotalTime.TotalSeconds;
            var before = Spent();
            var (requests, seconds) = await fleet.FloodAsync(fleet.Brokers, 4, 16, BatchBytes, duration);
            return (requests * BatchBytes / seconds / 1e6, (Spent() - before) / seconds);
        }

        var one = await MeasureAsync(1);
        foreach (var (count, goal) in ((int, double)[])[(3, 2.6), (6, 5)])
        {
            var many = await MeasureAsync(count);
            var name = $"{count} brokers, links of {megabits} Mbit/s";
            Row($"{name}: produce", many.Rate, one.Rate, "MB/s", $"at least {goal}", many.Rate >= one.Rate * goal);
            Row($"{name}: processor of brokers, clients and store", many.Cores, one.Cores, "cores");
        }
    }

    /// <summary>Measures the bytes that cross zones and the bill, with clients in each zone.</summary>
    public static async Task ZonesAsync(TimeSpan duration)
    {
        var (one, many) = (await InZonesAsync(1, duration), await InZonesAsync(3, duration));
        const string Name = "3 zones, 24 MB/s";
        Row($"{Name}: bytes that cross zones", 100 * many.Crossed, 100 * one.Crossed, "%", "under 2 %", many.Crossed < 0.02);
        Row($"{Name}: the part of them between brokers", 100 * many.Linked, 100 * one.Linked, "%");
        Row($"{Name}: traffic and requests", many.Cents, one.Cents, "cents a GiB", $"Kafka with three replicas, computed: {KafkaCrossings * GiB * CrossedByteCents:F2}");
        var (_, _, cents) = await InZonesAsync(3, duration, "COMMIT_INTERVAL=250");
        Row($"{Name}: the same at an interval of 250 ms", cents, many.Cents, "cents a GiB", "0.5", cents <= 0.5);
    }

    /// <summary>Measures the writer's processor time while clients send to the other brokers only.</summary>
    public static async Task ForwardingAsync(TimeSpan duration)
    {
        const string Forwarded = "tansu_forwarded_commands_total";
        using var lone = await Fleet.StartAsync(new FleetPlan(1));
        using var three = await Fleet.StartAsync(new FleetPlan(3));
        async Task<(double Microseconds, double Forwarded)> MeasureAsync(Fleet fleet, int batchBytes)
        {
            await fleet.FloodAsync(fleet.Brokers, 1, 8, batchBytes, duration / 4);
            var writer = await fleet.WriterAsync();
            var targets = fleet == lone ? [writer, writer] : Array.FindAll(fleet.Brokers, broker => broker != writer);
            var (forwarded, spent) = (await fleet.SumAsync(Forwarded), writer.ProcessorSeconds);
            var (requests, _) = await fleet.FloodAsync(targets, Fleet.Partitions, 8, batchBytes, duration);
            return ((writer.ProcessorSeconds - spent) * 1e6 / requests, (await fleet.SumAsync(Forwarded) - forwarded) / requests);
        }

        foreach (var kibibytes in (int[])[1, 32])
        {
            var (one, many) = (await MeasureAsync(lone, kibibytes * 1024), await MeasureAsync(three, kibibytes * 1024));
            var name = $"a request of {kibibytes} KiB to another broker";
            Row($"{name}: processor time of the writer", many.Microseconds, one.Microseconds, "µs");
            Row($"{name}: forwarded commands", many.Forwarded, one.Forwarded, "");
        }
    }

    /// <summary>Compares one broker with one broker of another program, in turns.</summary>
    public static async Task AloneAsync(TimeSpan duration, string? other)
    {
        const int Rounds = 3;
        if (other is null)
        {
            Console.WriteLine("| one broker alone | not measured: give `against=PATH` | | | |");
            return;
        }

        foreach (var isDirectory in (bool[])[true, false])
        {
            var rounds = new List<(double[] Own, double[] Other)>();
            for (var round = 0; round < Rounds; round++)
            {
                rounds.Add((await RatesAsync(OtherProcess.BrokerProgram, isDirectory, duration), await RatesAsync(other, isDirectory, duration)));
            }

            foreach (var (index, load) in ((string[])["one record at a time", "batches of 16 KiB"]).Index())
            {
                var (own, others) = (Medians.Of(rounds, round => round.Own[index]), Medians.Of(rounds, round => round.Other[index]));
                var slowest = rounds.Min(round => round.Other[index]);
                var name = $"alone beside the other program, {(isDirectory ? "directory" : "S3")}, {load}";
                Row(name, own, others, "requests a second", $"not below its slowest round, {slowest:N0}", rounds.Exists(round => round.Own[index] >= slowest));
            }
        }
    }

    private static async Task<double[]> RatesAsync(string program, bool isDirectory, TimeSpan duration)
    {
        var directory = Directory.CreateTempSubdirectory("tansu-fleet-");
        try
        {
            using var fleet = await Fleet.StartAsync(new FleetPlan(1) { Program = program, Store = isDirectory ? $"file://{directory.FullName}" : null });
            await fleet.FloodAsync(fleet.Brokers, Fleet.Partitions, 8, 16 * 1024, duration / 2);
            var single = await fleet.FloodAsync(fleet.Brokers, 1, 1, 1024, duration);
            var bulk = await fleet.FloodAsync(fleet.Brokers, Fleet.Partitions, 8, 16 * 1024, duration);
            return [single.Requests / single.Seconds, bulk.Requests / bulk.Seconds];
        }
        finally
        {
            directory.Delete(recursive: true);
        }
    }

    /// <returns>The crossing bytes and those of them on links, as shares of the records' bytes; cents a GiB.</returns>
    private static async Task<(double Crossed, double Linked, double Cents)> InZonesAsync(
        int count, TimeSpan duration, params string[] settings)
    {
        using var fleet = await Fleet.StartAsync(new FleetPlan(count) { Racks = Zones, Settings = settings });
        async Task<double> LinkedAsync() => (await Task.WhenAll(
            from broker in fleet.Brokers
            from zone in Zones
            where zone != broker.Rack
            select broker.MetricAsync($"tansu_link_sent_bytes_total{{rack=\"{zone}\""))).Sum() ?? 0;
        var (linked, before) = (await LinkedAsync(), fleet.Requests);
        await using var clients = new FleetClients(fleet, new ClientLoad(Zones.Length, PerSecond: 800, RecordBytes: 10_000) { Zones = Zones });
        await clients.WatchAsync(duration);
        await clients.DrainAsync();
        linked = await LinkedAsync() - linked;
        var (spent, crossed) = (fleet.Requests.Since(before), clients.CrossedBytes + linked);
        var cents = (crossed * CrossedByteCents) + ((spent.Puts + spent.OfCatalog) * PutCents) + (spent.Gets * GetCents);
        return (crossed / clients.RecordBytes, linked / clients.RecordBytes, cents * GiB / clients.RecordBytes);
    }
}
