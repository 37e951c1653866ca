using System.Globalization;

namespace Tansu.Adapters.Stores;

/// <summary>The three parts of a <see cref="DataObjectName"/>, which take a fifth of the name's memory.</summary>
internal readonly record struct ObjectKey(long TimeMs, Guid Writer, long Number) : IComparable<ObjectKey>
{
    private const int WriterDigits = 32;

    /// <summary>Splits a name; false unless <see cref="ToName"/> gives the same name again.</summary>
    public static bool TryParse(string logName, string name, out ObjectKey key)
    {
        key = default;
        if (!DataObjectName.TryGetTime(logName, name, out var timeMs))
        {
            return false;
        }

        var rest = name.AsSpan(DataObjectName.Prefix(logName).Length + DataObjectName.TimeDigits + 1);
        if (rest.Length <= WriterDigits
            || !Guid.TryParseExact(rest[..WriterDigits], "N", out var writer)
            || !long.TryParse(rest[(WriterDigits + 1)..], NumberStyles.None, CultureInfo.InvariantCulture, out var number))
        {
            return false;
        }

        key = new ObjectKey(timeMs, writer, number);
        return key.ToName(logName) == name;
    }

    /// <summary>The object's name.</summary>
    public string ToName(string logName) => DataObjectName.Make(logName, TimeMs, Writer, Number);

    /// <summary>Orders by time, writer and number.</summary>
    public int CompareTo(ObjectKey other) =>
        (TimeMs, Writer, Number).CompareTo((other.TimeMs, other.Writer, other.Number));
}
