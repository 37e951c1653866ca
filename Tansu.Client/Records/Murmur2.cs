using System.Buffers.Binary;

namespace Tansu.Client;

/// <summary>
/// The hash by which Kafka's producers choose a key's partition: 32-bit MurmurHash2 with Kafka's seed.
/// </summary>
internal static class Murmur2
{
    private const uint Multiplier = 0x5bd1e995;
    private const uint Seed = 0x9747b28c;
    private const int Shift = 24;

    /// <summary>Returns the partition of a key.</summary>
    /// <param name="key">The key.</param>
    /// <param name="partitionCount">The number of partitions.</param>
    public static int PartitionOf(ReadOnlySpan<byte> key, int partitionCount) => (int)(Hash(key) & int.MaxValue) % partitionCount;

    private static uint Hash(ReadOnlySpan<byte> bytes)
    {
        var hash = Seed ^ (uint)bytes.Length;
        for (; bytes.Length >= sizeof(uint); bytes = bytes[sizeof(uint)..])
        {
            var word = BinaryPrimitives.ReadUInt32LittleEndian(bytes) * Multiplier;
            word = (word ^ (word >> Shift)) * Multiplier;
            hash = (hash * Multiplier) ^ word;
        }

        if (bytes.Length > 0)
        {
            for (var i = bytes.Length - 1; i >= 0; i--)
            {
                hash ^= (uint)bytes[i] << (8 * i);
            }

            hash *= Multiplier;
        }

        hash = (hash ^ (hash >> 13)) * Multiplier;
        return hash ^ (hash >> 15);
    }
}
