using System.Numerics;
using System.Text;
using System.Text.Json;
using Tansu.Codec;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Avro;

/// <summary>The meanings that logical types give to Avro's numbers and bytes.</summary>
internal enum LogicalKind
{
    Date,
    Time,
    Timestamp,
    LocalTimestamp,
    Decimal,

    /// <summary>A decimal whose bytes also have its scale (Avro 1.12).</summary>
    BigDecimal,
    Uuid,

    /// <summary>Months, days and milliseconds.</summary>
    Duration,

    /// <summary>Bytes that have no text here: a duration or a decimal whose type is invalid.</summary>
    Opaque,
}

/// <summary>A logical type, and its values as people write them.</summary>
/// <param name="Kind">The meaning.</param>
/// <param name="UnitNanos">The unit of a time or timestamp.</param>
/// <param name="Precision">The most digits of a decimal.</param>
/// <param name="Scale">The digits after a decimal's point.</param>
/// <param name="Size">The length of a fixed; null for other types.</param>
internal sealed record AvroLogical(
    LogicalKind Kind, long UnitNanos = 1, int Precision = 0, int Scale = 0, int? Size = null)
{
    private const long Milli = 1_000_000, Micro = 1000;

    /// <summary>The length of <c>\u0041</c>.</summary>
    private const int EscapeLength = 6;

    /// <summary>Whether the bytes are the digits of a decimal.</summary>
    public bool IsDecimal => Kind is LogicalKind.Decimal or LogicalKind.BigDecimal;

    /// <summary>Says how to write a value.</summary>
    public string Advice => Kind switch
    {
        LogicalKind.Date => "write a date such as \"2026-01-31\"",
        LogicalKind.Time => $"write a time such as \"12:30:45{Fraction}\", with no additional digits",
        LogicalKind.Timestamp =>
            $"write a time with its zone, such as \"2026-01-31T12:30:45{Fraction}Z\", with no additional digits",
        LogicalKind.LocalTimestamp =>
            $"write a time without a zone, such as \"2026-01-31T12:30:45{Fraction}\", with no additional digits",
        LogicalKind.Decimal =>
            $"write a number with at most {Precision - Scale} digits before the decimal point and {Scale} after it",
        LogicalKind.BigDecimal => "write a number such as 4.50",
        LogicalKind.Uuid => "write a UUID such as \"123e4567-e89b-12d3-a456-426614174000\"",
        LogicalKind.Duration => "write months, days and seconds, such as \"P14M3DT4.5S\"",
        _ => "a type without a valid precision, scale or size accepts only bytes: write each as \\u00XX",
    };

    private string Fraction => Written.Fraction((int)(123_456_789 / UnitNanos * UnitNanos));

    /// <summary>Finds the logical type of a type; null if it has none that changes the form of its values.</summary>
    public static AvroLogical? Of(AvroType type)
    {
        var (name, size) = (Property(type, "logicalType"), type.Kind == AvroKind.Fixed ? type.Size : (int?)null);
        return (type.Kind, name.ValueKind == JsonValueKind.String ? name.GetRawText()[1..^1] : "") switch
        {
            (AvroKind.Int, "date") => new(LogicalKind.Date),
            (AvroKind.Int, "time-millis") => new(LogicalKind.Time, Milli),
            (AvroKind.Long, "time-micros") => new(LogicalKind.Time, Micro),
            (AvroKind.Long, "timestamp-millis") => new(LogicalKind.Timestamp, Milli),
            (AvroKind.Long, "timestamp-micros") => new(LogicalKind.Timestamp, Micro),
            (AvroKind.Long, "timestamp-nanos") => new(LogicalKind.Timestamp),
            (AvroKind.Long, "local-timestamp-millis") => new(LogicalKind.LocalTimestamp, Milli),
            (AvroKind.Long, "local-timestamp-micros") => new(LogicalKind.LocalTimestamp, Micro),
            (AvroKind.Long, "local-timestamp-nanos") => new(LogicalKind.LocalTimestamp),
            (AvroKind.Bytes or AvroKind.Fixed, "decimal")
                when (Digits(type, "precision"), Digits(type, "scale")) is ( > 0 and var precision, >= 0 and var scale)
                    && scale <= precision => new(LogicalKind.Decimal, Precision: precision, Scale: scale, Size: size),
            (AvroKind.Bytes, "big-decimal") => new(LogicalKind.BigDecimal),
            (AvroKind.Fixed, "uuid") when size == 16 => new(LogicalKind.Uuid),
            (AvroKind.Fixed, "duration") when size == AvroDuration.Size => new(LogicalKind.Duration),
            (AvroKind.Bytes or AvroKind.Fixed, "decimal" or "duration") => new(LogicalKind.Opaque),
            _ => null,
        };
    }

    /// <summary>Whether a JSON string has an escape for each character, which marks it as bytes.</summary>
    public static bool IsEscaped(ReadOnlySpan<byte> json, string text) =>
        text is not "" && json.Length == 2 + (EscapeLength * text.Length);

    /// <summary>Makes the JSON string that <see cref="IsEscaped"/>.</summary>
    public static string Escaped(string text) =>
        $"\"{string.Concat(text.Select(static letter => $"\\u{(int)letter:X4}"))}\"";

    /// <summary>
    /// Whether a string was more likely typed by a person than printed for bytes, such as "4.50", "4,50" or "n/a".
    /// Avro's JSON has one character for each byte, so any such string also means some bytes.
    /// </summary>
    public bool LooksWritten(string text) => Kind == LogicalKind.Uuid
        ? text.Length != 16
        : !text.AsSpan().Trim("£¥\u00A0").ContainsAnyExceptInRange(' ', '~')
            && (text.Length is 0 or > 2 || text.AsSpan().ContainsAnyInRange('0', '9'));

    /// <summary>Whether a number in quotes is also the bytes of a decimal. Digits around a point never count.</summary>
    public bool IsAmbiguous(string text) => Kind == LogicalKind.Decimal
        && Written.Number(text) is not null
        && !(text.Split('.') is [[.., >= '0' and <= '9'], [>= '0' and <= '9', ..]])
        && text.Length == (Size ?? text.Length)
        && Written.DigitsOf(new BigInteger(Encoding.Latin1.GetBytes(text), isUnsigned: false, isBigEndian: true))
            <= Precision;

    /// <summary>Reads a date or a time; null if the type has no such value.</summary>
    public long? NumberOf(string text)
    {
        Int128? read = Kind switch
        {
            LogicalKind.Date => Written.Days(text),
            LogicalKind.Time => Written.Time(text),
            _ => Written.Timestamp(text, hasZone: Kind == LogicalKind.Timestamp),
        };
        return read is { } whole && whole % UnitNanos == 0 && whole / UnitNanos is var number && number == (long)number
            ? (long)number
            : null;
    }

    /// <summary>Reads a decimal, a duration or a UUID; null if the type has no such value.</summary>
    public byte[]? BytesOf(string text)
    {
        switch (Kind)
        {
            case LogicalKind.Uuid when Guid.TryParseExact(text, "D", out var uuid)
                || Guid.TryParseExact(text, "N", out uuid):
                return uuid.ToByteArray(bigEndian: true);
            case LogicalKind.Decimal when Written.Unscaled(text, Scale) is { } unscaled
                && Written.DigitsOf(unscaled) <= Precision:
                var least = unscaled.ToByteArray(isUnsigned: false, isBigEndian: true);
                var padding = (Size ?? least.Length) - least.Length;
                return padding is < 0 or > Written.MaxDigits
                    ? null
                    : [.. Enumerable.Repeat((byte)(unscaled.Sign < 0 ? 0xFF : 0), padding), .. least];
            case LogicalKind.BigDecimal when Written.Number(text) is var (digits, scale):
                var bytes = new List<byte>();
                bytes.AddVarint(Varint.ToZigZag(digits.GetByteCount()));
                bytes.AddRange(digits.ToByteArray(isUnsigned: false, isBigEndian: true));
                bytes.AddVarint(Varint.ToZigZag(scale));
                return [.. bytes];
            case LogicalKind.Duration:
                return AvroDuration.BytesOf(text);
            default:
                return null;
        }
    }

    /// <summary>Prints a date or a time; null if it is out of range.</summary>
    public string? TextOf(long number) => Kind switch
    {
        LogicalKind.Date => Written.DateText(number),
        LogicalKind.Time => Written.TimeText((Int128)number * UnitNanos),
        _ => Written.TimestampText((Int128)number * UnitNanos) is { } text
            ? text + (Kind == LogicalKind.Timestamp ? "Z" : "")
            : null,
    };

    /// <summary>Prints a decimal, a duration or a UUID; null if the bytes are none.</summary>
    public string? TextOf(ReadOnlySpan<byte> bytes) => Kind switch
    {
        LogicalKind.Uuid => new Guid(bytes, bigEndian: true).ToString(),
        LogicalKind.Decimal => Written.NumberText(bytes, Scale),
        LogicalKind.BigDecimal => AvroReader.BigDecimalText(bytes),
        LogicalKind.Duration => AvroDuration.TextOf(bytes),
        _ => null,
    };

    private static JsonElement Property(AvroType type, string key) =>
        type.Source.ValueKind == JsonValueKind.Object && type.Source.TryGetProperty(key, out var value)
            ? value
            : default;

    private static int Digits(AvroType type, string key) => Property(type, key) switch
    {
        { ValueKind: JsonValueKind.Undefined } => 0,
        { ValueKind: JsonValueKind.Number } number when number.TryGetInt32(out var digits) => digits,
        _ => -1,
    };
}
