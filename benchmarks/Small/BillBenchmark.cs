using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Text.Json;

namespace Tansu.Benchmarks;

/// <summary>Prices the requests of small applications, each on its own broker, and checks <c>tansu cost</c>.</summary>
internal static class BillBenchmark
{
    private static readonly string[] Applications = ["none", "idle-group", "idle-connect", "trickle", "streams"];
    private static readonly TimeSpan Month = TimeSpan.FromDays(30);

    /// <summary>Leaves out the applications' startup, and the first maintenance run.</summary>
    private static readonly TimeSpan WarmUp = TimeSpan.FromMinutes(2);

    public static async Task<int> RunAsync(string[] arguments)
    {
        if (ApacheKafka.FindHome() is not { } kafka)
        {
            return 2;
        }

        var time = TimeSpan.FromMinutes(arguments is [var text] ? int.Parse(text, CultureInfo.InvariantCulture) : 10);
        var rows = await Task.WhenAll(Applications.Select(
            name => Scratch.InDirectoryAsync(directory => MeasureAsync(name, kafka, directory, time))));
        Console.WriteLine("| Application | Requests per minute | $ per month | With the warm-up | By tansu cost |");
        Array.ForEach(rows, Console.WriteLine);
        return 0;
    }

    private static async Task<string> MeasureAsync(string name, string kafka, string directory, TimeSpan time)
    {
        using var s3 = new TimedS3(IPAddress.Loopback) { HasTail = false };
        string[] variables = [.. s3.Variables, $"LINK_URL=tcp://127.0.0.1:{Scratch.FreePort()}", "MEMORY_LIMIT=256MiB"];
        using var broker = new FleetBroker(OtherProcess.BrokerProgram, variables, advertised: null);
        await broker.UntilReadyAsync();
        var uptime = Stopwatch.StartNew();
        var dollarsAtStart = s3.Dollars;
        await broker.CreateTopicAsync(partitions: 1);
        string[] arguments =
        [
            "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx256M", "-cp", $"{kafka}/libs/*",
            "benchmarks/Small/SmallApplication.java", name, $"{broker.Address}", directory,
        ];
        using var java = name == "none" ? null : OtherProcess.Begin("java", arguments, port: 0);
        await Task.Delay(WarmUp);
        var before = (s3.Dollars, s3.Traffic.Requests);
        await Task.Delay(time);
        var perMinute = (s3.Traffic.Requests - before.Requests) / time.TotalMinutes;
        var steady = (s3.Dollars - before.Dollars) * (Month / time);
        var whole = (s3.Dollars - dollarsAtStart) * (Month / uptime.Elapsed);
        return java?.ExitCode is { } code
            ? throw new InvalidOperationException($"{name} has exited with {code}: {await java.Output}")
            : $"| {name} | {perMinute:F0} | {steady:F2} | {whole:F2} | {await EstimateAsync(broker):F2} |";
    }

    private static async Task<double> EstimateAsync(FleetBroker broker)
    {
        using var tool = OtherProcess.Begin(
            Path.GetFullPath(OtherProcess.BrokerProgram),
            ["cost", "--force", "--json", "-b", $"{broker.Address}"],
            port: 0);
        using var report = JsonDocument.Parse(await tool.Output);
        return report.RootElement.GetProperty("dollars").GetDouble();
    }
}
