using System.Diagnostics;
using System.Globalization;

namespace Tansu.Benchmarks;

/// <summary>
/// Measures produce latency and request cost at rising loads, on S3 and on PostgreSQL with S3, beside an earlier
/// release. Prints a table and draws a chart.
/// </summary>
internal static class LoadBenchmark
{
    private const string OnS3 = "S3";
    private const string OnPostgres = "PostgreSQL with S3";

    private static readonly string[] Stores = ["s3", "postgres"];
    private static readonly string[] Settings = ["against", "brokers", "bypass", "chart", "idempotent", "loads"];

    /// <summary>Takes the seconds of the whole run, the stores, and the <see cref="Settings"/>.</summary>
    public static async Task<int> RunAsync(string[] arguments)
    {
        CultureInfo.DefaultThreadCurrentCulture = CultureInfo.InvariantCulture;
        var clock = Stopwatch.StartNew();
        string? Setting(string name) =>
            Array.Find(arguments, word => word.StartsWith(name + "=", StringComparison.Ordinal))?[(name.Length + 1)..];
        var seconds = Array.Find(arguments, static word => double.TryParse(word, CultureInfo.InvariantCulture, out _));
        if (!arguments.All(word => word == seconds || Stores.Contains(word) || Settings.Contains(word.Split('=')[0])))
        {
            Console.Error.WriteLine(
                "usage: load [seconds] [s3] [postgres] [loads=A,B,…] [brokers=N] [idempotent=1] [against=PATH] "
                + "[bypass=1] [chart=FILE]");
            return 2;
        }

        var stores = arguments.Any(Stores.Contains) ? arguments : Stores;
        var loads = (Setting("loads") ?? "0.1,1,5,20,50,100").Split(',').Select(Number).Order().ToArray();
        var plan = new FleetPlan((int)Number(Setting("brokers") ?? "1")) { Racks = ["a"] };
        if (Setting("bypass") == "1")
        {
            plan = plan with { TopicConfigs = new() { ["tansu.bypass.log.store"] = "true" } };
        }

        var isIdempotent = Setting("idempotent") == "1";
        var lines = await LinesAsync(plan, stores, Setting("against"));
        using var postgres = stores.Contains("postgres") ? PostgresServer.Start() : null;
        var conditions = $"{plan.Brokers} broker(s), {Environment.ProcessorCount} cores shared with the clients, "
            + $"{(isIdempotent ? "idempotent" : "default")} librdkafka producers; a PUT takes {TimedS3.PutMs} ms";
        Console.WriteLine($"{conditions}\n\n{LoadPoint.Header}");

        var length = TimeSpan.FromSeconds(Number(seconds ?? "400"));
        var databases = 0;
        foreach (var (step, load) in loads.Index())
        {
            foreach (var line in lines.Where(static line => !line.HasEnded))
            {
                var pointsLeft = lines.Where(static other => !other.HasEnded)
                    .Sum(other => loads.Length - Math.Max(step, other.Points.Count));
                var ofPoint = line.Plan;
                if (ofPoint.HasDataStore)
                {
                    var database = $"load_{++databases}";
                    await postgres!.CreateAsync(database);
                    ofPoint = ofPoint with { Store = postgres.Url(database) };
                }

                var time = (length - clock.Elapsed) / pointsLeft;
                line.Points.Add(await LoadPoint.MeasureAsync(ofPoint, load, isIdempotent, time));
                Console.WriteLine(line.Points[^1].RowOf(line));
            }
        }

        var chart = Setting("chart") ?? "docs/images/load.svg";
        await File.WriteAllTextAsync(chart, LoadChart.Draw(lines, conditions));
        Console.WriteLine($"\nThe chart is {chart}. The run took {clock.Elapsed.TotalSeconds:F0} s.");
        return 0;
    }

    private static double Number(string text) => double.Parse(text, CultureInfo.InvariantCulture);

    private static async Task<List<LoadLine>> LinesAsync(FleetPlan plan, string[] stores, string? earlier)
    {
        const string Current = "this version";
        var release = earlier is null ? null : (await LoadPoint.RunToolAsync(earlier, "--version"))?.Trim();
        List<LoadLine> lines = [];
        foreach (var (word, store) in Stores.Zip([OnS3, OnPostgres]).Where(pair => stores.Contains(pair.First)))
        {
            var ofStore = plan with { HasDataStore = word == "postgres" };
            lines.Add(new(store, Current, ofStore));
            if (!ofStore.HasDataStore)
            {
                lines.Add(new(store, $"{Current}, 250 ms", ofStore with { Settings = ["COMMIT_INTERVAL=250"] }));
            }

            if (earlier is not null)
            {
                var ofEarlier = ofStore with { Program = earlier, TopicConfigs = [] };
                lines.Add(new(store, release ?? earlier, ofEarlier) { IsEarlier = true });
            }
        }

        return lines;
    }
}

/// <summary>A program with its settings on a store, and its results by rising load.</summary>
internal sealed record LoadLine(string Store, string Name, FleetPlan Plan)
{
    public bool IsEarlier { get; init; }

    public List<LoadPoint> Points { get; } = [];

    /// <summary>Whether the last load was too high, so that higher ones need not be tried.</summary>
    public bool HasEnded => Points is [.., { IsCarried: false }];
}
