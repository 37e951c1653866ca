using System.Globalization;

namespace Tansu.Benchmarks;

/// <summary>Compares several brokers on one store with one broker in the same run, and prints one table.</summary>
internal static class FleetBenchmark
{
    /// <summary>
    /// Takes the seconds of a measurement, the parts to run, and <c>against=PATH</c> for the released program.
    /// </summary>
    public static async Task<int> RunAsync(string[] arguments)
    {
        CultureInfo.DefaultThreadCurrentCulture = CultureInfo.InvariantCulture;
        string? Setting(string name) =>
            Array.Find(arguments, word => word.StartsWith(name + "=", StringComparison.Ordinal))?[(name.Length + 1)..];
        var seconds = Array.Find(arguments, static word => double.TryParse(word, CultureInfo.InvariantCulture, out _)) ?? "8";
        var duration = TimeSpan.FromSeconds(double.Parse(seconds, CultureInfo.InvariantCulture));
        var parts = new Dictionary<string, Func<Task>>(StringComparer.Ordinal)
        {
            ["s3"] = () => FleetWaits.LatencyAsync(duration),
            ["zones"] = () => FleetRates.ZonesAsync(duration),
            ["partitions"] = () => ManyPartitions.RunAsync(duration),
            ["failover"] = () => FleetWaits.FailoverAsync(duration / 2),
            ["unwell"] = () => FleetAilments.RunAsync(duration),
            ["transaction"] = () => FleetWaits.TransactionAsync(duration / 2),
            ["growth"] = () => FleetGrowth.RunAsync(duration),
            ["cpu"] = () => FleetCpu.RunAsync(duration, Setting("against")),
        };
        var chosen = Array.FindAll(arguments, word => word != seconds && !word.Contains('=', StringComparison.Ordinal));
        if (!Array.TrueForAll(chosen, parts.ContainsKey))
        {
            Console.Error.WriteLine($"usage: fleet [seconds] [{string.Join('|', parts.Keys)}]… [against=PATH]");
            return 2;
        }

        Console.WriteLine(
            $"{OtherProcess.BrokerProgram}, {Environment.ProcessorCount} cores, one shard, {seconds} s; a PUT to S3 takes {TimedS3.PutMs} ms");
        Console.WriteLine();
        Console.WriteLine("| what | result | beside | ratio | goal |");
        Console.WriteLine("|---|---|---|---|---|");
        foreach (var part in chosen.Length > 0 ? chosen : [.. parts.Keys])
        {
            await parts[part]();
        }

        return 0;
    }

    /// <summary>Prints a row of the table.</summary>
    public static void Row(string what, double result, double one, string unit, string goal = "", bool isMet = true)
    {
        string Text(double figure) => $"{figure.ToString(figure >= 100 ? "N0" : "G3", CultureInfo.InvariantCulture)} {unit}".TrimEnd();
        var ratio = one > 0 ? (result / one).ToString("F2", CultureInfo.InvariantCulture) : "";
        Console.WriteLine($"| {what} | {Text(result)} | {Text(one)} | {ratio} | {goal}{(isMet ? "" : ": **missed**")} |");
    }
}
