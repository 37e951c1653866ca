using System.Globalization;

namespace Tansu.Broker.Advice;

/// <summary>The settings that help a client on a slow store, as in docs/guides/producers.md.</summary>
internal static class Cures
{
    public const string MoreAliases = OnePartition + "Raise the broker's --node-aliases" + OrNoIdempotence;

    public const string MoreConnections = OnePartition
        + "Allow more alias connections by raising --memory-limit, --max-connections, --max-connections-per-user or "
        + "--max-connections-per-ip" + OrNoIdempotence;

    public const string NewerLibrary = OnePartition + "Use librdkafka 2.10 or later" + OrNoIdempotence;

    public const string OpenNetwork = OnePartition + "Allow it to open more connections to this broker" + OrNoIdempotence;

    public const string MorePartitions = "Spread its records over at least six partitions" + OrNoIdempotence;

    public const string SendWithoutWaiting =
        "Call flush() or wait once for many records. If the application cannot, as with Celery, send from more "
        + "threads or processes";

    /// <summary>Java takes a whole batch per partition out of 32 MB, and blocks when they are used up.</summary>
    private const string MoreMemory = ". Above 15 partitions, also raise buffer.memory to 2 MB per partition";

    private const string OnePartition = "It sends one partition per request. ";
    private const string OrNoIdempotence = ", or set enable.idempotence=false if duplicates are acceptable";

    /// <summary>The cure for full batches.</summary>
    public static string LargerBatches(ClientFamily family) => "Its batches are full, so " + family switch
    {
        ClientFamily.Java => "set batch.size=1000000 and linger.ms=50" + MoreMemory,
        ClientFamily.Librdkafka => "set batch.size=1000000 and linger.ms=50",
        ClientFamily.Streams => "set producer.batch.size=1000000" + MoreMemory,
        ClientFamily.Connect =>
            "set producer.override.batch.size=1000000 and producer.override.linger.ms=50 in the connector"
            + MoreMemory,
        ClientFamily.MirrorMaker =>
            "set TARGET.producer.batch.size=1000000 and TARGET.producer.linger.ms=50, where TARGET is this cluster's "
            + "alias. In a Connect worker, the prefix is producer.override" + MoreMemory,
        ClientFamily.KafkaPython => "pass batch_size=1000000 and linger_ms=50 to KafkaProducer",
        ClientFamily.Aiokafka => "pass max_batch_size=1000000 and linger_ms=50 to AIOKafkaProducer",
        ClientFamily.KafkaJs => "pass more messages to each send(), up to 1 MB",
        _ => "raise its batch size to 1000000 bytes and let it linger for 50 ms (batch.size and linger.ms in Java)",
    };

    /// <summary>The cure for a thread of librdkafka that spins.</summary>
    public static string LongerLinger(int lingerMs) =>
        string.Create(CultureInfo.InvariantCulture, $"Set linger.ms={lingerMs}, which is above the commit latency")
        + OrNoIdempotence;
}
