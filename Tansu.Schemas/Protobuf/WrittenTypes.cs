using System.Globalization;
using System.Numerics;
using System.Text;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Protobuf;

/// <summary>Texts for the common decimals, dates and times, which Protobuf's own JSON has only as objects.</summary>
internal static class WrittenTypes
{
    private const string ConfluentDecimal = "confluent.type.Decimal", GoogleDecimal = "google.type.Decimal";
    private const string Date = "google.type.Date", Time = "google.type.TimeOfDay";

    /// <summary>Says how to write the value of a field; null if its type has no text.</summary>
    public static string? AdviceFor(Field field) => NameOf(field) switch
    {
        ConfluentDecimal or GoogleDecimal => "a number such as \"4.50\", within the field's precision and scale",
        Date => "a date such as \"2026-01-31\"",
        Time => "a time such as \"12:30:45\"",
        _ => null,
    };

    /// <summary>Makes the message that a text stands for; null if there is none.</summary>
    public static byte[]? MessageOf(Field field, string text)
    {
        var parts = field.Message!.Fields;
        Item[]? items = NameOf(field) switch
        {
            ConfluentDecimal => DecimalOf(field, text),
            GoogleDecimal when Written.Number(text) is not null => [parts[0].With(Encoding.UTF8.GetBytes(text))],
            Date when Written.Date(text) is { } date => Numbers(date.Year, date.Month, date.Day),
            Time when Written.Time(text) is { } nanos && nanos / Written.NanosPerSecond is var seconds =>
                Numbers(seconds / 3600, seconds / 60 % 60, seconds % 60, nanos % Written.NanosPerSecond),
            _ => null,
        };
        var bytes = new List<byte>();
        foreach (var item in (items ?? []).Where(static item => item is not { Value: 0, Bytes.IsEmpty: true }))
        {
            bytes.AddItem(item);
        }

        return items is null ? null : [.. bytes];

        Item[] Numbers(params long[] numbers) =>
            [.. numbers.Select((number, index) => parts[index].With((ulong)number))];
    }

    /// <summary>Prints a message; null if its type has no text, or its value is out of range.</summary>
    /// <param name="field">The field with the message.</param>
    /// <param name="partOf">Finds a field of the message by its number.</param>
    public static string? TextOf(Field field, Func<int, Item> partOf)
    {
        int Part(int number) => (int)partOf(number).Value;
        return NameOf(field) switch
        {
            ConfluentDecimal => Written.NumberText(partOf(1).Bytes.Span, Part(3)),
            GoogleDecimal when partOf(1).Text is var text && Written.Number(text) is not null => text,
            Date when string.Create(CultureInfo.InvariantCulture, $"{Part(1):D4}-{Part(2):D2}-{Part(3):D2}") is var text
                && Written.Date(text) is not null => text,
            Time when (Part(1), Part(2), Part(3), Part(4))
                is ( >= 0 and < 24, >= 0 and < 60, >= 0 and < 60, >= 0 and < 1_000_000_000) =>
                Written.TimeText((((Part(1) * 3600L) + (Part(2) * 60) + Part(3)) * Written.NanosPerSecond) + Part(4)),
            _ => null,
        };
    }

    // Serializers may register their own copy of a file, so a type counts by its name and its fields.
    private static string? NameOf(Field field) => field.Message is { } message && message.FullName switch
    {
        ConfluentDecimal => Has(message, FieldType.Bytes, FieldType.UInt32, FieldType.Int32),
        GoogleDecimal => Has(message, FieldType.String),
        Date => Has(message, FieldType.Int32, FieldType.Int32, FieldType.Int32),
        Time => Has(message, FieldType.Int32, FieldType.Int32, FieldType.Int32, FieldType.Int32),
        _ => false,
    } ? message.FullName : null;

    private static bool Has(Message message, params FieldType[] types) =>
        message.Fields.Select(static one => (one.Number, one.Type, one.Label == Label.Repeated))
            .SequenceEqual(types.Select(static (type, index) => (index + 1, type, false)));

    // Readers such as Kafka Connect expect the scale that the field's option names.
    private static Item[]? DecimalOf(Field field, string text)
    {
        var (parts, precision) = (field.Message!.Fields, ProtobufNode.Parameter(field, "precision"));
        var scale = ProtobufNode.Parameter(field, "scale")
            ?? (precision is null ? Written.Number(text)?.Scale : 0) ?? 0;
        return Written.Unscaled(text, scale) is BigInteger unscaled && Written.DigitsOf(unscaled) is var digits
            && !(digits > precision)
            ? [
                parts[0].With(unscaled.ToByteArray(isUnsigned: false, isBigEndian: true)),
                parts[1].With((ulong)digits),
                parts[2].With((ulong)scale),
            ]
            : null;
    }
}
