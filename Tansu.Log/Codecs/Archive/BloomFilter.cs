namespace Tansu.Log;

/// <summary>A Bloom filter with about one false positive in 2,000. Filters are stored, so the hash is fixed.</summary>
internal static class BloomFilter
{
    private const int BytesPerKey = 2;
    private const int Probes = 10;

    public static byte[] Create(int keyCount) => new byte[Math.Max(8, keyCount * BytesPerKey)];

    public static void Add(Span<byte> filter, ReadOnlySpan<byte> key)
    {
        var hash = Hash(key);
        for (var probe = 0; probe < Probes; probe++)
        {
            var bit = NextBit(ref hash, filter.Length);
            filter[bit >> 3] |= (byte)(1 << (bit & 7));
        }
    }

    public static bool MayContain(ReadOnlySpan<byte> filter, ReadOnlySpan<byte> key)
    {
        var hash = Hash(key);
        for (var probe = 0; probe < Probes; probe++)
        {
            var bit = NextBit(ref hash, filter.Length);
            if ((filter[bit >> 3] & (1 << (bit & 7))) == 0)
            {
                return false;
            }
        }

        return true;
    }

    /// <summary>Computes FNV-1a.</summary>
    private static ulong Hash(ReadOnlySpan<byte> key)
    {
        var hash = 0xCBF29CE484222325;
        foreach (var part in key)
        {
            hash = unchecked((hash ^ part) * 0x100000001B3);
        }

        return hash;
    }

    /// <summary>Draws the next position by SplitMix64.</summary>
    private static int NextBit(ref ulong state, int filterBytes)
    {
        unchecked
        {
            var mixed = state += 0x9E3779B97F4A7C15;
            mixed = (mixed ^ (mixed >> 30)) * 0xBF58476D1CE4E5B9;
            mixed = (mixed ^ (mixed >> 27)) * 0x94D049BB133111EB;
            return (int)((mixed ^ (mixed >> 31)) % (8 * (ulong)filterBytes));
        }
    }
}
