using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using Confluent.Kafka;

namespace Tansu.Benchmarks;

/// <summary>A record's time of sending and its wait, in milliseconds. The wait is negative if it failed.</summary>
internal readonly record struct Trip(double SentMs, double WaitMs);

/// <summary>Sends a workload's records with librdkafka or Java. Each value begins with its time of sending.</summary>
internal sealed class SweepProducers(Workload workload, string bootstrap, TimeSpan duration)
{
    private static readonly TimeSpan TransactionLength = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(4);

    private readonly ConcurrentBag<Trip> _trips = [];
    private long _sent;

    /// <summary>The clock that all clients share.</summary>
    public static double NowMs => (DateTime.UtcNow - DateTime.UnixEpoch).TotalMilliseconds;

    /// <summary>Sends for the duration, and waits for the acknowledgements.</summary>
    /// <returns>The answered records, and the number of all.</returns>
    public async Task<(Trip[] Trips, long Sent)> RunAsync()
    {
        if (workload.IsJava)
        {
            return await RunJavaAsync();
        }

        var producers = Enumerable.Range(0, workload.Producers).Select(Create).ToArray();
        var perThread = workload["delivery"] is "transactions" or "sync" ? 1 : producers.Length;
        await Task.WhenAll(producers.Chunk(perThread).Select(some => FleetClients.OnOwnThread(() => Send(some))));
        var result = (_trips.ToArray(), _sent);

        // Each producer takes a tenth of a second to close.
        await Task.WhenAll(producers.Select(static one => FleetClients.OnOwnThread(one.Dispose)));
        return result;
    }

    private IProducer<long, byte[]> Create(int number)
    {
        var config = new ProducerConfig
        {
            BootstrapServers = bootstrap,
            EnableIdempotence = workload.IsIdempotent,
            TransactionalId = workload["delivery"] == "transactions" ? $"sweep-{number}" : null,
            CompressionType = Enum.Parse<CompressionType>(workload["compression"], ignoreCase: true),
            LingerMs = workload.Number("linger.ms") is > 0 and var linger ? linger : null,
            BatchSize = workload.Number("batch.size") is > 0 and var bytes ? bytes : null,
            DeliveryReportFields = "none",
        };
        return new ProducerBuilder<long, byte[]>(config).SetLogHandler(static (_, _) => { }).Build();
    }

    private void Send(IProducer<long, byte[]>[] producers)
    {
        var (topics, isTransactional) = (workload.Topics, workload["delivery"] == "transactions");
        var value = Random.Shared.GetItems("ABCDEFGHIJKLMNOPQRSTUVWXYZ"u8, workload.Number("bytes"));
        var (clock, transaction) = (Stopwatch.StartNew(), Stopwatch.StartNew());
        if (isTransactional)
        {
            producers[0].InitTransactions(Fleet.Patience);
            producers[0].BeginTransaction();
        }

        // The random start keeps the threads from sending at the same instant.
        for (var (sent, start) = (0L, Random.Shared.NextDouble()); clock.Elapsed < duration;)
        {
            if (isTransactional && transaction.Elapsed > TransactionLength)
            {
                producers[0].CommitTransaction(Fleet.Patience);
                producers[0].BeginTransaction();
                transaction.Restart();
            }

            var seconds = clock.Elapsed.TotalSeconds;
            var active = (Math.Floor(seconds) * workload.Duty) + Math.Min(seconds % 1, workload.Duty);
            if (sent + start > active * workload.RateOfProducer * producers.Length)
            {
                Thread.Sleep(2);
                continue;
            }

            SendOne(producers[sent++ % producers.Length], topics[Random.Shared.Next(topics.Length)], value);
        }

        if (isTransactional)
        {
            producers[0].CommitTransaction(Fleet.Patience);
        }

        foreach (var producer in producers)
        {
            producer.Flush(TimeSpan.FromTicks(Math.Max(0, (duration + Patience - clock.Elapsed).Ticks)));
        }
    }

    private void SendOne(IProducer<long, byte[]> producer, string topic, byte[] value)
    {
        var sentMs = NowMs;
        BinaryPrimitives.WriteDoubleBigEndian(value, sentMs);
        var record = new Message<long, byte[]> { Key = Interlocked.Increment(ref _sent), Value = value };
        try
        {
            producer.Produce(
                topic, record, report => _trips.Add(new(sentMs, report.Error.IsError ? -1 : NowMs - sentMs)));
        }
        catch (ProduceException<long, byte[]>)
        {
            _trips.Add(new(sentMs, -1));
        }

        if (workload["delivery"] == "sync")
        {
            producer.Flush(Patience);
        }
    }

    private async Task<(Trip[] Trips, long Sent)> RunJavaAsync()
    {
        string[] arguments =
        [
            "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx4G", "-cp", $"{ApacheKafka.FindHome()}/libs/*",
            "benchmarks/Sweep/SweepProducers.java", bootstrap, workload["delivery"], workload["compression"],
            $"{workload.Producers}", workload["topics"], $"{workload.Partitions}", workload["bytes"],
            $"{workload.RateOfProducer}", $"{workload.Duty}", $"{duration.TotalSeconds}", workload["linger.ms"],
            workload["batch.size"],
        ];
        using var java = OtherProcess.Begin("java", arguments, port: 0);
        var lines = (await java.Output).Split('\n', StringSplitOptions.RemoveEmptyEntries);
        var numbers = Array.ConvertAll(lines, static line =>
            Array.ConvertAll(line.Split(' '), static one => double.Parse(one, CultureInfo.InvariantCulture)));
        return numbers is [.. var trips, [var sent]]
            ? (Array.ConvertAll(trips, static one => new Trip(one[0], one[1])), (long)sent)
            : throw new InvalidOperationException("the Java producers have failed; see their errors above");
    }
}
