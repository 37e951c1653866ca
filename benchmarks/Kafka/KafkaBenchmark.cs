using System.Diagnostics;
using System.Globalization;

namespace Tansu.Benchmarks;

/// <summary>
/// Runs Tansu and Apache Kafka in turns, with the same clients, disk, cores and memory. Kafka runs with its defaults,
/// and once more syncing each write, as Tansu does before it acknowledges.
/// </summary>
internal static class KafkaBenchmark
{
    /// <summary>The rounds that run before the measured ones, so that Java has compiled its code.</summary>
    private const int WarmUpRounds = 6;

    public static readonly string[] Brokers = ["Tansu", "Kafka, syncing", "Kafka, defaults"];

    public static async Task<int> RunAsync(string[] arguments)
    {
        if (ApacheKafka.FindHome() is not { } home)
        {
            return 2;
        }

        var duration = TimeSpan.FromSeconds(arguments.Length > 0 ? double.Parse(arguments[0], CultureInfo.InvariantCulture) : 2);
        var rounds = arguments.Length > 1 ? int.Parse(arguments[1], CultureInfo.InvariantCulture) : 3;
        Print(await CompareAsync(home, duration, rounds, hasSmallRecords: true));
        return 0;
    }

    /// <summary>Returns the values of all rounds, by row and then in the order of <see cref="Brokers"/>.</summary>
    public static async Task<OrderedDictionary<string, List<double>[]>> CompareAsync(
        string home, TimeSpan duration, int rounds, bool hasSmallRecords)
    {
        var rows = new OrderedDictionary<string, List<double>[]>();
        for (var broker = 0; broker < Brokers.Length; broker++)
        {
            await Console.Error.WriteLineAsync(Brokers[broker]);
            var measured = await ScaleBenchmark.InDirectoryAsync(directory =>
                MeasureAsync(Prepare(broker, home, directory), directory, duration, rounds, hasSmallRecords));
            foreach (var (row, value) in measured)
            {
                rows.TryAdd(row, [.. Brokers.Select(static _ => new List<double>())]);
                rows[row][broker].Add(value);
            }
        }

        return rows;
    }

    /// <summary>Prints the median and the range of each cell.</summary>
    public static void Print(OrderedDictionary<string, List<double>[]> rows)
    {
        Console.WriteLine($"| Median (range) | {string.Join(" | ", Brokers)} |");
        Console.WriteLine("|---|---|---|---|");
        foreach (var (row, brokers) in rows)
        {
            var cells = brokers.Select(static values =>
                $"{Rounded(Medians.Of(values))} ({Rounded(values.Min())} to {Rounded(values.Max())})");
            Console.WriteLine($"| {row} | {string.Join(" | ", cells)} |");
        }
    }

    private static Func<Task<OtherProcess>> Prepare(int broker, string home, string directory) => broker == 0
        ? () => OtherProcess.BrokerAsync($"file://{directory}/store", "--memory-limit", "1GiB")
        : ApacheKafka.Prepare(home, directory, broker == 1 ? "log.flush.interval.messages=1" : "");

    private static async Task<List<(string Row, double Value)>> MeasureAsync(
        Func<Task<OtherProcess>> start, string directory, TimeSpan duration, int rounds, bool hasSmallRecords)
    {
        Sync();
        var clock = Stopwatch.StartNew();
        using var broker = await start();
        ComparedTopic.Create(broker, "first", partitions: 1);
        List<(string, double)> figures = [("start until a new topic serves, s", clock.Elapsed.TotalSeconds), ("memory after startup, MB", broker.ResidentBytes / 1e6)];
        var few = ComparedTopic.Create(broker, "few", partitions: 6);
        var many = ComparedTopic.Create(broker, "many", partitions: 1000);
        Func<IEnumerable<(string, double)>>[] loads =
        [
            () => BulkLoad.WriteAndRead(few, recordBytes: 10_000, duration),
            () => hasSmallRecords ? BulkLoad.WriteAndRead(few, recordBytes: 100, duration) : [],
            () => SerialLoad.Write(few, clients: 50, duration),
            () => SerialLoad.Write(few, clients: 1, duration),
            () => [SerialLoad.Floor(Directory.CreateDirectory($"{directory}/{Guid.NewGuid()}").FullName, duration / 2)],
            () => SerialLoad.WriteToReader(few, duration),
            () => BulkLoad.WriteAndRead(many, recordBytes: 1000, duration),
        ];
        for (var round = 1; round <= WarmUpRounds + rounds; round++)
        {
            List<(string Row, double Value)> measured = [];
            foreach (var load in loads)
            {
                Sync();
                measured.AddRange(load());
            }

            var values = string.Join(' ', measured.Select(static one => Rounded(one.Value)));
            await Console.Error.WriteLineAsync($"round {round} of {WarmUpRounds + rounds}: {values}");
            figures.AddRange(round > WarmUpRounds ? measured : []);
        }

        figures.Add(("peak memory, MB", broker.PeakResidentBytes / 1e6));
        return figures;
    }

    /// <summary>Writes all dirty pages to the disk, so that no load pays for the one before it.</summary>
    public static void Sync()
    {
        using var sync = Process.Start("sync");
        sync.WaitForExit();
    }

    private static string Rounded(double value) => value.ToString(value < 10 ? "N2" : "N0", CultureInfo.InvariantCulture);
}
