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
            var isMeasured = hour == 1 || hour % 24 == 0;
            var (produces, starts, snapshotBytes, stateBytes) = (new List<double>(), new List<double>(), 0L, 0L);
            for (var run = 0; run < RunsPerHour; run++)
            {
                for (var step = 0; step < StepsPerRun; step++)
                {
                    var took = await (load == "flink" ? broker.CheckpointAsync() : broker.RunProducersAsync());
                    produces.Add(took.TotalMilliseconds);
                }

                // The state is largest just before maintenance.
                if (isMeasured)
                {
                    snapshotBytes = Math.Max(snapshotBytes, broker.MeasureSnapshot());
                    stateBytes = Math.Max(stateBytes, broker.StateBytes);
                    var begun = Stopwatch.GetTimestamp();
                    await broker.RestartAsync();
                    starts.Add(Stopwatch.GetElapsedTime(begun).TotalMilliseconds);
                }

                await broker.MaintainAsync();
            }

            if (isMeasured)
            {
                await broker.RetryOldClientAsync();
                var archiveBytes = broker.Runs.Sum(static run => (long)run.Index.Position + run.Index.Length);
                await output.WriteLineAsync(string.Create(
                    CultureInfo.InvariantCulture,
                    $"| {hour} | {Median(produces):F2} | {Median(starts):F0} | {snapshotBytes >> 10} "
                    + $"| {stateBytes / 1048576.0:F1} | {broker.Runs.Length} | {archiveBytes / 1048576.0:F1} |"));
            }
        }
    }

    private static double Median(List<double> values) => values.Order().ElementAt(values.Count / 2);
}
