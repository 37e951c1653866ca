using static Tansu.Benchmarks.FleetBenchmark;

namespace Tansu.Benchmarks;

/// <summary>The part of <see cref="FleetBenchmark"/> that adds brokers under load, and measures their shares.</summary>
internal static class FleetGrowth
{
    private const double MaxShare = 1.5;
    private const double MaxWaitMs = 3000;

    private static readonly int[] Sizes = [1, 2, 4, 12];
    private static readonly TimeSpan SettleTime = TimeSpan.FromSeconds(20);
    private static readonly ClientLoad Load = new(Producers: 4, PerSecond: 48, RecordBytes: 5000) { IsIdempotent = false };

    /// <summary>Prints the busiest broker's shares for each size, beside an even share.</summary>
    public static async Task RunAsync(TimeSpan duration)
    {
        var plan = new FleetPlan(1) { Partitions = 48, Racks = ["a"], Settings = ["MEMORY_LIMIT=256MiB"] };
        using var fleet = await Fleet.StartAsync(plan);
        fleet.HasTail = false;
        await using var clients = new FleetClients(fleet, Load);
        await clients.WarmUpAsync();
        foreach (var size in Sizes)
        {
            Task GrowAsync() => Task.WhenAll(Enumerable.Range(0, size - fleet.Brokers.Length).Select(_ => fleet.JoinAsync()));
            var (waits, _) = await clients.WatchAsync(SettleTime, GrowAsync);
            Row($"{size} brokers: longest produce wait while they join", waits[^1], 0, "ms", "3,000", waits[^1] <= MaxWaitMs);

            var before = await CountAsync(fleet);
            await Task.Delay(duration);
            var spent = (await CountAsync(fleet)).Zip(before, static (last, first) => last.Since(first)).ToList();
            var even = 100.0 / size;
            double Busiest(Func<Counts, double> of) => 100 * spent.Max(of) / spent.Sum(of);
            var produced = Busiest(static counts => counts.Produced);
            var fetched = Busiest(static counts => counts.Fetched);
            Row($"{size} brokers: the busiest one's produced bytes", produced, even, "%", "1.5", produced <= MaxShare * even);
            Row($"{size} brokers: the busiest one's fetched bytes", fetched, even, "%", "1.5", fetched <= MaxShare * even);
            Row($"{size} brokers: the busiest one's CPU", Busiest(static counts => counts.CpuSeconds), even, "%");
            var linked = spent.Sum(static counts => counts.Linked) / spent.Sum(static counts => counts.Produced);
            Row($"{size} brokers: bytes between brokers per produced byte", linked, 0, "");
        }
    }

    private static Task<Counts[]> CountAsync(Fleet fleet) =>
        Task.WhenAll(fleet.Brokers.Select(static async broker => new Counts(
            await broker.MetricAsync("tansu_request_bytes_total{api=\"Produce\"") ?? 0,
            await broker.MetricAsync("tansu_response_bytes_total{api=\"Fetch\"") ?? 0,
            await broker.MetricAsync("tansu_link_sent_bytes_total") ?? 0,
            broker.ProcessorSeconds)));

    private sealed record Counts(double Produced, double Fetched, double Linked, double CpuSeconds)
    {
        public Counts Since(Counts first) => new(
            Produced - first.Produced, Fetched - first.Fetched, Linked - first.Linked, CpuSeconds - first.CpuSeconds);
    }
}
