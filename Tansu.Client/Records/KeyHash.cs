using System.Collections.Immutable;
using Tansu.Codec.Records;

namespace Tansu.Client;

/// <summary>A hash by which some family of producers chooses a key's partition by default.</summary>
internal sealed class KeyHash
{
    private const uint FnvBasis = 0x811C9DC5;
    private const uint FnvPrime = 0x01000193;

    private readonly Func<ReadOnlySpan<byte>, int, int> _partitionOf;

    private KeyHash(string name, Func<ReadOnlySpan<byte>, int, int> partitionOf)
    {
        Name = name;
        _partitionOf = partitionOf;
    }

    /// <summary>The hash of Kafka's Java client.</summary>
    public static KeyHash Java { get; } = new("murmur2", Murmur2.PartitionOf);

    /// <summary>The hash of librdkafka's <c>consistent_random</c> partitioner.</summary>
    public static KeyHash Librdkafka { get; } =
        new("crc32", static (key, count) => (int)(Crc32Ieee.Compute(key) % (uint)count));

    /// <summary>The hash of Sarama's <c>HashPartitioner</c>, and of librdkafka's <c>fnv1a</c>.</summary>
    public static KeyHash Sarama { get; } =
        new("fnv1a", static (key, count) => Math.Abs((int)Fnv1a(key) % count));

    /// <summary>All hashes, beginning with Kafka's own.</summary>
    public static ImmutableArray<KeyHash> All { get; } = [Java, Librdkafka, Sarama];

    /// <summary>The name of the hash as a partitioner.</summary>
    public string Name { get; }

    /// <summary>Returns the hash that a user names as the partitioner.</summary>
    /// <exception cref="FormatException">The name is unknown.</exception>
    public static KeyHash Named(string partitioner) => All.FirstOrDefault(hash => hash.Name == partitioner)
        ?? throw new FormatException("partitioner must be murmur2, crc32 or fnv1a");

    /// <summary>Returns the hash for a value of librdkafka's <c>partitioner</c>, or for none.</summary>
    public static KeyHash OfLibrdkafka(string? partitioner) => partitioner switch
    {
        "murmur2" or "murmur2_random" => Java,
        "fnv1a" or "fnv1a_random" => Sarama,
        _ => Librdkafka,
    };

    /// <summary>Returns the partition of a key.</summary>
    public int PartitionOf(ReadOnlySpan<byte> key, int partitionCount) => _partitionOf(key, partitionCount);

    private static uint Fnv1a(ReadOnlySpan<byte> bytes)
    {
        var hash = FnvBasis;
        foreach (var next in bytes)
        {
            hash = (hash ^ next) * FnvPrime;
        }

        return hash;
    }
}
