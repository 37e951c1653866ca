using System.Diagnostics;
using System.Globalization;
using System.Net;
using Tansu.Adapters.Stores;
using Tansu.Codec.Records;

namespace Tansu.Benchmarks;

/// <summary>
/// Measures the CPU, requests and memory of one broker under a heavy load on S3 with HTTPS, while merging runs. Clients
/// and mock are far cheaper than those of <see cref="LoadBenchmark"/>, because all batches are equal.
/// </summary>
internal static class ThroughputBenchmark
{
    private const string Usage = "usage: throughput SECONDS PARTITIONS:MB/S… [memory=4GiB] [against=PATH]";

    private const string Header =
        "| program | partitions | MB/s | consumed | CPU, s/GB | written per byte | PUTs per GB | GETs per GB "
        + "| cents per GiB | produce p50, ms | p99 | peak memory, MB | unmerged s, first half | second half |\n"
        + "|---|---|---|---|---|---|---|---|---|---|---|---|---|---|";

    /// <summary>From this many partitions, producers send many small batches in a request.</summary>
    private const int ManyPartitions = 100;

    /// <summary>Runs each load for twice the given seconds, of which the second half counts.</summary>
    public static Task<int> RunAsync(string[] arguments) => Scratch.InDirectoryAsync(async directory =>
    {
        CultureInfo.DefaultThreadCurrentCulture = CultureInfo.InvariantCulture;
        string? Setting(string name) =>
            Array.Find(arguments, word => word.StartsWith(name + "=", StringComparison.Ordinal))?[(name.Length + 1)..];
        var loads = arguments.Skip(1).Where(static word => !word.Contains('=', StringComparison.Ordinal))
            .Select(static word => Array.ConvertAll(word.Split(':'), Number)).ToArray();
        if (loads.Length == 0 || Number(arguments[0]) <= 0 || !loads.All(static load => load is [> 0, > 0]))
        {
            Console.Error.WriteLine(Usage);
            return 2;
        }

        using var certificate = new S3Certificate(directory);
        var time = TimeSpan.FromSeconds(Number(arguments[0]));
        Console.WriteLine(Header);
        foreach (var load in loads)
        {
            foreach (var program in new[] { OtherProcess.BrokerProgram, Setting("against") }.OfType<string>())
            {
                var figures = await MeasureAsync(program, certificate, Setting("memory") ?? "4GiB", load, time);
                var cells = figures.Select(static figure =>
                    figure.ToString(figure >= 100 ? "N0" : figure >= 10 ? "F1" : "F2", CultureInfo.InvariantCulture));
                Console.WriteLine($"| {program} | {load[0]} | {string.Join(" | ", cells)} |");
            }
        }

        return 0;
    });

    private static int Number(string text) => int.TryParse(text, CultureInfo.InvariantCulture, out var one) ? one : 0;

    private static async Task<double[]> MeasureAsync(
        string program, S3Certificate certificate, string memory, int[] load, TimeSpan time)
    {
        var (partitions, bytesPerSecond) = (load[0], load[1] * 1e6);
        var (records, width) = partitions < ManyPartitions ? (400, 1) : (64, 16);
        var batch = PacedClients.Batch(records);
        using var s3 = new TimedS3(IPAddress.Loopback)
        {
            HasTail = false,
            Certificate = certificate.Context,
            Repeated = batch[RecordBatchHeader.Length..],
        };
        using var broker = new FleetBroker(
            program, [.. certificate.VariablesFor(s3), $"MEMORY_LIMIT={memory}"], advertised: null);
        await broker.UntilReadyAsync();
        await broker.CreateTopicAsync(partitions);
        await using var clients = new PacedClients(broker.Address.Port, partitions, batch, width, bytesPerSecond);
        await Task.Delay(time);

        double[] Sample() =>
        [
            clients.ProducedBytes, clients.ConsumedBytes, broker.ProcessorSeconds, s3.WrittenBytes, s3.Counts.Puts,
            s3.Counts.Gets, s3.Dollars,
        ];
        var (before, clock) = (Sample(), Stopwatch.StartNew());
        clients.TakeWaits();
        double[] unmerged = [await PeakUnmergedAsync(broker, time / 2), await PeakUnmergedAsync(broker, time / 2)];
        var growth = Sample().Zip(before, static (last, first) => last - first).ToArray();
        var perByte = Array.ConvertAll(growth, one => one / growth[0]);
        var waits = clients.TakeWaits();
        return
        [
            growth[0] / clock.Elapsed.TotalSeconds / 1e6, perByte[1], perByte[2] * 1e9, perByte[3], perByte[4] * 1e9,
            perByte[5] * 1e9, perByte[6] * 100 * StorePrices.GigabyteBytes, Medians.At(waits, 0.5),
            Medians.At(waits, 0.99), broker.PeakResidentBytes / 1e6, .. unmerged.Select(one => one / bytesPerSecond),
        ];
    }

    private static async Task<double> PeakUnmergedAsync(FleetBroker broker, TimeSpan time)
    {
        var ended = Task.Delay(time);
        var peakBytes = 0.0;
        while (await Task.WhenAny(ended, Task.Delay(2000)) != ended)
        {
            peakBytes = Math.Max(peakBytes, await broker.MetricAsync("tansu_compaction_backlog_bytes") ?? 0);
        }

        return peakBytes;
    }
}
