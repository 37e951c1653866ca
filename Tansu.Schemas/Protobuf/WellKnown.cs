using System.Globalization;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Protobuf;

/// <summary>The JSON forms of Google's well-known types.</summary>
internal static class WellKnown
{
    private const long FirstSecond = -62_135_596_800;
    private const long LastSecond = 253_402_300_799;
    private const long MaxDurationSeconds = 315_576_000_000;
    private const int Billion = 1_000_000_000;
    private const string TimeFormat = "yyyy-MM-dd'T'HH:mm:ss";

    private static readonly CultureInfo Invariant = CultureInfo.InvariantCulture;

    /// <summary>Whether a type has the form of its only field.</summary>
    public static bool IsWrapper(string name) => name is "Struct" or "ListValue" or "DoubleValue" or "FloatValue"
        or "Int64Value" or "UInt64Value" or "Int32Value" or "UInt32Value" or "BoolValue" or "StringValue"
        or "BytesValue";

    public static bool IsNull(Field field) => field.Enum?.FullName == "google.protobuf.NullValue";

    /// <summary>The text of a Timestamp or Duration; null if it is out of range.</summary>
    public static string? TimeText(string name, long seconds, int nanos) => (name, seconds, nanos) switch
    {
        ("Timestamp", >= FirstSecond and <= LastSecond, >= 0 and < Billion) =>
            $"{DateTimeOffset.FromUnixTimeSeconds(seconds).ToString(TimeFormat, Invariant)}{Written.Fraction(nanos)}Z",
        ("Duration", >= 0 and <= MaxDurationSeconds, >= 0 and < Billion) => $"{seconds}{Written.Fraction(nanos)}s",
        ("Duration", <= 0 and >= -MaxDurationSeconds, <= 0 and > -Billion) => $"-{-seconds}{Written.Fraction(-nanos)}s",
        _ => null,
    };

    /// <summary>Reads the text of a Timestamp or Duration; null if it is invalid.</summary>
    public static (long Seconds, int Nanos)? TimeOf(string name, string text)
    {
        if (name == "Timestamp")
        {
            if (Written.Timestamp(text, hasZone: true) is not { } time)
            {
                return null;
            }

            var (whole, fraction) = Int128.DivRem(time - ((Int128)FirstSecond * Billion), Billion);
            return fraction < 0 ? null : ((long)whole + FirstSecond, (int)fraction);
        }

        var nanos = 0;
        if (text.IndexOf('.', StringComparison.Ordinal) is >= 0 and var dot)
        {
            var digits = text.AsSpan(dot + 1).IndexOfAnyExceptInRange('0', '9');
            if (digits is < 1 or > 9)
            {
                return null;
            }

            nanos = int.Parse(text.Substring(dot + 1, digits).PadRight(9, '0'), Invariant);
            text = text.Remove(dot, digits + 1);
        }

        return text.EndsWith('s')
            && long.TryParse(text[..^1], NumberStyles.AllowLeadingSign, Invariant, out var seconds)
            && seconds is >= -MaxDurationSeconds and <= MaxDurationSeconds
            ? (seconds, text[0] == '-' ? -nanos : nanos)
            : null;
    }
}
