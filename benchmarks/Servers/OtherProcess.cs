using System.Diagnostics;
using System.Globalization;
using System.Text.RegularExpressions;
using Confluent.Kafka;
using Confluent.Kafka.Admin;

namespace Tansu.Benchmarks;

/// <summary>
/// Runs the server of a benchmark in a process of its own, so that its processor time is separate from the client's.
/// </summary>
internal sealed partial class OtherProcess : IDisposable
{
    /// <summary>The unit in which the kernel counts processor time (USER_HZ), in ticks per second.</summary>
    private const double TicksPerSecond = 100;

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);

    private readonly Process _process;

    private OtherProcess(Process process, int port, int metricsPort)
    {
        _process = process;
        MetricsPort = metricsPort;
        Port = port;
    }

    /// <summary>
    /// The path of the broker: the native program that ./publish makes, or the one in the variable TANSU_PROGRAM.
    /// </summary>
    public static string BrokerProgram => Environment.GetEnvironmentVariable("TANSU_PROGRAM") ?? "artifacts/tansu";

    public int Port { get; }

    public int MetricsPort { get; }

    /// <summary>The port of the schema registry; 0 without one.</summary>
    public int RegistryPort { get; private init; }

    /// <summary>The port for producing over HTTP; 0 without one.</summary>
    public int HttpPort { get; private init; }

    /// <summary>The output of a server from <see cref="Begin"/>, once it has ended.</summary>
    public Task<string> Output { get; private init; } = Task.FromResult("");

    public int Id => _process.Id;

    /// <summary>The exit code; null while the process runs.</summary>
    public int? ExitCode => _process.HasExited ? _process.ExitCode : null;

    /// <summary>The user and system time so far, in seconds, as the operating system counts it.</summary>
    public double ProcessorSeconds => SecondsIn(File.ReadAllText($"/proc/{_process.Id}/stat"));

    public long ResidentBytes
    {
        get
        {
            _process.Refresh();
            return _process.WorkingSet64;
        }
    }

    /// <summary>The most resident memory since the start; 0 once the process has ended.</summary>
    public long PeakResidentBytes
    {
        get
        {
            try
            {
                _process.Refresh();
                return _process.PeakWorkingSet64;
            }
            catch (InvalidOperationException)
            {
                return 0;
            }
        }
    }

    /// <summary>Returns the CPU seconds of this process's threads whose names begin so, by thread.</summary>
    public static Dictionary<string, double> OwnThreadSeconds(params string[] names)
    {
        var seconds = new Dictionary<string, double>(StringComparer.Ordinal);
        foreach (var thread in Directory.GetDirectories("/proc/self/task"))
        {
            try
            {
                var stat = File.ReadAllText($"{thread}/stat");
                if (names.Any(name => stat.Contains($"({name}", StringComparison.Ordinal)))
                {
                    seconds[thread] = SecondsIn(stat);
                }
            }
            catch (IOException)
            {
                // The thread has exited.
            }
        }

        return seconds;
    }

    /// <summary>Whether the process has ended, or ends by itself within this time.</summary>
    public bool EndsWithin(TimeSpan time) => _process.WaitForExit(time);

    /// <summary>Starts the broker in <see cref="BrokerProgram"/>.</summary>
    public static Task<OtherProcess> BrokerAsync(string storageEngine, params string[] flags) =>
        StartBrokerAsync(BrokerProgram, storageEngine, flags);

    /// <summary>Starts the broker in a given binary.</summary>
    public static async Task<OtherProcess> StartBrokerAsync(string path, string storageEngine, params string[] flags)
    {
        var program = Path.GetFullPath(path);
        if (!File.Exists(program))
        {
            throw new InvalidOperationException("run ./publish first, and this from the repository's root");
        }

        var process = Start(
            program,
            ["broker", "--listener-url", "tcp://127.0.0.1:0", "--metrics-listener-url", "tcp://127.0.0.1:0", "--storage-engine", storageEngine, .. flags]);
        var (metricsPort, registryPort, httpPort) = (0, 0, 0);
        using var patience = new CancellationTokenSource(Patience);
        using var killing = patience.Token.Register(process.Kill);
        while (await process.StandardOutput.ReadLineAsync() is { } line)
        {
            if (MetricsLine().Match(line) is { Success: true } metrics)
            {
                metricsPort = int.Parse(metrics.Groups[1].Value, CultureInfo.InvariantCulture);
            }
            else if (RegistryLine().Match(line) is { Success: true } registry)
            {
                registryPort = int.Parse(registry.Groups[1].Value, CultureInfo.InvariantCulture);
            }
            else if (HttpLine().Match(line) is { Success: true } http)
            {
                httpPort = int.Parse(http.Groups[1].Value, CultureInfo.InvariantCulture);
            }
            else if (ListensLine().Match(line) is { Success: true } listens)
            {
                _ = process.StandardOutput.ReadToEndAsync();
                return new OtherProcess(
                    process, int.Parse(listens.Groups[1].Value, CultureInfo.InvariantCulture), metricsPort)
                {
                    RegistryPort = registryPort,
                    HttpPort = httpPort,
                };
            }
        }

        throw new InvalidOperationException($"the broker did not start on {storageEngine}");
    }

    /// <summary>Runs a program to its end. If it fails, the exception gives the remedy.</summary>
    public static void Run(ProcessStartInfo start, string remedy)
    {
        using var running = Process.Start(start)!;
        running.WaitForExit();
        if (running.ExitCode != 0)
        {
            throw new InvalidOperationException($"{start.FileName} has failed: {remedy}");
        }
    }

    /// <summary>Starts any server that will listen on this port, and does not wait for it.</summary>
    public static OtherProcess Begin(string program, string[] arguments, int port)
    {
        var process = Start(program, arguments);
        return new OtherProcess(process, port, 0) { Output = process.StandardOutput.ReadToEndAsync() };
    }

    /// <summary>Creates a topic, by default the one that benchmarks write to.</summary>
    public async Task CreateTopicAsync(
        int partitions, Dictionary<string, string>? configs = null, string name = RecordFrames.TopicName)
    {
        using var admin = new AdminClientBuilder(new AdminClientConfig { BootstrapServers = $"127.0.0.1:{Port}" }).Build();
        await admin.CreateTopicsAsync([new TopicSpecification { Name = name, NumPartitions = partitions, ReplicationFactor = 1, Configs = configs }]);
    }

    /// <summary>Returns a page of the broker's metrics port.</summary>
    public async Task<string> PageAsync(string path)
    {
        using var http = new HttpClient();
        return await http.GetStringAsync(new Uri($"http://127.0.0.1:{MetricsPort}/{path}"));
    }

    /// <summary>Returns a sample of the broker's metrics, or the sum of several.</summary>
    public async Task<double> MetricAsync(string name)
    {
        var text = await PageAsync("metrics");
        return text.Split('\n')
            .Where(line => line.StartsWith(name, StringComparison.Ordinal) && line[name.Length] is ' ' or '{' or '}')
            .Sum(static line => double.Parse(line[(line.LastIndexOf(' ') + 1)..], CultureInfo.InvariantCulture));
    }

    public void Dispose()
    {
        _process.Kill();
        _process.WaitForExit();
        _process.Dispose();
    }

    private static double SecondsIn(string stat)
    {
        // The name may contain spaces, so count the fields from its closing bracket. Fields 14 and 15 are the times.
        var times = stat[(stat.LastIndexOf(')') + 2)..].Split(' ')[11..13];
        return times.Sum(static ticks => long.Parse(ticks, CultureInfo.InvariantCulture)) / TicksPerSecond;
    }

    private static Process Start(string program, string[] arguments) =>
        Process.Start(new ProcessStartInfo(program, arguments) { RedirectStandardOutput = true, RedirectStandardInput = true })!;

    [GeneratedRegex(@"Metrics and health on tcp://\S*:(\d+)")]
    private static partial Regex MetricsLine();

    [GeneratedRegex(@"Schema registry on tcp://\S*:(\d+),")]
    private static partial Regex RegistryLine();

    [GeneratedRegex(@"over HTTP on tcp://\S*:(\d+),")]
    private static partial Regex HttpLine();

    [GeneratedRegex(@"listens on tcp://\S*:(\d+),")]
    private static partial Regex ListensLine();
}
