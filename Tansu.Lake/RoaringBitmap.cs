using System.Runtime.InteropServices;

namespace Tansu.Lake;

/// <summary>The content of Delta's deletion vectors: a magic number, and a portable Roaring bitmap.</summary>
/// <remarks>A container has the positions that share their upper bits: as a list, as bits, or as ranges.</remarks>
internal static class RoaringBitmap
{
    private const int Magic = 1681511377, WithoutRanges = 12346, WithRanges = 12347;
    private const int MaxListed = 4096, BitmapBytes = 8192;

    public static byte[] Write(RowSet rows)
    {
        var containers = rows.Positions.GroupBy(position => position >> 16, position => (ushort)position).ToList();
        using var content = new MemoryStream();
        using var writer = new BinaryWriter(content);

        // All positions are in one bitmap of 32 bits, whose key is 0.
        writer.Write(MemoryMarshal.AsBytes<int>([Magic, 1, 0, 0, WithoutRanges, containers.Count]));
        containers.ForEach(container => writer.Write(container.Key | ((container.Count() - 1) << 16)));
        var start = 8 + (8 * containers.Count);
        foreach (var container in containers)
        {
            writer.Write(start);
            start += Math.Min(BitmapBytes, sizeof(ushort) * container.Count());
        }

        foreach (var values in containers.Select(container => container.ToArray()))
        {
            if (values.Length <= MaxListed)
            {
                writer.Write(MemoryMarshal.AsBytes(values.AsSpan()));
                continue;
            }

            var bits = new byte[BitmapBytes];
            Array.ForEach(values, value => bits[value >> 3] |= (byte)(1 << (value & 7)));
            writer.Write(bits);
        }

        return content.ToArray();
    }

    /// <exception cref="InvalidDataException">The bitmap is damaged.</exception>
    public static void Read(ReadOnlySpan<byte> rest, RowSet rows)
    {
        if (Take<int>(ref rest, 5) is not [Magic, 1, 0, 0, var cookie]
            || (cookie != WithoutRanges && (ushort)cookie != WithRanges))
        {
            throw new InvalidDataException("a deletion vector has an unknown format");
        }

        var hasRanges = cookie != WithoutRanges;
        var count = hasRanges ? (cookie >>> 16) + 1 : Take<int>(ref rest, 1)[0];
        var areRanges = Take<byte>(ref rest, hasRanges ? (count + 7) / 8 : 0);
        var heads = Take<uint>(ref rest, count);
        Take<int>(ref rest, hasRanges && count < 4 ? 0 : count);
        for (var index = 0; index < count; index++)
        {
            var (first, length) = ((long)(heads[index] << 16), (int)(heads[index] >> 16) + 1);
            if (hasRanges && IsSet(areRanges, index))
            {
                foreach (var range in Take<uint>(ref rest, Take<ushort>(ref rest, 1)[0]))
                {
                    for (var step = 0; step <= range >> 16; step++)
                    {
                        rows.Add(first + (ushort)range + step);
                    }
                }
            }
            else if (length <= MaxListed)
            {
                foreach (var value in Take<ushort>(ref rest, length))
                {
                    rows.Add(first + value);
                }
            }
            else
            {
                var bits = Take<byte>(ref rest, BitmapBytes);
                for (var value = 0; value <= ushort.MaxValue; value++)
                {
                    rows.Add(IsSet(bits, value) ? first + value : -1);
                }
            }
        }
    }

    private static bool IsSet(ReadOnlySpan<byte> bits, int index) => (bits[index >> 3] & (1 << (index & 7))) != 0;

    private static ReadOnlySpan<T> Take<T>(scoped ref ReadOnlySpan<byte> rest, int count)
        where T : struct
    {
        var all = MemoryMarshal.Cast<byte, T>(rest);
        var items = (uint)count <= all.Length ? all[..count] : throw new InvalidDataException("a bitmap is cut off");
        rest = rest[MemoryMarshal.AsBytes(items).Length..];
        return items;
    }
}
