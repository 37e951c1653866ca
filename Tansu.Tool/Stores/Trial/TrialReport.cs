using System.Collections.Concurrent;
using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Text.Json;
using Tansu.Adapters.Stores;
using Tansu.Tool.Perf;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Stores;

/// <summary>Collects the figures and faults of a trial, and prints them as Markdown or JSON.</summary>
internal sealed class TrialReport(CommandOutput output, string version)
{
    private const int MaxWarnings = 5;

    private readonly Stopwatch _clock = Stopwatch.StartNew();
    private readonly ConcurrentQueue<string> _warnings = new();

    public string Store { get; set; } = "";

    public string? DataStore { get; set; }

    public TrialBroker[] Brokers { get; set; } = [];

    /// <summary>The stores that the command has opened itself, whose requests cost too.</summary>
    public List<IStore> Opened { get; } = [];

    /// <summary>The promises that were broken.</summary>
    public List<string> Faults { get; } = [];

    /// <summary>The reason why the trial has ended early; null if it has not.</summary>
    public string? Obstacle { get; set; }

    /// <summary>The places that could not be removed.</summary>
    public List<string> LeftBehind { get; } = [];

    public int Races { get; set; }

    public long Records { get; set; }

    public long Committed { get; set; }

    public long Aborted { get; set; }

    public int Kills { get; set; }

    public int Suspensions { get; set; }

    public LatencyHistogram Latency { get; set; } = new();

    public double MegabytesPerSecond { get; set; }

    public double LongestWaitMs { get; set; }

    public long MergedObjects => Total("tansu_compaction_objects_written_total");

    public long DeletedObjects => Total("tansu_objects_deleted_total");

    private string Verdict => Faults.Count > 0 ? "failed" : Obstacle is null ? "passed" : "unfinished";

    private List<string> Problems => Obstacle is null ? Faults : [.. Faults, Obstacle];

    public void Progress(string step) => output.Notice($"{_clock.Elapsed.TotalSeconds:F0} s: {step}");

    /// <summary>Keeps the newest warnings of the brokers. Safe for several threads.</summary>
    public void Warn(string warning)
    {
        _warnings.Enqueue(warning);
        _ = _warnings.Count > MaxWarnings && _warnings.TryDequeue(out _);
    }

    public void Print()
    {
        var bill = Bill();
        output.Line($"| tansu verify-store --cluster | **{Verdict}** |");
        output.Line("|---|---|");
        Row("run", $"Tansu {version}, {RuntimeInformation.RuntimeIdentifier}, {Environment.ProcessorCount} cores, "
            + $"{TimeProvider.System.GetUtcNow():yyyy-MM-dd HH:mm} UTC, {_clock.Elapsed.TotalSeconds:F0} s");
        Row("store", DataStore is null ? Store : $"{Store}, with data store {DataStore}");
        Row("races", $"{Races} with exactly one winner");
        if (Records > 0 && Obstacle is null)
        {
            Row(
                "records",
                $"{Records} acknowledged{(Faults.Count == 0 ? "; none lost, duplicated, moved or changed" : "")}");
            Row("transactions", $"{Committed} committed, {Aborted} aborted");
            Row("brokers", $"{Brokers.Length}; kills: {Kills}, suspensions: {Suspensions}, longest producer stall: "
                + $"{LongestWaitMs / 1000:F1} s");
            Row("merging", $"{MergedObjects} objects written, {DeletedObjects} deleted as garbage");
            Row("latency", PerfMeter.Describe(Latency));
            Row("throughput", $"{MegabytesPerSecond:F1} MB/s from three producers");
        }

        Row("cost of the run", bill.Requests == 0
            ? "no billable requests"
            : $"${bill.Dollars:F4} for {bill.Requests} requests, at the prices of {bill.Source}");
        Row("left in the store", LeftBehind.Count == 0 ? "nothing" : string.Join(", ", LeftBehind));
        Problems.ForEach(problem => Row("problem", problem));
        Array.ForEach(Problems.Count == 0 ? [] : _warnings.ToArray(), warning => Row("broker warning", warning));
        output.Document(json => Write(json, bill.Requests, bill.Dollars, bill.Source));
        if (Problems is [var first, ..])
        {
            output.Fail($"{Verdict}: {first}");
        }
    }

    private void Row(string name, string text) =>
        output.Line($"| {name} | {text.ReplaceLineEndings(" ").Replace("|", "\\|", StringComparison.Ordinal)} |");

    private long Total(string counter) => (long)Brokers.Sum(broker => broker.Total(counter));

    private long Total(string counter, params string[] operations) =>
        operations.Sum(operation => Total($"{counter}{{operation=\"{operation}\"}}"));

    private (long Requests, double Dollars, string Source) Bill()
    {
        const string DataRequests = "tansu_data_store_seconds_count";
        var (requests, dollars, sources) = (0L, 0.0, new HashSet<string>());
        Add(
            Store,
            new(Sent("put"), Sent("get"), Sent("head"), Sent("list"), Sent("delete")),
            "tansu_store_bytes_total");
        var (puts, gets) = (Total(DataRequests, "put_object"), Total(DataRequests, "read_object"));
        Add(DataStore, new(puts, gets, 0, 0, Total(DataRequests, "delete_objects")), "tansu_data_store_bytes_total");
        Opened.ForEach(store => Add(store.Description, store.Requests!.Snapshot(), bytes: ""));
        return (requests, dollars, string.Join(" and ", sources));

        long Sent(string kind) => Total($"tansu_store_requests_total{{kind=\"{kind}\"}}");

        void Add(string? store, S3RequestCounts counts, string bytes)
        {
            if (store is not null && StorePrices.Of(store) is { Put: > 0 } prices)
            {
                requests += counts.Total;
                dollars += prices.PriceOf(
                    counts,
                    Total(bytes, "append", "save_snapshot", "put_object"),
                    Total(bytes, "read_entries", "read_records", "load_snapshot", "read_object"));
                sources.Add(prices.Source);
            }
        }
    }

    private void Write(Utf8JsonWriter json, long requests, double dollars, string prices)
    {
        json.WriteString("verdict", Verdict);
        json.WriteString("version", version);
        json.WriteString("store", Store);
        json.WriteString("dataStore", DataStore);
        json.WriteNumber("seconds", Math.Round(_clock.Elapsed.TotalSeconds, 3));
        json.WriteNumber("races", Races);
        json.WriteNumber("records", Records);
        json.WriteNumber("committedTransactions", Committed);
        json.WriteNumber("abortedTransactions", Aborted);
        json.WriteNumber("brokers", Brokers.Length);
        json.WriteNumber("kills", Kills);
        json.WriteNumber("suspensions", Suspensions);
        json.WriteNumber("longestWaitMs", Math.Round(LongestWaitMs));
        json.WriteNumber("mergedObjects", MergedObjects);
        json.WriteNumber("deletedObjects", DeletedObjects);
        PerfCommand.WriteLatency(json, "latencyMs", Latency);
        json.WriteNumber("megabytesPerSecond", Math.Round(MegabytesPerSecond, 3));
        json.WriteNumber("requests", requests);
        json.WriteNumber("dollars", Math.Round(dollars, 6));
        json.WriteString("prices", prices);
        json.WriteStrings("leftBehind", LeftBehind);
        json.WriteStrings("problems", Problems);
        json.WriteStrings("warnings", _warnings);
    }
}
