using System.Globalization;
using System.Text;

namespace Tansu.Schemas.Json;

/// <summary>A JSON number without rounding: digits times a power of ten. Equal numbers have equal fields.</summary>
/// <param name="Sign">-1, 0 or 1.</param>
/// <param name="Digits">The digits, without zeros at either end.</param>
/// <param name="Exponent">The power of ten.</param>
public readonly record struct ExactNumber(int Sign, string Digits, long Exponent)
{
    /// <summary>The most digits of a divisor.</summary>
    public const int MaxDivisorDigits = 18;

    private const long MaxExponent = 1_000_000_000_000_000;

    /// <summary>Reads a valid JSON number.</summary>
    public static ExactNumber Of(ReadOnlySpan<byte> text)
    {
        var exponent = 0L;
        if (text.IndexOfAny((byte)'e', (byte)'E') is >= 0 and var mark)
        {
            foreach (var digit in text[(mark + 1)..].TrimStart("+-"u8))
            {
                exponent = Math.Min((exponent * 10) + (digit - '0'), MaxExponent);
            }

            exponent = text[mark + 1] == '-' ? -exponent : exponent;
            text = text[..mark];
        }

        exponent -= text.IndexOf((byte)'.') is >= 0 and var point ? text.Length - point - 1 : 0;
        var all = Encoding.ASCII.GetString(text).Replace(".", "", StringComparison.Ordinal).TrimStart('-', '0');
        var digits = all.TrimEnd('0');
        return digits.Length == 0
            ? new(0, "", 0)
            : new(text[0] == '-' ? -1 : 1, digits, exponent + all.Length - digits.Length);
    }

    /// <summary>Returns a negative number, 0 or a positive number if this one is less, equal or greater.</summary>
    public int CompareTo(ExactNumber other)
    {
        var magnitude = (Digits.Length + Exponent).CompareTo(other.Digits.Length + other.Exponent);
        return Sign != other.Sign
            ? Sign - other.Sign
            : Sign * (magnitude != 0 ? magnitude : string.CompareOrdinal(Digits, other.Digits));
    }

    /// <summary>Whether a positive number of at most <see cref="MaxDivisorDigits"/> digits divides this one.</summary>
    public bool IsMultipleOf(ExactNumber divisor)
    {
        if (Sign == 0 || Exponent < divisor.Exponent)
        {
            return Sign == 0;
        }

        var (modulus, rest) = (ulong.Parse(divisor.Digits, CultureInfo.InvariantCulture), 0UL);
        foreach (var digit in Digits)
        {
            rest = ((rest * 10) + (ulong)(digit - '0')) % modulus;
        }

        // The modulus has fewer than 60 factors 2 or 5, so further zeros change nothing.
        for (var zeros = Math.Min(Exponent - divisor.Exponent, 60); zeros > 0 && rest != 0; zeros--)
        {
            rest = rest * 10 % modulus;
        }

        return rest == 0;
    }
}
