using System.Globalization;
using System.Text.RegularExpressions;

namespace Tansu.Benchmarks;

/// <summary>Runs Kafka's own performance tools, with the Java client's default settings.</summary>
internal static class KafkaTools
{
    private const string Records = "300000";

    public static async Task<(string Row, double Value)[]> MeasureAsync(OtherProcess broker)
    {
        ComparedTopic.Create(broker, "tools", partitions: 6);
        var produced = await RunAsync(
            broker, "ProducerPerformance", $"--num-records {Records} --record-size 1024 --throughput -1");
        var consumed = await RunAsync(broker, "ConsumerPerformance", $"--num-records {Records} --hide-header");
        var latency = await RunAsync(
            broker, "EndToEndLatency", "--num-records 2000 --producer-acks all --record-size 1024");
        return
        [
            ("kafka-producer-perf-test, MiB/s", Last(produced, @"\(([\d.]+) MB/sec")),
            ("kafka-consumer-perf-test, MiB/s while fetching", Last(consumed, @"([\d.]+), [\d.]+\s*$")),
            ("kafka-e2e-latency, mean, ms", Last(latency, @"Avg latency: ([\d.]+)")),
        ];
    }

    private static async Task<string> RunAsync(OtherProcess broker, string tool, string options)
    {
        string[] arguments =
        [
            "-Xmx512M", "-cp", $"{ApacheKafka.FindHome()}/libs/*", $"org.apache.kafka.tools.{tool}",
            "--bootstrap-server", $"127.0.0.1:{broker.Port}", "--topic", "tools", .. options.Split(' '),
        ];
        using var java = OtherProcess.Begin("java", arguments, port: 0);
        return await java.Output;
    }

    private static double Last(string output, string pattern) => Regex.Matches(output, pattern) is [.., var last]
        ? double.Parse(last.Groups[1].Value, CultureInfo.InvariantCulture)
        : throw new InvalidOperationException($"Kafka's tool printed no result: {output}");
}
