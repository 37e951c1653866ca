using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Json;

/// <summary>Reads a client's JSON that has no schema. No input makes these methods throw.</summary>
public static class PlainJson
{
    private const int ShortTextBytes = 256;

    /// <summary>Parses a text, which may begin with a byte order mark; null unless it is JSON in UTF-8.</summary>
    public static JsonDocument? Parse(ReadOnlyMemory<byte> text)
    {
        try
        {
            return Utf8.IsValid(text.Span) ? JsonDocument.Parse(text[MarkLengthOf(text.Span)..]) : null;
        }
        catch (JsonException)
        {
            return null;
        }
    }

    /// <summary>Does the same for each record; undefined unless it is JSON in UTF-8.</summary>
    public static JsonItem Parse(ReadOnlySpan<byte> text, JsonTree tree) => tree.Parse(text[MarkLengthOf(text)..]);

    /// <summary>The UTF-8 of a name or string without its escapes. Half a surrogate pair becomes U+FFFD.</summary>
    public static ReadOnlySpan<byte> Unescape(ReadOnlySpan<byte> raw)
    {
        if (!raw.Contains((byte)'\\'))
        {
            return raw;
        }

        var letters = raw.Length <= ShortTextBytes ? stackalloc char[ShortTextBytes] : new char[raw.Length];
        var text = new byte[raw.Length];
        return text.AsSpan(0, Encoding.UTF8.GetBytes(JsonText.Decode(raw, letters), text));
    }

    /// <summary>The UTF-8 of a string.</summary>
    public static ReadOnlySpan<byte> TextOf(JsonElement text) => Unescape(JsonText.Raw(text));

    /// <inheritdoc cref="TextOf(JsonElement)"/>
    public static ReadOnlySpan<byte> TextOf(JsonItem text) => text.IsPlain ? text.Content : Unescape(text.Content);

    /// <summary>The microseconds since 1970 of a time with its zone as in RFC 3339; null for any other text.</summary>
    public static long? InstantOf(ReadOnlySpan<byte> text) =>
        TimeOf(text) is { HasZone: true } time ? time.Micros : null;

    /// <summary>Reads a date, with or without a time and a zone; null outside the years 1 to 9999.</summary>
    public static ParsedTime? TimeOf(ReadOnlySpan<byte> text)
    {
        // The positions in 2026-01-31T12:30:45.123456789.
        const int Clock = 11, Second = 17, Point = 19, Nanos = 26;
        Span<char> letters = stackalloc char[64];
        if (!Encoding.UTF8.TryGetChars(text, letters, out var length))
        {
            return null;
        }

        letters = letters[..length];
        var isCut = length >= Point && letters[(Second - 1)..Point] is ":60";
        if (isCut)
        {
            // No table has leap seconds.
            "59".CopyTo(letters[Second..]);
        }

        var hasFraction = length > Point && letters[Point] == '.';
        for (var at = Point + 1; hasFraction && at < length && char.IsAsciiDigit(letters[at]); at++)
        {
            isCut |= at >= Nanos && letters[at] != '0';
            letters[at] = at >= Nanos ? '0' : letters[at];
        }

        var hasZone = length > Clock && letters[Clock..].ContainsAny("Zz+-");
        var micros = length < Clock
            ? Written.Days(letters) * TimeSpan.MicrosecondsPerDay
            : (long?)(Written.Timestamp(letters, hasZone) / 1000);
        return micros is >= DatumWalker.FirstInstant and <= DatumWalker.LastInstant
            ? new(micros.Value, hasZone, isCut)
            : null;
    }

    /// <summary>Whether a string may have lost half a surrogate pair, by its UTF-8.</summary>
    public static bool IsReplaced(JsonItem value, ReadOnlySpan<byte> text) =>
        !value.IsPlain && text.IndexOf("\uFFFD"u8) >= 0;

    private static int MarkLengthOf(ReadOnlySpan<byte> text) => text.StartsWith("\uFEFF"u8) ? "\uFEFF"u8.Length : 0;
}

/// <summary>A time as a table stores it.</summary>
/// <param name="Micros">The microseconds since 1970. A time without a zone counts as UTC.</param>
/// <param name="HasZone">Whether the text has a zone.</param>
/// <param name="IsCut">Whether the text has a finer fraction or a leap second.</param>
public readonly record struct ParsedTime(long Micros, bool HasZone, bool IsCut);
