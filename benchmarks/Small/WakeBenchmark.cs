using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Benchmarks;

/// <summary>Measures a start on a bucket with HTTPS, up to the first acknowledged record.</summary>
internal static class WakeBenchmark
{
    private const int Starts = 5;

    private static readonly (string Name, int Topics, int Writes, string Signal)[] Cases =
    [
        ("New, graceful shutdown", 0, 0, "TERM"),
        ("New, killed", 0, 0, "KILL"),
        ("Used, graceful shutdown", 20, 450, "TERM"),
        ("Used, killed", 20, 450, "KILL"),
    ];

    public static Task<int> RunAsync(string[] arguments) => Scratch.InDirectoryAsync(async directory =>
    {
        using var certificate = new S3Certificate(directory);
        var others = arguments.Select(static argument => argument["against=".Length..]);
        Console.WriteLine("| Binary | Cluster | Connections | Requests | Seconds | CPU seconds |");
        foreach (var program in others.Prepend(OtherProcess.BrokerProgram))
        {
            foreach (var (name, topics, writes, signal) in Cases)
            {
                using var s3 = new TimedS3(IPAddress.Loopback) { HasTail = false, Certificate = certificate.Context };
                string[] variables = [.. certificate.VariablesFor(s3), "MEMORY_LIMIT=256MiB"];
                var port = Scratch.FreePort();
                FleetBroker Start() => new(program, variables, advertised: null, port);
                await FillAsync(Start, topics, writes, signal);
                Console.WriteLine($"| {program} | {name} | {await MeasureAsync(s3, Start, signal)} |");
            }
        }

        return 0;
    });

    private static async Task FillAsync(Func<FleetBroker> start, int topics, int writes, string signal)
    {
        using var broker = start();
        await broker.UntilReadyAsync();
        await broker.CreateTopicAsync(partitions: 1);
        for (var topic = 0; topic < topics; topic++)
        {
            await broker.CreateTopicAsync(partitions: 1, $"topic-{topic}");
        }

        for (var write = 0; write <= writes; write++)
        {
            await ProduceAsync(broker);
        }

        broker.Signal(signal);
        await broker.Log;
    }

    private static async Task<string> MeasureAsync(TimedS3 s3, Func<FleetBroker> start, string signal)
    {
        var runs = new List<double[]>();
        while (runs.Count < Starts)
        {
            var before = s3.Traffic;
            var clock = Stopwatch.StartNew();
            using var broker = start();
            await ProduceAsync(broker);
            runs.Add([
                s3.Traffic.Connections - before.Connections, s3.Traffic.Requests - before.Requests,
                clock.Elapsed.TotalSeconds, broker.ProcessorSeconds]);
            broker.Signal(signal);
            await broker.Log;
        }

        return string.Join(" | ", runs[0].Select((_, column) => $"{Medians.Of(runs, run => run[column]):0.##}"));
    }

    /// <summary>Sends one record as soon as the broker's port is open.</summary>
    private static async Task ProduceAsync(FleetBroker broker)
    {
        var frame = RecordFrames.NamedFrame(RecordFrames.TopicName, [0], batchBytes: 100, recordBytes: 100);
        while (true)
        {
            try
            {
                using var client = new SerialClient(broker.Address.Port, Fleet.Patience);

                // The mock needs the thread pool meanwhile.
                RequireSuccess(await Task.Factory.StartNew(
                    () => client.Ask(frame), default, TaskCreationOptions.LongRunning, TaskScheduler.Default));
                return;
            }
            catch (SocketException early) when (early.SocketErrorCode == SocketError.ConnectionRefused
                && !broker.HasEnded)
            {
                await Task.Delay(5);
            }
        }
    }

    private static void RequireSuccess(ReadOnlyMemory<byte> response)
    {
        var reader = new KafkaReader(response);
        ResponseHeader.Read(ref reader, 1);
        var result = ProduceResponse.Read(ref reader, RecordFrames.NamedVersion).Responses[0].PartitionResponses[0];
        if (result.ErrorCode != ErrorCode.None)
        {
            throw new InvalidOperationException($"the broker rejected a record with {result.ErrorCode}");
        }
    }
}
