using System.Globalization;

namespace Tansu.Schemas.Values;

/// <summary>Decimals as whole numbers without their scale.</summary>
public static class Decimals
{
    /// <summary>The most digits.</summary>
    public const int MaxPrecision = 38;

    private static readonly Int128[] Powers = [.. Enumerable.Range(0, MaxPrecision + 1).Select(PowerOfTen)];

    /// <summary>Whether a decimal type can have these digits.</summary>
    public static bool IsType(int precision, int scale) =>
        precision is >= 1 and <= MaxPrecision && scale >= 0 && scale <= precision;

    /// <summary>Whether a number has at most this many digits.</summary>
    public static bool Fits(Int128 value, int precision) => value < Powers[precision] && value > -Powers[precision];

    /// <summary>Reads a big-endian number in two's complement; null if it has more than 128 bits.</summary>
    public static Int128? OfBytes(ReadOnlySpan<byte> bytes)
    {
        Int128 value = bytes is [>= 0x80, ..] ? -1 : 0;
        foreach (var next in bytes)
        {
            if ((value << 8) >> 8 != value)
            {
                return null;
            }

            value = (value << 8) | next;
        }

        return value;
    }

    /// <summary>Writes a decimal, such as -0.05.</summary>
    public static string TextOf(Int128 value, int scale)
    {
        var text = value.ToString(CultureInfo.InvariantCulture);
        if (scale is <= 0 or > MaxPrecision)
        {
            return scale == 0 ? text : string.Create(CultureInfo.InvariantCulture, $"{text}E{-(long)scale}");
        }

        var digits = text.TrimStart('-').PadLeft(scale + 1, '0');
        return (value < 0 ? "-" : "") + digits.Insert(digits.Length - scale, ".");
    }

    /// <summary>Multiplies by a power of ten. The result must be whole, and have at most this many digits.</summary>
    internal static Int128 Shift(Int128? number, long exponent, int precision) =>
        TryShift(number, exponent, precision)
        ?? throw new SchemaException("the number has more digits than its column allows");

    /// <summary>Does the same, but returns null if the result does not fit.</summary>
    internal static Int128? TryShift(Int128? number, long exponent, int precision) => (number, exponent) switch
    {
        ({ } value, _) when value == 0 => 0,
        ({ } value, >= 0) when exponent <= precision && Fits(value, precision - (int)exponent) =>
            value * Powers[exponent],
        ({ } value, < 0 and >= -MaxPrecision) when value % Powers[-exponent] == 0 =>
            TryShift(value / Powers[-exponent], 0, precision),
        _ => null,
    };

    private static Int128 PowerOfTen(int exponent) => exponent == 0 ? 1 : 10 * PowerOfTen(exponent - 1);
}
