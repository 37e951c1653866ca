using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.Diagnostics;
using System.Globalization;
using Confluent.Kafka;

namespace Tansu.Benchmarks;

/// <summary>A record's time of sending and its wait, in milliseconds. The wait is negative if it failed.</summary>
internal readonly record struct Trip(long Key, double SentMs, double WaitMs);

/// <summary>Sends a workload's records with librdkafka or Java. Each value begins with its time of sending.</summary>
internal sealed class SweepProducers(Workload workload, string bootstrap, TimeSpan duration)
{
    private static readonly TimeSpan TransactionLength = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(4);

    private readonly ConcurrentBag<Trip> _trips = [];
    private readonly ConcurrentDictionary<long, bool> _uncommitted = [];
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
        var threads = producers.Chunk(perThread).ToArray();
        await Task.WhenAll(threads.Select((some, number) => FleetClients.OnOwnThread(() => Run(some, number))));
        var trips = _trips.Select(trip => _uncommitted.ContainsKey(trip.Key) ? trip with { WaitMs = -1 } : trip);
        var result = (trips.ToArray(), _sent);

        // Each producer takes a tenth of a second to close.
        await Task.WhenAll(
            threads.SelectMany(static some => some).Select(static one => FleetClients.OnOwnThread(one.Dispose)));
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

    /// <summary>Replaces a producer whose transaction has failed, as a restarted application does.</summary>
    private void Run(IProducer<long, byte[]>[] producers, int number)
    {
        for (var clock = Stopwatch.StartNew(); clock.Elapsed < duration;)
        {
            try
            {
                Send(producers, clock);
            }
            catch (KafkaException failure) when (workload.HasFault)
            {
                Console.Error.WriteLine($"    producer {number} restarts: {failure.Message}");
                AddFailure(NowMs);
                Thread.Sleep(TransactionLength);
                producers[0].Dispose();
                producers[0] = Create(number);
            }
        }
    }

    private void AddFailure(double atMs) => _trips.Add(new(Interlocked.Increment(ref _sent), atMs, -1));

    private void Commit(IProducer<long, byte[]> producer, List<long> keys)
    {
        producer.CommitTransaction(Fleet.Patience);
        keys.ForEach(key => _uncommitted.TryRemove(key, out _));
        keys.Clear();
    }

    private void Send(IProducer<long, byte[]>[] producers, Stopwatch clock)
    {
        var (topics, isTransactional) = (workload.Topics, workload["delivery"] == "transactions");
        var value = Random.Shared.GetItems("ABCDEFGHIJKLMNOPQRSTUVWXYZ"u8, workload.Number("bytes"));
        var transaction = Stopwatch.StartNew();
        var rate = workload.RateOfProducer * producers.Length;
        var lastMs = NowMs - clock.Elapsed.TotalMilliseconds;
        List<long> keys = [];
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
                Commit(producers[0], keys);
                producers[0].BeginTransaction();
                transaction.Restart();
            }

            var seconds = clock.Elapsed.TotalSeconds;
            var active = (Math.Floor(seconds) * workload.Duty) + Math.Min(seconds % 1, workload.Duty);
            if (sent + start > active * rate)
            {
                lastMs = NowMs;
                Thread.Sleep(2);
                continue;
            }

            // A blocked producer skips its backlog, which counts as one failed record.
            if (workload.HasFault && NowMs - lastMs > FaultRun.PromptMs)
            {
                AddFailure(NowMs - FaultRun.PromptMs);
                sent = (long)(active * rate);
            }

            lastMs = NowMs;
            var key = Interlocked.Increment(ref _sent);
            if (isTransactional)
            {
                keys.Add(key);
                _uncommitted[key] = true;
            }

            SendOne(producers[sent++ % producers.Length], topics[Random.Shared.Next(topics.Length)], key, value);
        }

        if (isTransactional)
        {
            Commit(producers[0], keys);
        }

        foreach (var producer in producers)
        {
            producer.Flush(TimeSpan.FromTicks(Math.Max(0, (duration + Patience - clock.Elapsed).Ticks)));
        }

        if (workload.HasFault && Array.Exists(producers, static one => one.Flush(TimeSpan.Zero) > 0))
        {
            AddFailure(NowMs);
        }
    }

    private void SendOne(IProducer<long, byte[]> producer, string topic, long key, byte[] value)
    {
        var sentMs = NowMs;
        BinaryPrimitives.WriteDoubleBigEndian(value, sentMs);
        var record = new Message<long, byte[]> { Key = key, Value = value };
        try
        {
            producer.Produce(
                topic, record, report => _trips.Add(new(key, sentMs, report.Error.IsError ? -1 : NowMs - sentMs)));
        }
        catch (ProduceException<long, byte[]>)
        {
            _trips.Add(new(key, sentMs, -1));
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
            workload["batch.size"], $"{(workload.HasFault ? FaultRun.PromptMs : int.MaxValue)}",
        ];
        using var java = OtherProcess.Begin("java", arguments, port: 0);
        var lines = (await java.Output).Split('\n', StringSplitOptions.RemoveEmptyEntries);
        var numbers = Array.ConvertAll(lines, static line =>
            Array.ConvertAll(line.Split(' '), static one => double.Parse(one, CultureInfo.InvariantCulture)));
        return numbers is [.. var trips, [var sent]]
            ? (Array.ConvertAll(trips, static one => new Trip((long)one[0], one[1], one[2])), (long)sent)
            : throw new InvalidOperationException("the Java producers have failed; see their errors above");
    }
}
