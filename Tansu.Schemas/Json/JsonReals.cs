using System.Buffers;
using System.Globalization;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Json;

/// <summary>Handles numbers in plain JSON that a parser rejects or that a double rounds.</summary>
public static class JsonReals
{
    /// <summary>A double holds every number with this many digits.</summary>
    private const int SafeDigits = 15;

    /// <summary>Python writes these words. The escape tells their strings from those of a producer.</summary>
    private static readonly (byte[] Word, byte[] Quoted, double Value)[] NonFinite =
    [
        ([.. "NaN"u8], [.. "\"\\u004eaN\""u8], double.NaN),
        ([.. "Infinity"u8], [.. "\"\\u0049nfinity\""u8], double.PositiveInfinity),
        ([.. "-Infinity"u8], [.. "\"-\\u0049nfinity\""u8], double.NegativeInfinity),
    ];

    /// <summary>Turns each bare NaN and Infinity into a string; empty if the text has none.</summary>
    public static ReadOnlyMemory<byte> QuoteNonFinite(ReadOnlySpan<byte> text)
    {
        var (result, copied, isInString) = (new ArrayBufferWriter<byte>(), 0, false);
        for (var at = 0; at < text.Length; at += text[at] == '\\' ? 2 : 1)
        {
            isInString ^= text[at] == '"';
            foreach (var (word, quoted, _) in NonFinite)
            {
                if (!isInString && at >= copied && text[at..].StartsWith(word))
                {
                    result.Write(text[copied..at]);
                    result.Write(quoted);
                    copied = at + word.Length;
                }
            }
        }

        result.Write(copied == 0 ? [] : text[copied..]);
        return result.WrittenMemory;
    }

    /// <summary>The number for a string by <see cref="QuoteNonFinite"/>; null for any other value.</summary>
    public static double? NonFiniteOf(JsonItem value)
    {
        var text = value.Raw;
        foreach (var (_, quoted, real) in NonFinite)
        {
            if (text.SequenceEqual(quoted))
            {
                return real;
            }
        }

        return null;
    }

    /// <summary>Whether a finite double, printed in the shortest way, is another number than its JSON text.</summary>
    public static bool IsRounded(ReadOnlySpan<byte> text, double real)
    {
        if (text.Length <= SafeDigits && (double.IsNormal(real) || !text.ContainsAny("eE"u8)))
        {
            return false;
        }

        // Readers disagree on the last digits of such a double, so each large id counts as rounded.
        Span<byte> shortest = stackalloc byte[32];
        real.TryFormat(shortest, out var length, default, CultureInfo.InvariantCulture);
        return (Math.Abs(real) > 1L << 53 && !text.ContainsAny(".eE"u8))
            || (!text.SequenceEqual(shortest[..length]) && ExactNumber.Of(text) != ExactNumber.Of(shortest[..length]));
    }
}
