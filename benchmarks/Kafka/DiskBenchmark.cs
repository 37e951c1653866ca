using System.Globalization;

namespace Tansu.Benchmarks;

/// <summary>
/// Writes ten times the memory of a 256 MiB broker, and reads it back with a cold page cache. Counts CPU time and the
/// block device's writes until background work has finished.
/// </summary>
internal static class DiskBenchmark
{
    private const int RecordBytes = 10_000;
    private const long Records = 10L * 256 * 1024 * 1024 / RecordBytes;
    private const double Bytes = Records * RecordBytes;

    public static async Task<int> RunAsync(string[] arguments)
    {
        if (ApacheKafka.FindHome() is null)
        {
            return 2;
        }

        var brokers = ComparedBroker.All(arguments);
        foreach (var broker in brokers)
        {
            await Console.Error.WriteLineAsync(broker.Name);
            broker.Add(await Scratch.InDirectoryAsync(directory => MeasureAsync(broker, directory)));
        }

        KafkaBenchmark.Print(brokers);
        return 0;
    }

    private static async Task<List<(string, double)>> MeasureAsync(ComparedBroker broker, string directory)
    {
        using var process = await broker.Prepare(directory, "256MiB")();
        var topics = Array.ConvertAll(["a", "b", "c"], name => ComparedTopic.Create(process, name, partitions: 2));
        KafkaBenchmark.Sync();
        var (written, seconds, read) = (WrittenBytes(directory), process.ProcessorSeconds, 0.0);
        List<(string, double)> figures = [];
        figures.InsertRange(0, BulkLoad.WriteAndRead(topics, RecordBytes, TimeSpan.MaxValue, Records, BeforeRead));
        figures.Add(("bytes read per byte served", (ReadBytes(process) - read) / Bytes));
        figures.Add(("peak memory, MB", process.PeakResidentBytes / 1e6));
        return figures;

        void BeforeRead()
        {
            broker.Settle(process);
            seconds = process.ProcessorSeconds - seconds;
            figures.Add(("write with background work: broker, s/GB", seconds * 1e9 / Bytes));
            figures.Add(("bytes written per byte received", (WrittenBytes(directory) - written) / Bytes));
            figures.Add(("bytes stored per byte received", Field(Run("du", "-sB1", directory), 0) / Bytes));
            Run("find", [directory, .. "-type f -exec dd if={} iflag=nocache count=0 status=none ;".Split(' ')]);
            read = ReadBytes(process);
        }
    }

    /// <summary>The seventh field of a block device's statistics counts written sectors.</summary>
    private static double WrittenBytes(string directory)
    {
        var device = Run("stat", "--printf=%Hd:%Ld", directory);
        return Field(File.ReadAllText($"/sys/dev/block/{device}/stat"), 6) * 512;
    }

    private static double ReadBytes(OtherProcess process) => Field(File.ReadAllText($"/proc/{process.Id}/io"), 1);

    private static double Field(string text, int index) => double.Parse(
        text.Split([' ', '\t', '\n'], StringSplitOptions.RemoveEmptyEntries)[index], CultureInfo.InvariantCulture);

    private static string Run(string program, params string[] arguments)
    {
        using var process = OtherProcess.Begin(program, arguments, port: 0);
        return process.Output.Result;
    }
}
