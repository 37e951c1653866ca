using System.Collections.Concurrent;
using System.Diagnostics;
using Confluent.Kafka;
using Confluent.Kafka.Admin;
using static Tansu.Benchmarks.FleetBenchmark;

namespace Tansu.Benchmarks;

/// <summary>
/// The part of <see cref="FleetBenchmark"/> that compares an idempotent producer of many partitions with one that has
/// no idempotence, and so no window. They run side by side, so that both meet the same late commits.
/// </summary>
internal static class ManyPartitions
{
    private const int PerSecond = 500;
    private const int RecordBytes = 500;

    private static readonly TimeSpan WarmUp = TimeSpan.FromSeconds(4);

    /// <summary>Measures one broker with 64, 256 and 1,024 partitions, and three brokers with 256.</summary>
    public static async Task RunAsync(TimeSpan duration)
    {
        await MeasureCpuAsync(duration);
        await MeasureAsync("one broker", new FleetPlan(1), duration, 64, 256, 1024);
        await MeasureAsync("3 brokers, one address", new FleetPlan(3) { HasOneAddress = true }, duration, 256);
        await MeasureAsync("3 brokers, own addresses", new FleetPlan(3), duration, 256);
    }

    /// <summary>Runs busy producers one after another, since the CPU time is that of this whole process.</summary>
    private static async Task MeasureCpuAsync(TimeSpan duration)
    {
        using var fleet = await Fleet.StartAsync(new FleetPlan(1));
        using var admin = new AdminClientBuilder(new AdminClientConfig { BootstrapServers = fleet.Bootstrap }).Build();
        foreach (var (partitions, perSecond) in ((int, int)[])[(12, 2000), (64, 8000)])
        {
            var topic = $"busy-{partitions}";
            await admin.CreateTopicsAsync([new TopicSpecification { Name = topic, NumPartitions = partitions }]);
            Run Measure(ProducerConfig config)
            {
                config.BootstrapServers = fleet.Bootstrap;
                return Produce(config, topic, perSecond, 2 * WarmUp, duration);
            }

            var (usual, plain) = (Measure(new() { EnableIdempotence = true }), Measure(WithoutAliases()));
            var what = $"{partitions} partitions, {perSecond:N0} records/s: client CPU with aliases and without";
            Row(what, usual.Cores, plain.Cores, "cores", "no spinning", usual.Cores < (2 * plain.Cores) + 0.2);
            Row("their produce p50", Medians.At(usual.WaitsMs, 0.5), Medians.At(plain.WaitsMs, 0.5), "ms");
        }
    }

    /// <summary>The broker tells no aliases to software that it does not know.</summary>
    private static ProducerConfig WithoutAliases()
    {
        var config = new ProducerConfig { EnableIdempotence = true };
        config.Set("client.software.name", "unknown");
        return config;
    }

    private static async Task MeasureAsync(string name, FleetPlan plan, TimeSpan duration, params int[] counts)
    {
        using var fleet = await Fleet.StartAsync(plan);
        using var admin = new AdminClientBuilder(new AdminClientConfig { BootstrapServers = fleet.Bootstrap }).Build();
        foreach (var partitions in counts)
        {
            var topic = $"wide-{partitions}";
            await admin.CreateTopicsAsync([new TopicSpecification { Name = topic, NumPartitions = partitions }]);
            Task<Run> StartAsync(ProducerConfig config)
            {
                config.BootstrapServers = fleet.Bootstrap;
                return Task.Factory.StartNew(
                    () => Produce(config, topic, PerSecond, WarmUp, duration),
                    default, TaskCreationOptions.LongRunning, TaskScheduler.Default);
            }

            var runs = await Task.WhenAll(
                StartAsync(new()), StartAsync(new() { EnableIdempotence = true }), StartAsync(WithoutAliases()));
            Row($"{name}, {partitions} partitions: client CPU of the three producers", runs[1].Cores, 0, "cores");
            foreach (var (percent, times) in ((int, double)[])[(50, 1.5), (99, 2.5)])
            {
                var at = Array.ConvertAll(runs, run => Medians.At(run.WaitsMs, percent / 100.0));
                var what = $"{name}, {partitions} partitions: produce p{percent} with idempotence and without";
                var hasGoal = partitions <= 256;
                Row(what, at[1], at[0], "ms", hasGoal ? $"at most {times}" : "", !hasGoal || at[1] <= at[0] * times);
                Row("the same without aliases", at[2], at[0], "ms");
            }
        }
    }

    private static Run Produce(ProducerConfig config, string topic, int perSecond, TimeSpan warmUp, TimeSpan duration)
    {
        using var producer = new ProducerBuilder<long, byte[]>(config).SetLogHandler(static (_, _) => { }).Build();
        var value = new byte[RecordBytes];
        var reports = new ConcurrentQueue<(TimeSpan SentAt, TimeSpan Wait, bool IsError)>();
        var clock = Stopwatch.StartNew();
        var cpuAtStart = TimeSpan.Zero;
        for (var sent = 0; clock.Elapsed < warmUp + duration; Thread.Sleep(2))
        {
            cpuAtStart = clock.Elapsed < warmUp ? Environment.CpuUsage.TotalTime : cpuAtStart;
            for (; sent < clock.Elapsed.TotalSeconds * perSecond; sent++)
            {
                var sentAt = clock.Elapsed;
                producer.Produce(
                    topic,
                    new Message<long, byte[]> { Key = Random.Shared.NextInt64(), Value = value },
                    report => reports.Enqueue((sentAt, clock.Elapsed - sentAt, report.Error.IsError)));
            }
        }

        var cores = (Environment.CpuUsage.TotalTime - cpuAtStart) / duration;
        if (producer.Flush(Fleet.Patience) > 0 || reports.Any(static report => report.IsError))
        {
            throw new InvalidOperationException($"some records for {topic} were not acknowledged");
        }

        var counted = reports.Where(report => report.SentAt >= warmUp);
        return new([.. counted.Select(static report => report.Wait.TotalMilliseconds).Order()], cores);
    }

    /// <summary>The sorted waits for acknowledgements, and this process's use of CPU, after the warm-up.</summary>
    private sealed record Run(double[] WaitsMs, double Cores);
}
