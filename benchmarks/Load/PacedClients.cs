using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net.Sockets;
using System.Text;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;

namespace Tansu.Benchmarks;

/// <summary>
/// Producers that repeat one batch at a steady rate, and consumers that read all of it. They use plain sockets, and so
/// leave most of the CPU to the broker.
/// </summary>
internal sealed class PacedClients : IAsyncDisposable
{
    private const int Producers = 6;
    private const int Consumers = 3;

    /// <summary>The number of different requests, each for its own draw of partitions.</summary>
    private const int Requests = 512;

    private static readonly TimeSpan FetchPause = TimeSpan.FromMilliseconds(25);

    private readonly List<SerialClient> _connections = [];
    private readonly List<Task> _loops = [];
    private readonly ConcurrentQueue<double> _waitsMs = new();
    private long _producedBytes;
    private long _consumedBytes;
    private volatile bool _isStopped;

    /// <summary>Starts the clients. A request has the batch for each of <paramref name="width"/> partitions.</summary>
    public PacedClients(int port, int partitions, byte[] batch, int width, double bytesPerSecond)
    {
        var random = new Random(1);
        var numbers = Enumerable.Range(0, partitions).ToArray();
        var frames = new byte[Requests][];
        for (var index = 0; index < Requests; index++)
        {
            random.Shuffle(numbers);
            frames[index] = RecordFrames.Frame(
                Guid.Empty, numbers.Take(width), batch, RecordFrames.TopicName, RecordFrames.NamedVersion);
        }

        _connections.AddRange(Enumerable.Range(0, Producers + Consumers).Select(_ => new SerialClient(port)));
        var dueTimes = Enumerable.Range(0, Producers).Select(static _ => new ConcurrentQueue<long>()).ToArray();
        var requestBytes = batch.Length * Math.Min(width, partitions);
        Start(() => Send(frames, dueTimes, requestBytes / bytesPerSecond));
        foreach (var (client, times) in _connections.Zip(dueTimes))
        {
            Start(() => Receive(client, times, batch.Length));
        }

        foreach (var (index, client) in _connections.Skip(Producers).Index())
        {
            int[] own = [.. Enumerable.Range(0, partitions).Where(one => one * Consumers / partitions == index)];
            Start(() => Consume(client, own));
        }
    }

    /// <summary>The bytes of the acknowledged batches.</summary>
    public long ProducedBytes => Interlocked.Read(ref _producedBytes);

    public long ConsumedBytes => Interlocked.Read(ref _consumedBytes);

    /// <summary>Makes a batch of JSON records of about 1 kB each, compressed with LZ4.</summary>
    public static byte[] Batch(int records)
    {
        var random = new Random(1);
        var builder = new RecordBatchBuilder { Codec = CompressionCodec.Lz4 };
        var nowMs = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
        for (var record = 0; record < records; record++)
        {
            var items = Enumerable.Range(0, 13).Select(_ =>
                $$"""{"sku":"SKU-{{random.Next(20_000)}}","quantity":{{random.Next(9)}},"warehouse":"north","""
                + $"\"price_cents\":{random.Next(9999)}}}");
            var order = $$"""{"id":{{random.NextInt64()}},"items":[{{string.Join(',', items)}}]}""";
            builder.Append(nowMs, null, Encoding.UTF8.GetBytes(order), []);
        }

        return builder.Build();
    }

    /// <summary>Returns the produce latencies since the last call, in milliseconds and sorted.</summary>
    public double[] TakeWaits()
    {
        double[] waits = [.. _waitsMs.Order()];
        _waitsMs.Clear();
        return waits;
    }

    /// <summary>Stops the clients, and throws the failure of any.</summary>
    public async ValueTask DisposeAsync()
    {
        _isStopped = true;
        _connections.ForEach(static client => client.Dispose());
        await Task.WhenAll(_loops);
    }

    private void Start(Action loop) => _loops.Add(FleetClients.OnOwnThread(() =>
    {
        try
        {
            loop();
        }
        catch (Exception ended) when (_isStopped && ended is SocketException or ObjectDisposedException or IOException)
        {
            // The measurement has ended.
        }
    }));

    /// <summary>Sends without waiting for responses. Latency counts from the time at which a request was due.</summary>
    private void Send(byte[][] frames, ConcurrentQueue<long>[] dueTimes, double secondsPerRequest)
    {
        var begun = Stopwatch.GetTimestamp();
        for (var number = 0; !_isStopped; number++)
        {
            var due = begun + (long)(number * secondsPerRequest * Stopwatch.Frequency);
            if (Stopwatch.GetElapsedTime(Stopwatch.GetTimestamp(), due) is { Ticks: > 0 } early)
            {
                Thread.Sleep((int)Math.Ceiling(early.TotalMilliseconds));
            }

            dueTimes[number % Producers].Enqueue(due);
            _connections[number % Producers].Send(frames[number % frames.Length]);
        }
    }

    private void Receive(SerialClient client, ConcurrentQueue<long> dueTimes, int batchBytes)
    {
        while (!_isStopped)
        {
            var reader = new KafkaReader(client.Receive());
            ResponseHeader.Read(ref reader, 1);
            var results = ProduceResponse.Read(ref reader, RecordFrames.NamedVersion).Responses[0].PartitionResponses;
            var accepted = results.Count(static result => result.ErrorCode == ErrorCode.None);
            Interlocked.Add(ref _producedBytes, (long)accepted * batchBytes);
            if (dueTimes.TryDequeue(out var due))
            {
                _waitsMs.Enqueue(Stopwatch.GetElapsedTime(due).TotalMilliseconds);
            }
        }
    }

    private void Consume(SerialClient client, int[] partitions)
    {
        var offsets = partitions.ToDictionary(static partition => partition, static _ => 0L);
        while (!_isStopped && partitions.Length > 0)
        {
            var turn = Random.Shared.Next(partitions.Length);
            var wanted = partitions[turn..].Concat(partitions[..turn]).Select(one => (one, offsets[one]));
            var frame = RecordFrames.NamedFetchFrame(RecordFrames.TopicName, wanted, 50 << 20, 1 << 20, 500);
            foreach (var fetched in RecordFrames.NamedFetchReplies(client.Ask(frame)))
            {
                foreach (var batch in new RecordBatches(fetched.Records.Joined()))
                {
                    offsets[fetched.PartitionIndex] = batch.Header.BaseOffset == offsets[fetched.PartitionIndex]
                        ? batch.Header.LastOffset + 1
                        : throw new InvalidOperationException($"partition {fetched.PartitionIndex} has a gap");
                    Interlocked.Add(ref _consumedBytes, batch.TotalLength);
                }
            }

            Thread.Sleep(FetchPause);
        }
    }
}
