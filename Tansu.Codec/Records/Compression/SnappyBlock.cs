using System.Buffers.Binary;
using System.Runtime.CompilerServices;
using System.Runtime.Intrinsics;

namespace Tansu.Codec.Records;

/// <summary>
/// Decompresses a raw snappy block straight into the caller's memory. The library would rent a second array of the
/// whole length from the heap.
/// </summary>
/// <remarks>Source: https://github.com/google/snappy/blob/main/format_description.txt</remarks>
internal static class SnappyBlock
{
    private const int Literal = 0;
    private const int NearCopy = 1;
    private const int LongestLiteralInTag = 60;

    /// <summary>
    /// Decodes the elements that follow the block's length. False unless they fill the target exactly.
    /// </summary>
    public static bool TryDecode(ReadOnlySpan<byte> elements, Span<byte> target)
    {
        var written = 0;
        while (!elements.IsEmpty)
        {
            var tag = elements[0];
            var kind = tag & 3;
            long length = (tag >> 2) + 1;
            var numberBytes = kind == Literal ? (int)Math.Max(0, length - LongestLiteralInTag) : 1 << (kind - 1);
            if (numberBytes >= elements.Length)
            {
                return false;
            }

            var number = LittleEndian(elements[1..], numberBytes);
            elements = elements[(1 + numberBytes)..];
            var rest = target[written..];
            if (kind == Literal)
            {
                length = numberBytes == 0 ? length : number + 1;
                if (length > elements.Length || length > rest.Length)
                {
                    return false;
                }

                if (!TryCopyShort(elements, rest, (int)length))
                {
                    elements[..(int)length].CopyTo(rest);
                }

                elements = elements[(int)length..];
            }
            else
            {
                length = kind == NearCopy ? ((tag >> 2) & 7) + 4 : length;
                var distance = kind == NearCopy ? number + ((tag >> 5) << 8) : number;
                if (distance == 0 || distance > written || length > rest.Length)
                {
                    return false;
                }

                var start = written - (int)distance;
                if (!TryCopyShort(target[start..written], rest, (int)length))
                {
                    Repeat(target.Slice(start, (int)(distance + length)), (int)distance);
                }
            }

            written += (int)length;
        }

        return written == target.Length;
    }

    /// <summary>Most elements are short, and one vector copies them. Later elements overwrite its excess.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static bool TryCopyShort(ReadOnlySpan<byte> source, Span<byte> target, int length)
    {
        var size = Vector128<byte>.Count;
        if (length > size || source.Length < size || target.Length < size)
        {
            return false;
        }

        Vector128.Create(source).CopyTo(target);
        return true;
    }

    /// <summary>Reads a number of up to four bytes.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static long LittleEndian(ReadOnlySpan<byte> bytes, int count)
    {
        if (BinaryPrimitives.TryReadUInt32LittleEndian(bytes, out var whole))
        {
            return whole & ((1L << (8 * count)) - 1);
        }

        long number = 0;
        for (var index = 0; index < count; index++)
        {
            number |= (long)bytes[index] << (8 * index);
        }

        return number;
    }

    /// <summary>Fills the bytes with repetitions of their beginning.</summary>
    private static void Repeat(Span<byte> bytes, int filled)
    {
        while (filled < bytes.Length)
        {
            var count = Math.Min(filled, bytes.Length - filled);
            bytes[..count].CopyTo(bytes[filled..]);
            filled += count;
        }
    }
}
