using Tansu.Codec.Messages;

namespace Tansu.Benchmarks;

/// <summary>The broker's work on records, beside Kafka.</summary>
internal static class RecordJobs
{
    private const int Partitions = 6;

    /// <summary>Creates a topic, and returns a round that produces the batches to it.</summary>
    public static Func<double> Producing(
        JobServer server, byte[][] batches, int records, params (string, string)[] configs)
    {
        var produce = server.Producer(server.NewTopic(Partitions, configs), batches, Partitions);
        return () =>
        {
            produce();
            return records;
        };
    }

    public static async Task ProduceAsync(JobRun run)
    {
        var tansu = await run.TansuAsync();
        var batch = Orders.Batches(size: 1, count: 1, repeats: 1)[0];
        foreach (var (name, clients, requests) in new[] { ("50 clients", 50, 20_000), ("1 client", 1, 2000) })
        {
            await run.CompareAsync($"Produce one record, {name}", JobUnit.Request, tansu, (2, 6), server =>
            {
                var topic = server.NewTopic(Partitions);
                return JobRequests.InStep<ProduceResponse>(
                    server.Connect(clients),
                    requests,
                    JobRequests.ProduceVersion,
                    index => JobRequests.Produce([topic], [index % Partitions], batch));
            });
        }
    }

    public static async Task FetchAsync(JobRun run)
    {
        var tansu = await run.TansuAsync();
        foreach (var (name, size, repeats) in new[] { ("16 kB", 40, 50), ("400 B", 1, 4) })
        {
            var batches = Orders.Batches(size, count: 12_000, repeats);
            await run.CompareAsync($"Fetch {name} batches", JobUnit.Byte, tansu, (3, 5), server =>
            {
                var topic = server.NewTopic(Partitions);
                server.Producer(topic, batches, Partitions, inFlight: 100)();
                return () => server.Fetch(topic, Partitions).Bytes;
            });
        }
    }

    public static async Task RecompressionAsync(JobRun run)
    {
        var tansu = await run.TansuAsync();
        foreach (var codec in new[] { "gzip", "snappy", "lz4", "zstd" })
        {
            foreach (var (size, repeats) in new[] { (10, 1), (1000, 2) })
            {
                var batches = Orders.Batches(size, count: 12_000, repeats);
                var job = $"Recompress to {codec}, batches of {size:N0}";
                await run.CompareAsync(job, JobUnit.Record, tansu, (2, 3), server =>
                    Producing(server, batches, 12_000 * repeats, ("compression.type", codec)));
            }
        }
    }

    public static async Task CompactionAsync(JobRun run)
    {
        (string, int, int, string)[] shapes =
            [("20,000 keys, zstd", 1_000_000, 20_000, "zstd"), ("1 million keys", 2_000_000, 1_250_000, "none")];
        foreach (var (name, count, range, codec) in shapes)
        {
            var random = new Random(3);
            int[] keys = [.. Enumerable.Range(0, count).Select(_ => random.Next(range))];
            var lines = keys.Select(static (key, index) => $"customer-{key:D12}\t{Orders.Lines[index % 5000][..100]}");
            var distinct = keys.Distinct().Count();
            var ours = Compact(await run.TansuAsync("--compaction-interval", "1000"), lines, codec, distinct);
            run.StopTansu();
            var theirs = Compact(await run.KafkaAsync(), lines, codec, distinct);
            JobRun.Show($"Compaction, {name}", JobUnit.Record, ours / count, "Kafka", theirs / count);
        }
    }

    // Fills a topic, and returns the CPU seconds from turning compaction on until each key has one record.
    private static double Compact(JobServer server, IEnumerable<string> lines, string codec, int keys)
    {
        var topic = server.NewTopic(1, ("segment.ms", "2000"), ("min.cleanable.dirty.ratio", "0.01"));
        server.Fill(topic, lines, $"-z {codec} -X batch.size=65536 -X queue.buffering.max.messages=2000000");

        // Kafka leaves the active segment alone, so a later record must begin a new one.
        Thread.Sleep(2200);
        server.Producer(topic, Orders.Batches(size: 1, count: 1, repeats: 1), partitions: 1)();
        server.UntilQuiet();
        server.Shell($"tansu config set --topic {topic} cleanup.policy=compact");
        var seconds = 0.0;
        JobServer.Until(
            () =>
            {
                var before = server.SecondsWithCommands;
                server.UntilQuiet(seconds: 1.2);
                seconds += server.SecondsWithCommands - before;
                return server.Fetch(topic, partitions: 1).Records <= keys + 1;
            },
            pauseMs: 0);
        return seconds;
    }
}
