using System.Globalization;
using static System.Buffers.Binary.BinaryPrimitives;

namespace Tansu.Schemas.Avro;

/// <summary>Converts Avro's duration from and to ISO 8601, always with its three parts: <c>P14M3DT4.5S</c>.</summary>
internal static class AvroDuration
{
    /// <summary>The bytes of the months, the days and the milliseconds.</summary>
    public const int Size = 12;

    /// <summary>Prints a duration.</summary>
    public static string TextOf(ReadOnlySpan<byte> bytes)
    {
        var months = ReadUInt32LittleEndian(bytes);
        var days = ReadUInt32LittleEndian(bytes[4..]);
        var seconds = ReadUInt32LittleEndian(bytes[8..]) / 1000m;
        return string.Create(CultureInfo.InvariantCulture, $"P{months}M{days}DT{seconds:0.###}S");
    }

    /// <summary>Reads a duration in the printed form; null for any other text.</summary>
    public static byte[]? BytesOf(string text)
    {
        if (text.Split(['P', 'M', 'D', 'T', 'S'], 6) is not ["", var first, var second, "", var third, ""]
            || !uint.TryParse(first, out var months) || !uint.TryParse(second, out var days)
            || !decimal.TryParse(third, NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture, out var seconds)
            || seconds > uint.MaxValue / 1000m)
        {
            return null;
        }

        var bytes = new byte[Size];
        WriteUInt32LittleEndian(bytes, months);
        WriteUInt32LittleEndian(bytes.AsSpan(4), days);
        WriteUInt32LittleEndian(bytes.AsSpan(8), (uint)(seconds * 1000));
        return TextOf(bytes) == text ? bytes : null;
    }
}
