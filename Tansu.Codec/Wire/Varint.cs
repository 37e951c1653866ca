using System.Buffers;
using System.Numerics;
using System.Runtime.CompilerServices;

namespace Tansu.Codec;

/// <summary>
/// Numbers with 7 bits in each byte, the least significant first, as Kafka, Avro, Protobuf and Parquet have them.
/// </summary>
public static class Varint
{
    /// <summary>The most bytes of a number of 32 bits, and of 64 bits.</summary>
    public const int MaxIntBytes = 5, MaxLongBytes = 10;

    /// <summary>Moves the sign to the lowest bit, so that a small negative number is short too.</summary>
    public static ulong ToZigZag(long value) => (ulong)((value << 1) ^ (value >> 63));

    /// <summary>Reverses <see cref="ToZigZag"/>.</summary>
    public static long FromZigZag(ulong value) => (long)(value >> 1) ^ -(long)(value & 1);

    /// <summary>The bytes that a number takes.</summary>
    public static int SizeOf(ulong value) => (BitOperations.Log2(value) / 7) + 1;

    /// <summary>
    /// Reads a number, and drops its bits above 64. False if the bytes end first, or the number has more than
    /// <paramref name="maxBytes"/>. The position is then after the last byte that was read.
    /// </summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static bool TryRead(
        ReadOnlySpan<byte> bytes, ref int position, out ulong value, int maxBytes = MaxLongBytes)
    {
        value = 0;
        for (var shift = 0; shift < 7 * maxBytes && (uint)position < (uint)bytes.Length; shift += 7)
        {
            var next = bytes[position++];
            value |= (ulong)(next & 0x7F) << shift;
            if (next < 0x80)
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Whether the bytes that <see cref="TryRead"/> has read have more than 64 bits.</summary>
    public static bool Overflows(ReadOnlySpan<byte> read) => read is { Length: MaxLongBytes } and [.., > 1];

    /// <summary>Reads a signed number of a record, and drops its bits above 32.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static bool TryReadInt(ReadOnlySpan<byte> bytes, ref int position, out int value)
    {
        // Fast path: nearly all numbers in a record take one byte (deltas, lengths of keys, the number of headers).
        if ((uint)position < (uint)bytes.Length && bytes[position] < 0x80)
        {
            value = (int)FromZigZag(bytes[position++]);
            return true;
        }

        var isWhole = TryRead(bytes, ref position, out var raw, MaxIntBytes);
        value = (int)FromZigZag((uint)raw);
        return isWhole;
    }

    /// <summary>Reads a signed number, and drops its bits above 64.</summary>
    public static bool TryReadLong(ReadOnlySpan<byte> bytes, ref int position, out long value)
    {
        var isWhole = TryRead(bytes, ref position, out var raw);
        value = FromZigZag(raw);
        return isWhole;
    }

    /// <summary>Writes a number, and returns its length.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static int Write(Span<byte> target, ulong value)
    {
        var length = 0;
        for (; value >= 0x80; value >>= 7)
        {
            target[length++] = (byte)(value | 0x80);
        }

        target[length] = (byte)value;
        return length + 1;
    }

    /// <summary>Appends a number.</summary>
    public static void WriteVarint(this IBufferWriter<byte> output, ulong value) =>
        output.Advance(Write(output.GetSpan(MaxLongBytes), value));

    /// <summary>Appends a signed number.</summary>
    public static void WriteZigZag(this IBufferWriter<byte> output, long value) => output.WriteVarint(ToZigZag(value));

    /// <summary>Appends a number.</summary>
    public static void AddVarint(this List<byte> bytes, ulong value)
    {
        for (; value >= 0x80; value >>= 7)
        {
            bytes.Add((byte)(value | 0x80));
        }

        bytes.Add((byte)value);
    }
}
