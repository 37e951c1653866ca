using System.Buffers;
using System.Globalization;
using System.Numerics;

namespace Tansu.Schemas.Values;

/// <summary>Reads and prints numbers, dates and times as people write them. Nothing is ever rounded.</summary>
public static class Written
{
    /// <summary>The most digits of a decimal, and the largest exponent. Longer numbers take too much work.</summary>
    public const int MaxDigits = 1000;

    /// <summary>A unit of time, in nanoseconds.</summary>
    public const long NanosPerSecond = 1_000_000_000, NanosPerDay = 86_400 * NanosPerSecond;

    /// <summary>The day number of 1970-01-01.</summary>
    private const int EpochDay = 719_162;

    private const string DateFormat = "yyyy-MM-dd";

    private static readonly CultureInfo Invariant = CultureInfo.InvariantCulture;
    private static readonly SearchValues<char> NumberLetters = SearchValues.Create("0123456789+-.eE");

    /// <summary>Reads a number such as -4.50 or 1e3; null for any other text.</summary>
    public static (BigInteger Unscaled, int Scale)? Number(string text)
    {
        var (mark, exponent) = (text.AsSpan().IndexOfAny('e', 'E'), 0);
        if (text.Length > MaxDigits + 16 || text.AsSpan().ContainsAnyExcept(NumberLetters)
            || (mark >= 0
                && !int.TryParse(text.AsSpan(mark + 1), NumberStyles.AllowLeadingSign, Invariant, out exponent))
            || exponent is > MaxDigits or < -MaxDigits)
        {
            return null;
        }

        var parts = (mark < 0 ? text : text[..mark]).Split('.', 2);
        var fraction = parts is [_, var digits] ? digits : "";
        return !fraction.AsSpan().ContainsAnyExceptInRange('0', '9')
            && BigInteger.TryParse(parts[0] + fraction, NumberStyles.AllowLeadingSign, Invariant, out var unscaled)
            ? (unscaled, fraction.Length - exponent)
            : null;
    }

    /// <summary>Reads a number in units of a scale; null if it is none, or has more digits after its point.</summary>
    public static BigInteger? Unscaled(string text, int scale)
    {
        if (Number(text) is not var (unscaled, own) || scale is > MaxDigits or < -MaxDigits)
        {
            return null;
        }

        var power = BigInteger.Pow(10, Math.Abs(scale - own));
        return scale >= own ? unscaled * power : (unscaled % power).IsZero ? unscaled / power : null;
    }

    /// <summary>The number of digits.</summary>
    public static int DigitsOf(BigInteger number) => BigInteger.Abs(number).ToString(Invariant).Length;

    /// <summary>Prints a big-endian decimal; null if it has no bytes, or too many digits.</summary>
    public static string? NumberText(ReadOnlySpan<byte> bytes, long scale)
    {
        if (bytes.Length is 0 or > MaxDigits * 2 / 5 || scale is > MaxDigits or < -MaxDigits)
        {
            return null;
        }

        var unscaled = new BigInteger(bytes, isUnsigned: false, isBigEndian: true);
        var digits = BigInteger.Abs(unscaled).ToString(Invariant).PadLeft((int)Math.Max(0, scale) + 1, '0');
        return (unscaled.Sign < 0 ? "-" : "")
            + (scale > 0 ? digits.Insert(digits.Length - (int)scale, ".") : scale < 0 ? $"{digits}e{-scale}" : digits);
    }

    /// <summary>Whether <see cref="IsChanged"/> is false for any text of this float or double.</summary>
    public static bool IsNeverChanged(double real, bool isFloat) =>
        real != 0 && Math.Abs(real) < (isFloat ? 1L << 24 : 1L << 53);

    /// <summary>
    /// Whether a finite float or double is another number than its text: zero for a tiny number, or another whole
    /// number. A fraction always becomes its nearest neighbour.
    /// </summary>
    public static bool IsChanged(string text, double real, bool isFloat)
    {
        var mark = text.AsSpan().IndexOfAny('e', 'E');
        if (real == 0)
        {
            return text.AsSpan(0, mark < 0 ? text.Length : mark).ContainsAnyInRange('1', '9');
        }

        // Programs print the shortest digits that mean the same float, and fill them up with zeros.
        return mark < 0 && !IsNeverChanged(real, isFloat)
            && Unscaled(text, 0) is { } whole
            && whole != new BigInteger(real)
            && whole != Unscaled(real.ToString(Invariant), 0)
            && !(isFloat && whole == Unscaled(((float)real).ToString(Invariant), 0));
    }

    /// <summary>Reads a date such as 2026-01-31; null for any other text.</summary>
    public static DateOnly? Date(ReadOnlySpan<char> text) =>
        text is [_, _, _, _, '-', _, _, '-', _, _] && WholeOf(text[..4]) is >= 1 and var year
        && WholeOf(text[5..7]) is >= 1 and <= 12 and var month
        && WholeOf(text[8..]) is >= 1 and var day && day <= DateTime.DaysInMonth(year, month)
            ? new DateOnly(year, month, day)
            : null;

    /// <summary>Reads a date as days since 1970; null for any other text.</summary>
    public static long? Days(ReadOnlySpan<char> text) => Date(text)?.DayNumber - EpochDay;

    /// <summary>Prints days since 1970; null outside the years 1 to 9999.</summary>
    public static string? DateText(Int128 days) => days >= -EpochDay && days <= DateOnly.MaxValue.DayNumber - EpochDay
        ? DateOnly.FromDayNumber((int)days + EpochDay).ToString(DateFormat, Invariant)
        : null;

    /// <summary>Reads a time of day such as 12:30 or 12:30:45.5, in nanoseconds; null for any other text.</summary>
    public static long? Time(ReadOnlySpan<char> text)
    {
        var hasFraction = text is [_, _, _, _, _, _, _, _, '.', _, ..];
        var fraction = hasFraction ? text[9..].TrimEnd('0') : "";
        var seconds = (hasFraction ? text[..8] : text) switch
        {
            [_, _, ':', _, _] => SecondsOf(text[..2], text[3..5], ""),
            [_, _, ':', _, _, ':', _, _] => SecondsOf(text[..2], text[3..5], text[6..8]),
            _ => null,
        };
        var nanos = fraction.Length <= 9 ? WholeOf(fraction) : -1;
        for (var digits = fraction.Length; digits < 9 && nanos > 0; digits++)
        {
            nanos *= 10;
        }

        return nanos < 0 ? null : (seconds * NanosPerSecond) + nanos;
    }

    /// <summary>Prints the nanoseconds of a day; null if the day has no such time.</summary>
    public static string? TimeText(Int128 nanos) => nanos >= 0 && nanos < NanosPerDay
        ? new TimeOnly((long)nanos / TimeSpan.NanosecondsPerTick).ToString("HH:mm:ss", Invariant)
            + Fraction((int)(nanos % NanosPerSecond))
        : null;

    /// <summary>Reads a date with a time, in nanoseconds since 1970; null for any other text.</summary>
    /// <param name="text">The text, such as 2026-01-31T12:30:45Z.</param>
    /// <param name="hasZone">Whether the text must end with Z or an offset. Otherwise it must not.</param>
    public static Int128? Timestamp(ReadOnlySpan<char> text, bool hasZone)
    {
        if (text.Length < 11 || text[10] is not ('T' or 't' or ' '))
        {
            return null;
        }

        var clock = text[11..];
        var zone = clock.IndexOfAny("Zz+-") is >= 0 and var start ? clock[start..] : "";
        var ahead = zone switch
        {
            "" or "Z" or "z" => 0,
            ['+' or '-', _, _] or ['+' or '-', _, _, _, _] => SecondsOf(zone[1..3], zone[3..], ""),
            ['+' or '-', _, _, ':', _, _] => SecondsOf(zone[1..3], zone[4..], ""),
            _ => null,
        };
        return hasZone != zone.IsEmpty && ahead is { } seconds && Days(text[..10]) is { } days
            && Time(clock[..^zone.Length]) is { } time
            ? ((Int128)days * NanosPerDay) + time - ((zone is ['-', ..] ? -seconds : seconds) * NanosPerSecond)
            : null;
    }

    /// <summary>Prints nanoseconds since 1970, without a zone; null outside the years 1 to 9999.</summary>
    public static string? TimestampText(Int128 nanos)
    {
        var time = ((nanos % NanosPerDay) + NanosPerDay) % NanosPerDay;
        return DateText((nanos - time) / NanosPerDay) is { } date ? $"{date}T{TimeText(time)}" : null;
    }

    /// <summary>Prints the fraction of a second, with its point and 3, 6 or 9 digits; empty for none.</summary>
    public static string Fraction(int nanos) => nanos == 0
        ? ""
        : "." + nanos.ToString("D9", Invariant)[..(nanos % 1_000_000 == 0 ? 3 : nanos % 1000 == 0 ? 6 : 9)];

    /// <summary>Reads up to nine digits. No digits are 0, and any other text is -1.</summary>
    private static int WholeOf(ReadOnlySpan<char> digits)
    {
        var whole = 0;
        foreach (var digit in digits)
        {
            whole = whole >= 0 && char.IsAsciiDigit(digit) ? (10 * whole) + digit - '0' : -1;
        }

        return whole;
    }

    /// <summary>The seconds since midnight; null unless the digits are a time of day.</summary>
    private static int? SecondsOf(ReadOnlySpan<char> hour, ReadOnlySpan<char> minute, ReadOnlySpan<char> second) =>
        WholeOf(hour) is >= 0 and < 24 and var hours && WholeOf(minute) is >= 0 and < 60 and var minutes
        && WholeOf(second) is >= 0 and < 60 and var seconds
            ? (hours * 3600) + (minutes * 60) + seconds
            : null;
}
