namespace Tansu.Benchmarks;

/// <summary>The part of <see cref="SweepBenchmark"/> that runs workloads with faults.</summary>
internal static class FaultSweep
{
    /// <summary>Ends the search if the fixed dimensions allow no fault.</summary>
    private const int MostDraws = 100_000;

    private static readonly string[] CornerWords =
    [
        // librdkafka sends one request per partition, so small records reach a connection's limit of requests.
        "fault=hang fault-seconds=120 bytes=300 producers=4 partitions=256",

        // Large records fill the request budgets, and lagging consumers those of fetches.
        "fault=reset bytes=200000 producers=32 catch-up=3 store=postgres crowd=900",
        "fault=throttle bytes=10000 producers=8 catch-up=3 partitions=64 store=azure client=java",
        "fault=hang fault-tier=data bytes=200000 producers=8 catch-up=3 store=tiered brokers=3",

        // Forwarded commands pile up in front of the writer.
        "fault=slow bytes=3000 producers=8 partitions=256 brokers=3 catch-up=3",
        "fault=freeze bytes=3000 producers=8 partitions=64 brokers=3 delivery=idempotent crowd=1000",

        // The first two faults outlast the transaction timeout.
        "fault=reset fault-seconds=70 bytes=10000 producers=8 delivery=transactions client=java brokers=3",
        "fault=hang fault-seconds=70 bytes=10000 producers=8 delivery=transactions store=postgres",
        "fault=stop fault-seconds=10 bytes=10000 producers=8 delivery=transactions store=tiered brokers=3-shared",

        // A broker of 256 MiB accepts 1,024 connections.
        "fault=hang bytes=3000 producers=4 brokers=3 crowd=2700",
        "fault=reset bytes=3000 producers=4 catch-up=3 crowd=1000",
        "fault=kill bytes=3000 producers=4 store=directory crowd=1000",
    ];

    /// <summary>Workloads at full load that drive the broker's queues to their limits.</summary>
    public static IEnumerable<Workload> Corners => CornerWords.Select(static words => words.Split(' ')
        .Select(static word => word.Split('='))
        .Aggregate(Workload.Default.With("percent", "100"), static (all, one) => all.With(one[0], one[1])));

    /// <summary>Draws workloads whose fault applies to their store.</summary>
    public static IEnumerable<Workload> Draw(Random random, Func<Workload, Workload> fix) =>
        Enumerable.Range(0, MostDraws).Select(_ => fix(Workload.DrawWithFault(random))).Where(CanRun);

    /// <summary>Prints the verdict of each workload, and returns the exit code.</summary>
    public static async Task<int> RunAsync(SweepClusters clusters, IEnumerable<(int Index, Workload Item)> workloads)
    {
        var logs = Directory.CreateDirectory("artifacts/sweep");
        List<bool> passes = [];
        foreach (var (number, workload) in workloads.Where(static one => CanRun(one.Item)))
        {
            var run = await FaultRun.MeasureAsync(workload, clusters);
            await File.WriteAllTextAsync($"{logs.FullName}/{number}.log", run.Timeline + run.Log);
            passes.Add(run.Passes(workload));
            Console.WriteLine($"{number,3} {(passes[^1] ? "ok  " : "FAIL")} {workload}: {run}");
            if (!passes[^1])
            {
                Console.WriteLine($"    {SweepBenchmark.Repeat} {workload}");
            }
        }

        var failures = passes.Count(static passed => !passed);
        Console.WriteLine($"\n{failures} of {passes.Count} workloads fail. The brokers' logs are in {logs.FullName}.");
        return failures == 0 && passes.Count > 0 ? 0 : 1;
    }

    private static bool CanRun(Workload workload) => workload is { HasFault: true, Conflict: null };
}
