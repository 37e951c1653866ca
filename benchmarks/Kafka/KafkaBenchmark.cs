using System.Diagnostics;
using System.Globalization;

namespace Tansu.Benchmarks;

/// <summary>
/// Runs Tansu and Apache Kafka in turns, with the same clients, disk, cores and memory. Kafka runs with its defaults,
/// and once more syncing each write, as Tansu does before it acknowledges.
/// </summary>
internal static class KafkaBenchmark
{
    /// <summary>The rounds that Kafka runs before the first turn, so that Java has compiled its code.</summary>
    private const int WarmUpRounds = 5;

    /// <summary>Starts all brokers, and lets them take turns, since the speed of a shared disk drifts.</summary>
    public static Task CompareAsync(ComparedBroker[] brokers, TimeSpan duration, int turns) =>
        Scratch.InDirectoryAsync(async root =>
        {
            List<Running> started = [];
            try
            {
                foreach (var broker in brokers)
                {
                    var directory = Directory.CreateDirectory($"{root}/{started.Count}").FullName;
                    started.Add(await StartAsync(broker, directory));
                }

                await AlternateAsync(started, turns, one => RunRound(one, duration));
                return 0;
            }
            finally
            {
                started.ForEach(static one => one.Process.Dispose());
            }
        });

    /// <summary>Prints the median and the range of each cell.</summary>
    public static void Print(ComparedBroker[] brokers)
    {
        Console.WriteLine($"| Median (range) | {string.Join(" | ", brokers.Select(static one => one.Name))} |");
        Console.WriteLine($"|---|{string.Concat(brokers.Select(static _ => "---|"))}");
        foreach (var row in brokers[0].Figures.Keys)
        {
            var cells = brokers.Select(one => one.Figures[row]).Select(static values => Rounded(Medians.Of(values))
                + (values.Count == 1 ? "" : $" ({Rounded(values.Min())} to {Rounded(values.Max())})"));
            Console.WriteLine($"| {row} | {string.Join(" | ", cells)} |");
        }
    }

    private static async Task<Running> StartAsync(ComparedBroker broker, string directory)
    {
        var start = broker.Prepare(directory, "1GiB");
        Sync();
        var clock = Stopwatch.StartNew();
        var process = await start();
        ComparedTopic.Create(process, "first", partitions: 1);
        broker.Add([("start until a new topic serves, s", clock.Elapsed.TotalSeconds)]);
        broker.Add([("memory after startup, MB", process.ResidentBytes / 1e6)]);
        var few = ComparedTopic.Create(process, "few", partitions: 6);
        return new(broker, process, directory, few, ComparedTopic.Create(process, "many", partitions: 1000));
    }

    private static async Task AlternateAsync(List<Running> all, int turns, Func<Running, List<(string, double)>> run)
    {
        foreach (var kafka in all.Where(static one => one.Broker.Binary is null))
        {
            for (var round = 0; round < WarmUpRounds; round++)
            {
                run(kafka);
            }
        }

        foreach (var one in Enumerable.Range(0, turns).SelectMany(_ => all))
        {
            // The second round counts, because it meets the background work that the first has caused.
            run(one);
            one.Broker.Add(run(one));
            one.Broker.Settle(one.Process);
        }

        foreach (var one in all)
        {
            one.Broker.Add(await KafkaTools.MeasureAsync(one.Process));
            one.Broker.Add([("peak memory, MB", one.Process.PeakResidentBytes / 1e6)]);
            one.Broker.Settle(one.Process);
        }
    }

    private static List<(string, double)> RunRound(Running one, TimeSpan duration)
    {
        var (few, floor) = (one.Few, Directory.CreateDirectory($"{one.Directory}/{Guid.NewGuid()}").FullName);
        Func<IEnumerable<(string, double)>>[] loads =
        [
            () => BulkLoad.WriteAndRead([few], recordBytes: 10_000, duration),
            () => SerialLoad.Write(few, clients: 50, duration),
            () => SerialLoad.Write(few, clients: 1, duration),
            () => [SerialLoad.Floor(floor, duration / 2)],
            () => SerialLoad.WriteToReader(few, duration),
            () => BulkLoad.WriteAndRead([one.Many], recordBytes: 1000, duration),
        ];
        List<(string Row, double Value)> measured = [];
        foreach (var load in loads)
        {
            Sync();
            measured.AddRange(load());
        }

        var values = string.Join(' ', measured.Select(static figure => Rounded(figure.Value)));
        Console.Error.WriteLine($"{one.Broker.Name}: {values}");
        return measured;
    }

    /// <summary>Writes all dirty pages to the disk, so that no load pays for the one before it.</summary>
    public static void Sync()
    {
        using var sync = Process.Start("sync");
        sync.WaitForExit();
    }

    private static string Rounded(double value) => value.ToString(value < 10 ? "N2" : "N0", CultureInfo.InvariantCulture);

    private sealed record Running(
        ComparedBroker Broker, OtherProcess Process, string Directory, ComparedTopic Few, ComparedTopic Many);
}
