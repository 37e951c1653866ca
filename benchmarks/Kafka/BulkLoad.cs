using System.Diagnostics;
using Confluent.Kafka;

namespace Tansu.Benchmarks;

/// <summary>Writes records with librdkafka as fast as a broker takes them, and then reads all of them.</summary>
internal static class BulkLoad
{
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);

    public static IEnumerable<(string Row, double Value)> WriteAndRead(
        ComparedTopic[] topics,
        int recordBytes,
        TimeSpan duration,
        long most = long.MaxValue,
        Action? beforeRead = null)
    {
        var topic = topics[0];
        var address = $"127.0.0.1:{topic.Broker.Port}";
        var from = topics.SelectMany(static one =>
            one.EndOffsets().Select((offset, index) => new TopicPartitionOffset(one.Name, index, offset))).ToArray();
        var partitions = Array.ConvertAll(from, static one => one.TopicPartition);
        var what = $"{recordBytes:N0} bytes, {partitions.Length:N0} partitions";
        using var producer = new ProducerBuilder<Null, byte[]>(new ProducerConfig
        {
            BootstrapServers = address,
            BrokerAddressFamily = BrokerAddressFamily.V4,
            Acks = Acks.All,
            EnableDeliveryReports = false,
            QueueBufferingMaxKbytes = 32 * 1024,
        }).Build();
        var message = new Message<Null, byte[]> { Value = new byte[recordBytes] };
        Random.Shared.NextBytes(message.Value);

        // The first record waits for the connection and for metadata, and is not timed.
        producer.Produce(topic.Name, message);
        producer.Flush(Patience);
        var count = 0L;
        var written = Measure(
            topic.Broker,
            $"write {what}",
            () => (count = Write(producer, partitions, message, duration, most)) * recordBytes);
        if (topics.Sum(static one => one.EndOffsets().Sum()) - from.Sum(static one => one.Offset.Value) != count + 1)
        {
            throw new InvalidOperationException("the broker does not have the records that were sent");
        }

        beforeRead?.Invoke();
        using var consumer = new ConsumerBuilder<Ignore, Ignore>(new ConsumerConfig
        {
            BootstrapServers = address,
            BrokerAddressFamily = BrokerAddressFamily.V4,
            GroupId = "unused",
            EnableAutoCommit = false,
            FetchQueueBackoffMs = 5,
            FetchWaitMaxMs = 10,
            ConsumeResultFields = "none",
        }).Build();

        // Connect before the clock starts, but fetch nothing: a first fetch could bring most of the records.
        consumer.QueryWatermarkOffsets(new TopicPartition(topic.Name, 0), Patience);
        var read = Measure(topic.Broker, $"read {what}", () =>
        {
            consumer.Assign(from);
            return Read(consumer, count + 1) * recordBytes;
        });
        return [.. written, .. read];
    }

    /// <summary>Writes to the partitions in turn, as keys would, and returns the number of records.</summary>
    private static long Write(
        IProducer<Null, byte[]> producer,
        TopicPartition[] partitions,
        Message<Null, byte[]> message,
        TimeSpan duration,
        long most)
    {
        var count = 0L;
        for (var clock = Stopwatch.StartNew(); clock.Elapsed < duration && count < most;)
        {
            try
            {
                producer.Produce(partitions[count % partitions.Length], message);
                count++;
            }
            catch (KafkaException full) when (full.Error.Code == ErrorCode.Local_QueueFull)
            {
                Thread.Sleep(2);
            }
        }

        producer.Flush(Patience);
        return count;
    }

    private static long Read(IConsumer<Ignore, Ignore> consumer, long count)
    {
        for (var read = 0L; read < count; read++)
        {
            _ = consumer.Consume(Patience) ?? throw new TimeoutException($"only {read} of {count} records came");
        }

        return count;
    }

    private static (string, double)[] Measure(OtherProcess broker, string what, Func<long> moveBytes)
    {
        var (ofBroker, ofClient, clock) = (broker.ProcessorSeconds, Environment.CpuUsage.TotalTime, Stopwatch.StartNew());
        var gigabytes = moveBytes() / 1e9;
        return
        [
            ($"{what}, MB/s", gigabytes * 1000 / clock.Elapsed.TotalSeconds),
            ($"{what}: broker, s/GB", (broker.ProcessorSeconds - ofBroker) / gigabytes),
            ($"{what}: client, s/GB", (Environment.CpuUsage.TotalTime - ofClient).TotalSeconds / gigabytes),
        ];
    }
}
