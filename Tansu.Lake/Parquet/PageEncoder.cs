using System.Buffers;
using System.Buffers.Binary;
using System.Numerics;
using System.Runtime.InteropServices;
using Tansu.Codec;
using Tansu.Lake.Columns;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Parquet;

/// <summary>Encodes levels and values for pages.</summary>
internal static class PageEncoder
{
    /// <summary>Writes levels after their length, unless all must be 0.</summary>
    public static void WriteLevels(ArrayBufferWriter<byte> page, ReadOnlySpan<byte> levels, int highest)
    {
        if (highest > 0)
        {
            var start = page.WrittenCount;
            page.Write<byte>([0, 0, 0, 0]);
            WriteRuns(page, levels, Format.WidthOf(highest));
            var written = MemoryMarshal.AsMemory(page.WrittenMemory).Span[start..];
            BinaryPrimitives.WriteInt32LittleEndian(written, written.Length - sizeof(int));
        }
    }

    /// <summary>Writes small numbers as runs of equal ones, and as packed groups of eight.</summary>
    public static void WriteRuns<T>(ArrayBufferWriter<byte> page, ReadOnlySpan<T> values, int width)
        where T : IBinaryInteger<T>
    {
        const int LeastRun = 16, MostPacked = 63 * 8;
        while (!values.IsEmpty)
        {
            var count = values.IndexOfAnyExcept(values[0]) is >= 0 and var other ? other : values.Length;
            if (count >= LeastRun || count == values.Length)
            {
                page.WriteVarint((ulong)count << 1);
                BinaryPrimitives.WriteInt32LittleEndian(page.GetSpan(sizeof(int)), int.CreateTruncating(values[0]));
                page.Advance((width + 7) / 8);
            }
            else
            {
                count = 8;
                while (count < Math.Min(values.Length, MostPacked)
                    && values[count..Math.Min(count + LeastRun, values.Length)].ContainsAnyExcept(values[count]))
                {
                    count += 8;
                }

                page.WriteVarint((ulong)(count / 8 << 1) | 1);
                var length = count / 8 * width;
                count = Math.Min(count, values.Length);
                Pack(page, values[..count], width, length);
            }

            values = values[count..];
        }
    }

    /// <summary>Writes some values of a leaf in the plain encoding.</summary>
    public static void WritePlain(ArrayBufferWriter<byte> page, Leaf leaf, int start, int count)
    {
        var numbers = leaf.Numbers.Slice(start, count);
        switch (leaf.Column.Kind)
        {
            case DataKind.Boolean:
                Pack(page, numbers, 1, (count + 7) / 8);
                break;
            case DataKind.Int or DataKind.Date or DataKind.Float:
                var isReal = leaf.Column.Kind == DataKind.Float;
                var narrow = MemoryMarshal.Cast<byte, int>(page.GetSpan(count * sizeof(int)));
                for (var index = 0; index < count; index++)
                {
                    narrow[index] = isReal
                        ? BitConverter.SingleToInt32Bits((float)BitConverter.Int64BitsToDouble(numbers[index]))
                        : (int)numbers[index];
                }

                page.Advance(count * sizeof(int));
                break;
            case DataKind.Decimal:
                WriteDecimals(page, leaf, start, count);
                break;
            case DataKind.Text or DataKind.Bytes:
                for (var index = start; index < start + count; index++)
                {
                    var value = leaf.BytesAt(index);
                    var target = page.GetSpan(sizeof(int) + value.Length);
                    BinaryPrimitives.WriteInt32LittleEndian(target, value.Length);
                    value.CopyTo(target[sizeof(int)..]);
                    page.Advance(sizeof(int) + value.Length);
                }

                break;
            default:
                page.Write(MemoryMarshal.AsBytes(numbers));
                break;
        }
    }

    private static void WriteDecimals(ArrayBufferWriter<byte> page, Leaf leaf, int start, int count)
    {
        const int Bytes = 16;
        var physical = SchemaWriter.PhysicalOf(leaf.Column);
        var length = physical == Physical.Int32 ? 4
            : physical == Physical.Int64 ? 8
            : SchemaWriter.LengthOf(leaf.Column);
        for (var index = start; index < start + count; index++)
        {
            var target = page.GetSpan(Bytes);
            BinaryPrimitives.WriteInt128LittleEndian(target, leaf.UnscaledAt(index));
            if (physical == Physical.FixedLength)
            {
                target[..length].Reverse();
            }

            page.Advance(length);
        }
    }

    private static void Pack<T>(ArrayBufferWriter<byte> page, ReadOnlySpan<T> values, int width, int length)
        where T : IBinaryInteger<T>
    {
        var target = page.GetSpan(length + sizeof(long))[..(length + sizeof(long))];
        target.Clear();
        var (bits, filled, at) = (0UL, 0, 0);
        foreach (var value in values)
        {
            bits |= ulong.CreateTruncating(value) << filled;
            if ((filled += width) >= 32)
            {
                BinaryPrimitives.WriteUInt32LittleEndian(target[at..], (uint)bits);
                (bits, filled, at) = (bits >> 32, filled - 32, at + 4);
            }
        }

        BinaryPrimitives.WriteUInt32LittleEndian(target[at..], (uint)bits);
        page.Advance(length);
    }
}
