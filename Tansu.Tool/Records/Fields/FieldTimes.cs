using System.Buffers;
using System.Text;
using Tansu.CommandLine;
using Tansu.Schemas.Values;

namespace Tansu.Tool.Records;

/// <summary>Reads times in fields and conditions, in nanoseconds since 1970. A time without a zone is UTC.</summary>
internal static class FieldTimes
{
    private const int MaxLength = 80;
    private const int DateLength = 10;
    private const long NanosPerMs = 1_000_000;

    private static readonly SearchValues<byte> InFraction = SearchValues.Create("0123456789.Z"u8);
    private static readonly SearchValues<byte> InZone = SearchValues.Create("Zz+-UG"u8);

    private static ReadOnlySpan<byte> Shape => "0000-00-00T00:00:00"u8;

    /// <summary>Reads an operand as `--from` does, but keeps all digits of a second; null if it is no time.</summary>
    public static Int128? OfOperand(string operand, long nowMs) =>
        Of(Encoding.UTF8.GetBytes(operand)) ?? ((Int128?)FieldSyntax.TimeOf(nowMs, operand) * NanosPerMs);

    /// <summary>Reads an ISO date or time, which is also the text of a schema's time; null for other text.</summary>
    /// <param name="value">The text.</param>
    /// <param name="ignoresZone">Whether to read the local time, as if it were UTC.</param>
    public static Int128? Of(ReadOnlySpan<byte> value, bool ignoresZone = false)
    {
        if (value is not ([_, _, _, _, (byte)'-', _, _, (byte)'-', _, _, ..] and { Length: <= MaxLength }))
        {
            return null;
        }

        Span<char> text = stackalloc char[MaxLength];
        text = text[..Encoding.Latin1.GetChars(value, text)];
        if (text.Length == DateLength)
        {
            return (Int128?)Written.Days(text) * Written.NanosPerDay;
        }

        // Java adds the zone's name, Python's logs have a comma, and SQL has a space before the zone.
        text = text is [.., ']'] && text.IndexOf('[') is > DateLength and var name ? text[..name] : text;
        text = text.EndsWith(" UTC") || text.EndsWith(" GMT") ? text[..^" UTC".Length] : text;
        text.Replace(',', '.');
        if (text.LastIndexOf(' ') is > DateLength and var space && text[space..] is [_, '+' or '-' or 'Z', ..])
        {
            text[(space + 1)..].CopyTo(text[space..]);
            text = text[..^1];
        }

        return Written.Timestamp(text, hasZone: true) is not { } instant ? Written.Timestamp(text, hasZone: false)
            : ignoresZone ? Written.Timestamp(text[..text.LastIndexOfAny("Zz+-")], hasZone: false)
            : instant;
    }

    /// <summary>Whether an operand is a date or a time without a zone.</summary>
    public static bool IsLocal(ReadOnlySpan<byte> operand) =>
        Of(operand) is not null && operand[DateLength..].IndexOfAny(InZone) < 0;

    /// <summary>Whether a text begins as a time does, such as 2026-01, and so sorts rightly among times.</summary>
    public static bool IsBeginning(ReadOnlySpan<byte> text)
    {
        for (var index = 0; index < Math.Min(text.Length, Shape.Length); index++)
        {
            if (Shape[index] == '0' ? !char.IsAsciiDigit((char)text[index]) : text[index] != Shape[index])
            {
                return false;
            }
        }

        return text.Length <= Shape.Length || !text[Shape.Length..].ContainsAnyExcept(InFraction);
    }
}
