using System.Globalization;

namespace Tansu.Benchmarks;

/// <summary>The unit of a row, and the factor that converts CPU seconds per item to it.</summary>
internal sealed record JobUnit(string Name, double Factor)
{
    public static readonly JobUnit Record = new("µs/record", 1e6);
    public static readonly JobUnit Request = new("µs/request", 1e6);
    public static readonly JobUnit Byte = new("s/GB", 1e9);
    public static readonly JobUnit Run = new("ms", 1e3);
}

/// <summary>Owns the servers of a run, and measures its rows. Jobs share Kafka, so that it stays warm.</summary>
internal sealed class JobRun : IDisposable
{
    private const string KafkaSettings = """
        log.cleaner.backoff.ms=500
        group.initial.rebalance.delay.ms=200
        offsets.topic.num.partitions=4
        transaction.state.log.num.partitions=4
        transaction.state.log.replication.factor=1
        transaction.state.log.min.isr=1
        """;

    private readonly string _directory;
    private readonly List<JobServer> _brokers = [];
    private JobServer? _kafka;

    public JobRun(string directory)
    {
        _directory = directory;
        File.CreateSymbolicLink($"{directory}/tansu", Path.GetFullPath(OtherProcess.BrokerProgram));
    }

    /// <summary>Returns the least CPU seconds per item. A round returns the number of its items.</summary>
    public static double Cost(JobServer server, int rounds, Func<double> round) => Enumerable.Range(0, rounds).Min(_ =>
    {
        var before = server.SecondsWithCommands;
        var items = round();
        return (server.SecondsWithCommands - before) / items;
    });

    /// <summary>Returns the least CPU seconds per item of a shell command, with the broker's.</summary>
    public static double Cost(JobServer server, string command, double items, int rounds = 2) =>
        Cost(server, rounds, () =>
        {
            server.Shell($"{{ {command}; }} >/dev/null");
            return items;
        });

    public static void Show(string job, JobUnit unit, double ours, string peer, double theirs) => Console.WriteLine(
        $"| {job} | {unit.Name} | {Rounded(ours * unit.Factor)} | {peer} | {Rounded(theirs * unit.Factor)} | "
        + $"{ours / theirs:F2} |");

    /// <summary>Starts a broker that lasts until the end of the job.</summary>
    public async Task<JobServer> TansuAsync(params string[] flags)
    {
        var folder = Directory.CreateDirectory($"{_directory}/{JobServer.NewName()}").FullName;
        var process = await OtherProcess.BrokerAsync(
            $"file://{folder}/data",
            [
                "--memory-limit", "1GiB", "--link-url", "none", "--lake-url", $"{folder}/lake",
                "--schema-registry-listener-url", "tcp://127.0.0.1:0", .. flags,
            ]);
        _brokers.Add(new JobServer(process, folder));
        return _brokers[^1];
    }

    public async Task<JobServer> KafkaAsync()
    {
        if (_kafka is null)
        {
            // A compiler thread that exits would take its share of the CPU time with it.
            var folder = Directory.CreateDirectory($"{_directory}/kafka").FullName;
            var start = ApacheKafka.Prepare(
                ApacheKafka.FindHome()!, folder, KafkaSettings, "-XX:-UseDynamicNumberOfCompilerThreads");
            _kafka = new JobServer(await start(), folder);
            _kafka.NewTopic();
            _kafka.ExcludeCompilers();
        }

        return _kafka;
    }

    /// <summary>Prints a row of Tansu and Kafka. The last argument sets a server up, and returns its round.</summary>
    public async Task CompareAsync(
        string job, JobUnit unit, JobServer tansu, (int Tansu, int Kafka) rounds, Func<JobServer, Func<double>> prepare)
    {
        var kafka = await KafkaAsync();
        var ours = Cost(tansu, rounds.Tansu, prepare(tansu));
        tansu.Disconnect();
        Show(job, unit, ours, "Kafka", Cost(kafka, rounds.Kafka, prepare(kafka)));
        kafka.Disconnect();
    }

    public void StopTansu()
    {
        _brokers.ForEach(static broker => broker.Dispose());
        _brokers.Clear();
    }

    public void Dispose()
    {
        StopTansu();
        _kafka?.Dispose();
    }

    private static string Rounded(double value) =>
        value.ToString(value < 10 ? "N2" : value < 100 ? "N1" : "N0", CultureInfo.InvariantCulture);
}
