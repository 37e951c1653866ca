using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using Tansu.Adapters.Stores;

namespace Tansu.Benchmarks;

/// <summary>The result of one steady load on a new cluster. Costs are in cents for a GiB of records.</summary>
internal sealed record LoadPoint(double MegabytesPerSecond, bool IsCarried, double[] ProduceMs, double[] EndToEndMs)
{
    public const string Header =
        "| store | program | MB/s | produce p50, ms | p99 | end to end p50 | PUT/s | GET/s | cents per GiB "
        + "| `tansu cost` | advised | written per byte | client cores | broker cores "
        + "| unmerged MB, first half | second half |\n"
        + "|---|---|---|---|---|---|---|---|---|---|---|---|---|---|---|---|";

    private const int Producers = 6;
    private const int LeastRecordsPerSecond = 50;
    private const int LargestRecordBytes = 10_000;
    private const double MostEndToEndMs = 2000;

    /// <summary>A busy broker merges this often, whatever its interval.</summary>
    private const int MaintenanceIntervalMs = 15_000;

    private static readonly TimeSpan MinWarmUp = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(3);

    /// <summary>The usual time for starting and stopping brokers and clients, and for the last records.</summary>
    private static readonly TimeSpan Overhead = TimeSpan.FromSeconds(2);

    public double Cents { get; private init; }

    private double PutsPerSecond { get; init; }

    private double GetsPerSecond { get; init; }

    private double? EstimatedCents { get; init; }

    private double? AdvisedCents { get; init; }

    private double WrittenPerByte { get; init; }

    private double ClientCores { get; init; }

    private double BrokerCores { get; init; }

    /// <summary>The peak in each half of the measurement. It rises if merging does not keep up.</summary>
    private double?[] UnmergedMegabytes { get; init; } = [];

    /// <summary>Starts a cluster, measures it under a load, and stops it, all in about the given time.</summary>
    public static async Task<LoadPoint> MeasureAsync(FleetPlan plan, double megabytes, bool isIdempotent, TimeSpan time)
    {
        var warmUp = time / 3 > MinWarmUp ? time / 3 : MinWarmUp;
        var window = TimeSpan.FromSeconds(Math.Max(2, (time - warmUp - Overhead).TotalSeconds));
        var intervalMs = Math.Min(MaintenanceIntervalMs, (int)window.TotalMilliseconds);
        var ofProducer = megabytes * 1e6 / Producers;
        var rate = Math.Max(LeastRecordsPerSecond, (int)Math.Round(ofProducer / LargestRecordBytes));
        var load = new ClientLoad(Producers, rate, (int)Math.Round(ofProducer / rate)) { IsIdempotent = isIdempotent };
        using var fleet = await Fleet.StartAsync(plan with
        {
            Settings = [.. plan.Settings, $"COMPACTION_INTERVAL={intervalMs}"],
            KeepsFiles = megabytes * time.TotalSeconds > 2000,
        });
        fleet.HasTail = false;
        await using var clients = new FleetClients(fleet, load);
        await Task.Delay(warmUp);

        var firstBill = BillAsync(plan.Program, fleet);
        var first = new Counters(fleet, clients);
        double?[] unmerged = [await PeakUnmergedAsync(fleet, window / 2), await PeakUnmergedAsync(fleet, window / 2)];
        var last = new Counters(fleet, clients);
        var lastBill = BillAsync(plan.Program, fleet);
        var (produce, endToEnd, isComplete) = await clients.WaitsAsync(first.Records, Patience);

        var seconds = Stopwatch.GetElapsedTime(first.At, last.At).TotalSeconds;
        var bytesPerSecond = (double)(last.Records - first.Records) * load.RecordBytes / seconds;
        var isCarried = isComplete
            && bytesPerSecond >= 0.95e6 * megabytes
            && Medians.At(endToEnd, 0.5) < MostEndToEndMs;
        var requests = last.Requests.Since(first.Requests);
        var toCents = 100 * StorePrices.GigabyteBytes / bytesPerSecond;
        var (before, after) = (await firstBill, await lastBill);
        var estimate = (after?.Dollars - before?.Dollars) / (after?.Seconds - before?.Seconds);
        var saving = (after?.SavedDollars - before?.SavedDollars) / (after?.Seconds - before?.Seconds);
        return new(megabytes, isCarried, produce, endToEnd)
        {
            Cents = (last.Dollars - first.Dollars) / seconds * toCents,
            UnmergedMegabytes = unmerged,
            PutsPerSecond = requests.Puts / seconds,
            GetsPerSecond = requests.Gets / seconds,
            EstimatedCents = estimate * toCents,
            AdvisedCents = (estimate - saving) * toCents,
            WrittenPerByte = (last.WrittenBytes - first.WrittenBytes) / seconds / bytesPerSecond,
            ClientCores = (last.OwnSeconds - first.OwnSeconds - last.MockSecondsSince(first)) / seconds,
            BrokerCores = (last.BrokerSeconds - first.BrokerSeconds) / seconds,
        };
    }

    /// <summary>Runs a command of a program, and returns its output; null if it fails or is late.</summary>
    public static async Task<string?> RunToolAsync(string program, params string[] arguments)
    {
        string[] runtime = program.EndsWith(".dll", StringComparison.Ordinal) ? ["dotnet"] : [];
        using var tool = OtherProcess.Begin("env", [.. runtime, Path.GetFullPath(program), .. arguments], port: 0);
        await Task.WhenAny(tool.Output, Task.Delay(Fleet.Patience / 2));
        return tool.Output.IsCompleted && await tool.Output is { Length: > 0 } output ? output : null;
    }

    /// <summary>Returns the row of the table.</summary>
    public string RowOf(LoadLine line)
    {
        double?[] figures =
        [
            Medians.At(ProduceMs, 0.5), Medians.At(ProduceMs, 0.99), Medians.At(EndToEndMs, 0.5),
            PutsPerSecond, GetsPerSecond, Cents, EstimatedCents, AdvisedCents, WrittenPerByte, ClientCores, BrokerCores,
            .. UnmergedMegabytes,
        ];
        var cells = figures.Select(static figure =>
            figure?.ToString(figure >= 100 ? "N0" : figure >= 10 ? "F1" : "F2", CultureInfo.InvariantCulture));
        var load = IsCarried ? $"{MegabytesPerSecond}" : $"{MegabytesPerSecond}, **not carried**";
        return $"| {line.Store} | {line.Name} | {load} | {string.Join(" | ", cells)} |";
    }

    private static async Task<double> PeakUnmergedAsync(Fleet fleet, TimeSpan time)
    {
        var ended = Task.Delay(time);
        var peakBytes = 0.0;
        while (await Task.WhenAny(ended, Task.Delay(500)) != ended)
        {
            peakBytes = Math.Max(peakBytes, await fleet.SumAsync("tansu_compaction_backlog_bytes"));
        }

        return peakBytes / 1e6;
    }

    /// <summary>Asks <c>tansu cost</c>, and scales its month back to the time that it has measured.</summary>
    /// <returns>Null if the program lacks the command.</returns>
    private static async Task<Bill?> BillAsync(string program, Fleet fleet)
    {
        // Releases up to 0.10.0 have no --force, and need none.
        var output = await RunToolAsync(program, "cost", "--force", "--json", "-b", fleet.Bootstrap) is ['{', ..] forced
            ? forced
            : await RunToolAsync(program, "cost", "--json", "-b", fleet.Bootstrap);
        if (output is not ['{', ..])
        {
            return null;
        }

        using var document = JsonDocument.Parse(output);
        var bill = document.RootElement;
        if (!bill.TryGetProperty("items", out var items))
        {
            return null;
        }

        var seconds = bill.GetProperty("measuredMs").GetDouble() / 1000;
        var share = seconds / TimeSpan.FromDays(30).TotalSeconds;
        var dollars = items.EnumerateArray()
            .Where(static item => item.GetProperty("unit").GetString() == "thousand")
            .Sum(static item => item.GetProperty("dollars").GetDouble());
        var advisesInterval = bill.GetProperty("saving") is { ValueKind: JsonValueKind.Object } saving
            && saving.GetProperty("setting").GetString()!.StartsWith("--commit-interval 250", StringComparison.Ordinal);
        double? saved = advisesInterval ? bill.GetProperty("savedDollars").GetDouble() : null;
        return new(seconds, dollars * share, saved * share);
    }

    /// <summary>The requests' price since the brokers' start, and the part that an interval of 250 ms saves.</summary>
    private sealed record Bill(double Seconds, double Dollars, double? SavedDollars);

    /// <summary>The counters of a cluster and of its clients at one time.</summary>
    private sealed class Counters(Fleet fleet, FleetClients clients)
    {
        /// <summary>The CPU seconds of each thread that runs the mock of S3. Clients have their own.</summary>
        private readonly Dictionary<string, double> _mockSeconds =
            OtherProcess.OwnThreadSeconds(".NET TP Worker", ".NET Sockets", ".NET Timer", ".NET Tiered");

        public long At { get; } = Stopwatch.GetTimestamp();

        public long Records { get; } = clients.SentRecords;

        public S3Counts Requests { get; } = fleet.Requests;

        public double Dollars { get; } = fleet.Dollars;

        public long WrittenBytes { get; } = fleet.WrittenBytes;

        public double OwnSeconds { get; } = Environment.CpuUsage.TotalTime.TotalSeconds;

        public double BrokerSeconds { get; } = fleet.Brokers.Sum(static broker => broker.ProcessorSeconds);

        public double MockSecondsSince(Counters earlier) =>
            _mockSeconds.Sum(thread => thread.Value - earlier._mockSeconds.GetValueOrDefault(thread.Key));
    }
}
