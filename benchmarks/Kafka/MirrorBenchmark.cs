using System.Diagnostics;
using System.Globalization;

namespace Tansu.Benchmarks;

/// <summary>Times `tansu mirror` from Apache Kafka, beside the same program reading the source alone.</summary>
internal static class MirrorBenchmark
{
    private const int Rounds = 3;
    private const string Topic = "moved";

    public static async Task<int> RunAsync(string[] arguments)
    {
        if (ApacheKafka.FindHome() is not { } home)
        {
            return 2;
        }

        var megabytes = arguments.Length > 0 ? int.Parse(arguments[0], CultureInfo.InvariantCulture) : 400;
        var megabits = arguments.Length > 1 ? int.Parse(arguments[1], CultureInfo.InvariantCulture) : 0;
        if (megabits > 0 && !SlowLink.TryOpen())
        {
            return await SlowLink.RunInNamespaceAsync();
        }

        return await ScaleBenchmark.InDirectoryAsync(async directory =>
        {
            using var kafka = await ApacheKafka.Prepare(home, directory, "")();
            ComparedTopic.Create(kafka, Topic, partitions: 8);
            var source = $"127.0.0.1:{kafka.Port}";
            await TimeAsync($"perf produce {Topic} --records {megabytes * 1000} --record-size 1000 -b {source}");
            if (megabits > 0)
            {
                SlowLink.Limit(kafka.Port, megabits);
            }

            var figures = new List<(string Row, double Seconds)>();
            for (var round = 0; round < Rounds; round++)
            {
                figures.Add(("reading the source: `perf consume`", await TimeAsync($"perf consume {Topic} --consumers 4 --isolation read_committed -b {source}")));
                figures.Add(("reading and printing it: `cat consume`", await TimeAsync($"cat consume {Topic} -b {source}")));
                figures.Add(("mirror to `null://`, no check", await MirrorAsync(source, _ => "null://", "--no-check")));
                figures.Add(("mirror to a directory, no check", await MirrorAsync(source, folder => $"file://{folder}/store", "--no-check")));
                figures.Add(("mirror to a directory, with the check", await MirrorAsync(source, folder => $"file://{folder}/store", "")));
                figures.Add(("writing and syncing as many bytes", WriteFile(directory, megabytes)));
            }

            var rows = figures.GroupBy(static figure => figure.Row, static figure => figure.Seconds).ToList();
            Console.WriteLine($"| {megabytes} MB, median of {Rounds} | s | MB/s | times reading |\n|---|---|---|---|");
            foreach (var row in rows)
            {
                var seconds = Medians.Of(row);
                Console.WriteLine($"| {row.Key} | {seconds:F2} | {megabytes / seconds:F0} | {seconds / Medians.Of(rows[0]):F2} |");
            }

            return 0;
        });
    }

    private static Task<double> MirrorAsync(string source, Func<string, string> storeIn, string flags) => ScaleBenchmark.InDirectoryAsync(async directory =>
    {
        using var target = await OtherProcess.BrokerAsync(storeIn(directory));
        return await TimeAsync($"mirror {source} 127.0.0.1:{target.Port} {flags}");
    });

    /// <summary>Runs a command of the program, and discards its output. Returns the seconds that it took.</summary>
    private static async Task<double> TimeAsync(string command)
    {
        KafkaBenchmark.Sync();
        var clock = Stopwatch.StartNew();
        using var running = Process.Start(new ProcessStartInfo("sh", ["-c", $"exec \"$0\" {command} >/dev/null", OtherProcess.BrokerProgram]) { RedirectStandardError = true })!;
        var said = await running.StandardError.ReadToEndAsync();
        await running.WaitForExitAsync();
        return running.ExitCode == 0 ? clock.Elapsed.TotalSeconds : throw new InvalidOperationException($"{command}: {said}");
    }

    private static double WriteFile(string directory, int megabytes)
    {
        var megabyte = new byte[1_000_000];
        Random.Shared.NextBytes(megabyte);
        KafkaBenchmark.Sync();
        using var file = File.Create(Path.Combine(directory, "floor"), 0, FileOptions.DeleteOnClose);
        var clock = Stopwatch.StartNew();
        for (var written = 0; written < megabytes; written++)
        {
            file.Write(megabyte);
        }

        file.Flush(flushToDisk: true);
        return clock.Elapsed.TotalSeconds;
    }
}
