using System.Diagnostics;
using System.Globalization;

namespace Tansu.Benchmarks;

/// <summary>Runs short-lived clients for days on a fast clock, and compares later hours with the first.</summary>
internal static class ChurnBenchmark
{
    private const int RunsPerHour = 12;
    private const int StepsPerRun = 30;

    public static async Task<int> RunAsync(string[] arguments)
    {
        string[] loads = arguments.Length > 0 ? [arguments[0]] : ["flink", "producers"];
        if (loads is not [.., "flink" or "producers"])
        {
            await Console.Error.WriteLineAsync("usage: churn [flink|producers [days [partitions]]]");
            return 2;
        }

        var days = int.Parse(arguments.ElementAtOrDefault(1) ?? "14", CultureInfo.InvariantCulture);
        var partitions = int.Parse(arguments.ElementAtOrDefault(2) ?? "64", CultureInfo.InvariantCulture);
        foreach (var load in loads)
        {
            // The first run only lets the runtime compile the code.
            await MeasureAsync(load, hours: 4, partitions, TextWriter.Null);
            await MeasureAsync(load, 24 * days, partitions, Console.Out);
        }

        return 0;
    }

    private static async Task MeasureAsync(string load, int hours, int partitions, TextWriter output)
    {
        await output.WriteLineAsync(
            $"| {load}, hour | produce, ms | startup, ms | snapshot, KiB | state, MiB | runs | archive, MiB |");
        await output.WriteLineAsync("|---|---|---|---|---|---|---|");
        await using var broker = new ChurnBroker(partitions);
        await broker.RestartAsync();
        for (var hour = 1; hour <= hours; hour++)
        {
            var old = new Hour(broker);
            if (hour % 24 != 0 && hour != hours)
            {
                await RunHourAsync(load, [old], restarts: false);
                continue;
            }

            // The machine's speed drifts during the run, so a new cluster repeats the first hour in alternating steps.
            await using var control = new ChurnBroker(partitions);
            await control.RestartAsync();
            var first = new Hour(control);
            await RunHourAsync(load, [first, old], restarts: true);
            await broker.RetryOldClientAsync();
            var archiveBytes = broker.Runs.Sum(static run => (long)run.Index.Position + run.Index.Length);
            await output.WriteLineAsync(string.Create(
                CultureInfo.InvariantCulture,
                $"| 1; {hour} | {Medians.Of(first.ProduceMs):F2}; {Medians.Of(old.ProduceMs):F2} "
                + $"| {Medians.Of(first.StartupMs):F0}; {Medians.Of(old.StartupMs):F0} "
                + $"| {first.SnapshotBytes >> 10}; {old.SnapshotBytes >> 10} "
                + $"| {first.StateBytes / 1048576.0:F1}; {old.StateBytes / 1048576.0:F1} "
                + $"| {broker.Runs.Length} | {archiveBytes / 1048576.0:F1} |"));
        }
    }

    private static async Task RunHourAsync(string load, Hour[] hours, bool restarts)
    {
        for (var run = 0; run < RunsPerHour; run++)
        {
            for (var step = 0; step < StepsPerRun * hours.Length; step++)
            {
                await hours[step % hours.Length].StepAsync(load);
            }

            foreach (var hour in hours)
            {
                await hour.MaintainAsync(restarts);
            }
        }
    }

    /// <summary>The measurements of one broker in one hour.</summary>
    private sealed class Hour(ChurnBroker broker)
    {
        public List<double> ProduceMs { get; } = [];

        public List<double> StartupMs { get; } = [];

        public long SnapshotBytes { get; private set; }

        public long StateBytes { get; private set; }

        public async Task StepAsync(string load)
        {
            var took = await (load == "flink" ? broker.CheckpointAsync() : broker.RunProducersAsync());
            ProduceMs.Add(took.TotalMilliseconds);
        }

        public async Task MaintainAsync(bool restarts)
        {
            // The state is largest just before maintenance.
            if (restarts)
            {
                SnapshotBytes = Math.Max(SnapshotBytes, broker.MeasureSnapshot());
                StateBytes = Math.Max(StateBytes, broker.StateBytes);
                var begun = Stopwatch.GetTimestamp();
                await broker.RestartAsync();
                StartupMs.Add(Stopwatch.GetElapsedTime(begun).TotalMilliseconds);
            }

            await broker.MaintainAsync();
        }
    }
}
