using System.Diagnostics;
using System.Globalization;
using System.Net;

namespace Tansu.Benchmarks;

/// <summary>Measures the figures of the repository's README, and prints each under the place where it stands.</summary>
internal static class ReadmeBenchmark
{
    /// <summary>The README's rows, each with its name in <see cref="KafkaBenchmark"/>.</summary>
    private static readonly (string Title, string Row)[] SpeedRows =
    [
        ("Produce 1 kB records to 1,000 partitions, MB/s", "write 1,000 bytes, 1,000 partitions, MB/s"),
        ("Synchronous sends from 50 clients, records/s", "one record at a time, 50 clients, records/s"),
        ("Consume 10 kB records, MB/s", "read 10,000 bytes, 6 partitions, MB/s"),
        ("Startup, s", "start until a new topic serves, s"),
        ("Memory after startup, MB", "memory after startup, MB"),
    ];

    /// <summary>Takes the seconds of a load beside Kafka, the number of rounds, and the parts to run.</summary>
    public static async Task<int> RunAsync(string[] arguments)
    {
        CultureInfo.DefaultThreadCurrentCulture = CultureInfo.InvariantCulture;
        var brokers = ComparedBroker.All(arguments);
        arguments = Array.FindAll(arguments, static word => !ComparedBroker.IsArgument(word));
        string[] numbers = [.. arguments.TakeWhile(static word => double.TryParse(word, out var one) && one > 0)];
        double Number(int index, string usual) =>
            double.Parse(numbers.ElementAtOrDefault(index) ?? usual, CultureInfo.InvariantCulture);
        var (duration, rounds) = (TimeSpan.FromSeconds(Number(0, "2")), (int)Math.Ceiling(Number(1, "3")));
        var parts = new Dictionary<string, Func<Task>>(StringComparer.Ordinal)
        {
            ["limits"] = LimitsAsync,
            ["stores"] = () => Scratch.InDirectoryAsync(directory => StoresAsync(directory, duration * 4)),
            ["speed"] = () => SpeedAsync(brokers, duration, rounds),
        };
        string[] chosen = arguments.Length > numbers.Length ? arguments[numbers.Length..] : [.. parts.Keys];
        if (!Array.TrueForAll(chosen, parts.ContainsKey)
            || (chosen.Contains("speed") && ApacheKafka.FindHome() is null))
        {
            await Console.Error.WriteLineAsync($"usage: readme [seconds [rounds]] [{string.Join('|', parts.Keys)}]…");
            return 2;
        }

        var clock = Stopwatch.StartNew();
        foreach (var (index, part) in chosen.Index())
        {
            await Console.Error.WriteLineAsync($"{clock.Elapsed:m\\:ss} part {index + 1} of {chosen.Length}: {part}");
            await parts[part]();
        }

        await Console.Error.WriteLineAsync($"{clock.Elapsed:m\\:ss} done");
        return 0;
    }

    private static void Place(string heading, string page = "README.md") =>
        Console.WriteLine($"\n{page}, \"{heading}\":\n");

    private static string Rounded(double value) =>
        value.ToString(value < 1 ? "N2" : value < 10 ? "N1" : "N0", CultureInfo.InvariantCulture);

    private static async Task LimitsAsync()
    {
        var plain = await PartitionCapacity.CountAsync(isIdempotent: false);
        var idempotent = await PartitionCapacity.CountAsync(isIdempotent: true);
        Place("Install", "docs/getting-started/install.md");
        Console.WriteLine($"The native binary has {new FileInfo(OtherProcess.BrokerProgram).Length / 1e6:F1} MB.");
        Place("Limits");
        Console.WriteLine(
            $"256 MB are enough for some {plain:N0} partitions, "
            + $"or {idempotent:N0} with an idempotent producer in each.");
    }

    private static async Task<int> StoresAsync(string directory, TimeSpan duration)
    {
        using var postgres = PostgresServer.Start();
        using var s3 = new TimedS3(IPAddress.Loopback);
        s3.UseAs("bench");
        await postgres.CreateAsync("alone");
        await postgres.CreateAsync("first");
        (string Name, string[] Flags)[] stores =
        [
            ("a directory", [$"file://{directory}/store"]),
            ("PostgreSQL", [postgres.Url("alone")]),
            ("S3", ["s3://test/alone"]),
            ("PostgreSQL and S3", [postgres.Url("first"), "--data-store", "s3://test/data"]),
        ];
        KafkaBenchmark.Sync();
        Place("Latency by store", "benchmarks/README.md");
        Console.WriteLine("| Store | Produce p50, ms | Produce p99, ms |\n|---|---|---|");
        foreach (var (name, flags) in stores)
        {
            using var broker = await OtherProcess.BrokerAsync(flags[0], flags[1..]);
            var (topic, times) = (ComparedTopic.Create(broker, "one", partitions: 1), new List<double>());
            using var client = new OneAtATime(broker.Port, RecordFrames.NamedFrame(topic.Name, [0], 1024, 1024));
            client.Run(duration / stores.Length, times);
            times.Sort();
            Console.WriteLine(topic.EndOffsets()[0] == times.Count
                ? $"| {name} | {Rounded(Medians.Of(times))} | {Rounded(Medians.At(times, 0.99))} |"
                : throw new InvalidOperationException("the broker does not have the records that were sent"));
        }

        return 0;
    }

    private static async Task SpeedAsync(ComparedBroker[] brokers, TimeSpan duration, int rounds)
    {
        await KafkaBenchmark.CompareAsync(brokers, duration, rounds);
        Place("Performance and cost");
        var shown = brokers[..3];
        Console.WriteLine($"| | {string.Join(" | ", shown.Select(static one => one.Name))} |\n|---|---|---|---|");
        foreach (var (title, row) in SpeedRows)
        {
            var cells = shown.Select(one => Rounded(Medians.Of(one.Figures[row])));
            Console.WriteLine($"| {title} | {string.Join(" | ", cells)} |");
        }

        Place("Compared with Kafka", "benchmarks/README.md");
        KafkaBenchmark.Print(brokers);
    }
}
