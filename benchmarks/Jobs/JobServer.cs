using System.Diagnostics;
using System.Globalization;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;

namespace Tansu.Benchmarks;

/// <summary>Tansu or Kafka in a folder of its own, with the connections and commands that use it.</summary>
internal sealed class JobServer(OtherProcess process, string folder) : IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(90);
    private static int _names;

    private readonly List<SerialClient> _clients = [];
    private string[] _compilers = [];

    public OtherProcess Process => process;

    public double SecondsWithCommands =>
        CpuTime.Of(process.Id) - _compilers.Sum(CpuTime.OfThread) + CpuTime.OfCommands();

    public static string NewName() => $"n{++_names}";

    /// <summary>Repeats a check until it holds.</summary>
    public static void Until(Func<bool> holds, int pauseMs = 50)
    {
        for (var clock = Stopwatch.StartNew(); !holds(); Thread.Sleep(pauseMs))
        {
            if (clock.Elapsed > Patience)
            {
                throw new TimeoutException("the server has not finished in time");
            }
        }
    }

    /// <summary>Waits until the sum of a metric's samples has a value.</summary>
    public async Task UntilAsync(string metric, double value)
    {
        using var patience = new CancellationTokenSource(Patience);
        while (await process.MetricAsync(metric) != value)
        {
            await Task.Delay(300, patience.Token);
        }
    }

    /// <summary>Waits for a period in which the server takes less than 8 % of a core.</summary>
    public void UntilQuiet(double seconds = 0.5) => Until(
        () =>
        {
            var before = CpuTime.Of(process.Id);
            Thread.Sleep(TimeSpan.FromSeconds(seconds));
            return CpuTime.Of(process.Id) - before < 0.08 * seconds;
        },
        pauseMs: 0);

    public void ExcludeCompilers() => _compilers = Array.FindAll(
        Directory.GetDirectories($"/proc/{process.Id}/task"),
        static thread => File.ReadAllText($"{thread}/comm").Contains("Compiler", StringComparison.Ordinal));

    /// <summary>Runs a command in the server's folder. $B is the server, $N a new name, and $PEERS a folder.</summary>
    public string Shell(string command)
    {
        var start = new ProcessStartInfo("bash", ["-o", "pipefail", "-c", command]) { WorkingDirectory = folder };
        start.RedirectStandardOutput = start.RedirectStandardError = true;

        // The user's settings must not redirect or slow down a command.
        start.Environment.Clear();
        start.Environment["PATH"] = $"{Path.GetDirectoryName(folder)}:{Environment.GetEnvironmentVariable("PATH")}";
        start.Environment["NODE_PATH"] = Environment.GetEnvironmentVariable("NODE_PATH");
        start.Environment["HOME"] = folder;
        start.Environment["B"] = start.Environment["BOOTSTRAP_SERVER"] = $"127.0.0.1:{process.Port}";
        start.Environment["SCHEMA_REGISTRY_URL"] = $"http://127.0.0.1:{process.RegistryPort}";
        start.Environment["N"] = NewName();
        start.Environment["PEERS"] = Path.GetFullPath("benchmarks/Jobs/peers");
        using var shell = System.Diagnostics.Process.Start(start)!;

        // The output is small enough for the pipes.
        if (!shell.WaitForExit(Patience))
        {
            shell.Kill(entireProcessTree: true);
            shell.WaitForExit();
        }

        return shell.ExitCode == 0
            ? shell.StandardOutput.ReadToEnd()
            : throw new InvalidOperationException($"`{command}` has failed: {shell.StandardError.ReadToEnd()}");
    }

    /// <summary>Runs a peer that prints its own CPU seconds.</summary>
    public double SecondsOf(string command) => double.Parse(Shell(command), CultureInfo.InvariantCulture);

    /// <summary>Writes a file for <see cref="Shell"/>.</summary>
    public void Write(string name, IEnumerable<string> lines) => File.WriteAllLines($"{folder}/{name}", lines);

    public string NewTopic(int partitions = 1, params (string Name, string Value)[] configs) =>
        ComparedTopic.Create(process, NewName(), partitions, configs).Name;

    /// <summary>Produces lines with kcat. A tab ends the key.</summary>
    public string Fill(string topic, IEnumerable<string> lines, string flags = "-X linger.ms=100")
    {
        Write("keyed", lines);
        Shell($@"kcat -b $B -P -t {topic} -K '\t' {flags} -l keyed");
        return topic;
    }

    public SerialClient Connect()
    {
        _clients.Add(new SerialClient(process.Port, Patience));
        return _clients[^1];
    }

    public SerialClient[] Connect(int count) => [.. Enumerable.Range(0, count).Select(_ => Connect())];

    /// <summary>Returns a function that produces the batches to the partitions in turn, in a request each.</summary>
    public Action Producer(string topic, byte[][] batches, int partitions, int inFlight = 5)
    {
        var client = Connect();
        return () =>
        {
            for (var index = 0; index < batches.Length + inFlight; index++)
            {
                if (index >= inFlight)
                {
                    client.Expect<ProduceResponse>(JobRequests.ProduceVersion);
                }

                if (index < batches.Length)
                {
                    client.Send(JobRequests.Produce([topic], [index % partitions], batches[index]));
                }
            }
        };
    }

    /// <summary>Fetches a whole topic, and counts its batches.</summary>
    public (long Batches, long Records, long Bytes) Fetch(string topic, int partitions, bool isReadCommitted = false)
    {
        using var client = new SerialClient(process.Port, Patience);
        var wanted = Enumerable.Range(0, partitions)
            .Select(static index => new FetchRequest.FetchPartition { Partition = index, PartitionMaxBytes = 1 << 20 });
        var request = new FetchRequest { MinBytes = 1, MaxBytes = 50 << 20, SessionEpoch = -1 };
        request.IsolationLevel = (sbyte)(isReadCommitted ? 1 : 0);
        request.Topics = [new() { Topic = topic, Partitions = [.. wanted] }];
        (long Batches, long Records, long Bytes) sum = default;
        for (var before = -1L; before < sum.Batches;)
        {
            before = sum.Batches;
            client.Send(request, version: 11);
            foreach (var partition in client.Expect<FetchResponse>(11).Responses[0].Partitions)
            {
                foreach (var (_, header) in new RecordBatches(partition.Records.Joined()))
                {
                    request.Topics[0].Partitions[partition.PartitionIndex].FetchOffset = header.LastOffset + 1;
                    sum = (sum.Batches + 1, sum.Records + header.RecordCount, sum.Bytes + header.TotalLength);
                }
            }
        }

        return sum;
    }

    public void Disconnect()
    {
        _clients.ForEach(static client => client.Dispose());
        _clients.Clear();
    }

    public void Dispose()
    {
        Disconnect();
        process.Dispose();
        Directory.Delete(folder, recursive: true);
    }
}
