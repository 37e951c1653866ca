using System.Net;
using System.Text;

namespace Tansu.Benchmarks;

/// <summary>Compares posts to a broker of 256 MiB on S3 with Kafka's Produce requests, and with a proxy.</summary>
internal static class HttpBenchmark
{
    private const int SmallSenders = 500;
    private const int BatchSenders = 20;
    private const int BatchRecords = 500;
    private const int Turns = 3;
    private const string Json = "Content-Type: application/vnd.kafka.json.v2+json\r\n";

    private static readonly TimeSpan Turn = TimeSpan.FromSeconds(5);

    public static async Task<int> RunAsync(string[] arguments)
    {
        using var s3 = new TimedS3(IPAddress.Loopback) { HasTail = false };
        var (port, proxyPort) = (Scratch.FreePort(), Scratch.FreePort());
        string[] variables =
            [.. s3.Variables, "MEMORY_LIMIT=256MiB", "LINK_URL=none", $"HTTP_LISTENER_URL=tcp://127.0.0.1:{port}"];
        using var broker = new FleetBroker(OtherProcess.BrokerProgram, [.. variables, .. arguments], advertised: null);
        await broker.UntilReadyAsync();
        await broker.CreateTopicAsync(partitions: 1);
        using var proxy = OtherProcess.Begin(
            "env",
            ["NODE_PATH=property-tests/clients/node_modules", "node", "benchmarks/Http/proxy.js", $"{proxyPort}",
                $"{broker.Address}"],
            proxyPort);

        var value = Order(1);
        var batch = $"{{\"records\":[{LargeInputs.Join(BatchRecords, static id => $"{{\"value\":{Order(id)}}}")}]}}";
        (string Name, int Port, int Senders, byte[] Request)[] rows =
        [
            ("Produce request", broker.Address.Port, SmallSenders,
                RecordFrames.NamedFrame(RecordFrames.TopicName, [0], value.Length, value.Length)),
            ("Webhook", port, SmallSenders, Post("/webhook", "Content-Type: application/json\r\n", value)),
            ("REST, 1 record", port, SmallSenders, Post("", Json, $"{{\"records\":[{{\"value\":{value}}}]}}")),
            ($"REST, {BatchRecords} records", port, BatchSenders, Post("", Json, batch)),
            ("The same through the proxy", proxyPort, BatchSenders, Post("", Json, batch)),
        ];
        var results = rows.Select(static _ => new List<double[]>()).ToArray();

        // The rows take turns, because the machine's speed drifts. The first turn only warms up.
        for (var turn = 0; turn <= Turns; turn++)
        {
            foreach (var (row, figures) in rows.Zip(results))
            {
                var before = (Broker: broker.ProcessorSeconds, Proxy: proxy.ProcessorSeconds, s3.Counts);
                var latencies = await Senders.RunAsync(row.Port, row.Request, row.Senders, Turn);
                figures.Add(
                [
                    latencies.Length / Turn.TotalSeconds,
                    Medians.At(latencies, 0.5),
                    s3.Counts.Since(before.Counts).Puts / Turn.TotalSeconds,
                    (broker.ProcessorSeconds - before.Broker) * 1e6 / latencies.Length,
                    (proxy.ProcessorSeconds - before.Proxy) * 1e6 / latencies.Length,
                ]);
            }
        }

        Console.WriteLine("| | Senders | Requests/s | p50, ms | PUTs/s | Broker CPU, µs | Proxy CPU, µs |");
        foreach (var (row, figures) in rows.Zip(results))
        {
            var medians = Enumerable.Range(0, 5).Select(at => $"{Medians.Of(figures[1..], one => one[at]):N1}");
            Console.WriteLine($"| {row.Name} | {row.Senders} | {string.Join(" | ", medians)} |");
        }

        Console.WriteLine($"Peak memory: {broker.PeakResidentBytes >> 20} MiB");
        return 0;
    }

    private static string Order(int id) =>
        $$"""{"id":{{id}},"customer":"Customer number {{id}}","items":[{"sku":"cup-{{id}}","count":2,"price":12.50},"""
        + """{"sku":"plate","count":4,"price":8.25}],"city":"Lisbon","paid":true,"at":"2027-01-09T10:00:00Z"}""";

    private static byte[] Post(string suffix, string headers, string body) => Encoding.UTF8.GetBytes(
        $"POST /topics/{RecordFrames.TopicName}{suffix} HTTP/1.1\r\nHost: localhost\r\nUser-Agent: bench\r\n{headers}"
        + $"Content-Length: {body.Length}\r\n\r\n{body}");
}
