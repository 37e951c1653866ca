using System.Buffers.Text;
using System.Numerics;
using System.Text;
using System.Text.Json;
using Tansu.Schemas.Avro;
using Tansu.Schemas.Json;
using Tansu.Schemas.Values;
using static Tansu.Schemas.Connect.LogicalValues;

namespace Tansu.Schemas.Connect;

/// <summary>The JSON encodings of a key's numbers and times. Tables store these codes.</summary>
internal enum KeyEncoding
{
    Count = 1,
    Days = 2,
    Base64 = 3,
    Latin1 = 4,
    Number = 5,
    VariableBase64 = 6,
    VariableLatin1 = 7,
    Text = 8,
    Instant = 9,
}

/// <summary>The spelling of a key's field. The logical value is a decimal number: for a time, its seconds.</summary>
/// <param name="Kind">The encoding.</param>
/// <param name="Scale">The decimal places of the encoding's unit, such as 3 for milliseconds.</param>
internal readonly record struct KeyForm(KeyEncoding Kind, short Scale = 0)
{
    private const int SecondsPerDay = 86_400, NanoScale = 9;

    /// <summary>The positive number that a table stores.</summary>
    public long Code => ((long)(ushort)Scale << 8) | (long)Kind;

    public static KeyForm OfCode(long code) => new((KeyEncoding)(code & 255), (short)(code >> 8));

    /// <summary>The form of a field's value; null for a type that has only one spelling.</summary>
    public static KeyForm? Of(DataType type, JsonValueKind value) => (type.Connect?.Name, type) switch
    {
        (Debezium + "ZonedTimestamp", _) => new(KeyEncoding.Instant),
        var (name, _) when UnitOf(name) is var (kind, unitNanos) => kind == DataKind.Date
            ? new(KeyEncoding.Days)
            : new(KeyEncoding.Count, (short)(unitNanos == Milli ? 3 : unitNanos == Micro ? 6 : NanoScale)),
        (_, AvroNode { Kind: DataKind.Date }) => new(KeyEncoding.Days),
        (_, AvroNode { Kind: DataKind.Time or DataKind.Timestamp or DataKind.LocalTimestamp, Unit: var unit }) =>
            new(KeyEncoding.Count, (short)(unit == 0 ? NanoScale : unit == 1 ? 6 : 3)),
        (_, AvroNode { Source.Logical: { Kind: LogicalKind.Decimal, Size: null } number }) =>
            new(KeyEncoding.Latin1, short.CreateSaturating(number.Scale)),
        (_, { IsJson: true, Connect: { IsDecimal: true } notes }) => new(
            value == JsonValueKind.String ? KeyEncoding.Base64 : KeyEncoding.Number,
            short.CreateSaturating(notes.Scale)),
        (_, { Parts: [{ Name: "scale" }, { Name: "value" }] }) =>
            new(type is AvroNode ? KeyEncoding.VariableLatin1 : KeyEncoding.VariableBase64),
        (_, { Kind: DataKind.Int or DataKind.Long }) => new(KeyEncoding.Count),
        (null, { Kind: DataKind.Text, IsJson: false }) => new(KeyEncoding.Text),
        _ => null,
    };

    /// <summary>Spells a value of this form in another; null if it is neither a number nor a time.</summary>
    public string? Respell(JsonElement value, KeyForm target)
    {
        if (Read(value) is not { } text || Written.Number(text) is not var (unscaled, scale))
        {
            return null;
        }

        (unscaled, scale) = scale < 0 ? (unscaled * BigInteger.Pow(10, -scale), 0) : (unscaled, scale);
        for (; scale > 0 && (unscaled % 10).IsZero; scale--)
        {
            unscaled /= 10;
        }

        // The target cannot spell every value. No form uses this object, so it equals no other key.
        return Written.NumberText(unscaled.ToByteArray(isBigEndian: true), scale) is { } exact
            ? target.Write(exact, scale) ?? $$"""{"exact":"{{exact}}"}"""
            : null;
    }

    private string? Read(JsonElement value) => (Kind, value.ValueKind) switch
    {
        (KeyEncoding.Count, JsonValueKind.Number) => $"{value.GetRawText()}e{-Scale}",
        (KeyEncoding.Days, JsonValueKind.Number) when value.TryGetInt32(out var days) =>
            $"{(long)days * SecondsPerDay}",
        (KeyEncoding.Number, JsonValueKind.Number) => value.GetRawText(),
        (KeyEncoding.Base64 or KeyEncoding.Latin1, _) => Written.NumberText(BytesOf(value), Scale),
        (KeyEncoding.VariableBase64 or KeyEncoding.VariableLatin1, _)
            when int.TryParse(ConnectType.WordOf(value, "scale"), out var scale) =>
            Written.NumberText(BytesOf(ConnectType.MemberOf(value, "value")), scale),

        // The texts "07" and "7" are different keys.
        (KeyEncoding.Text, JsonValueKind.String)
            when long.TryParse(JsonText.Raw(value), out var whole) && value.ValueEquals($"{whole}") => $"{whole}",
        (KeyEncoding.Instant, JsonValueKind.String)
            when Written.Timestamp(JsonText.Decode(JsonText.Raw(value)), hasZone: true) is { } nanos => $"{nanos}e-9",
        _ => null,
    };

    private string? Write(string exact, int ownScale)
    {
        var scale = Kind switch
        {
            KeyEncoding.VariableBase64 or KeyEncoding.VariableLatin1 or KeyEncoding.Text => ownScale,
            KeyEncoding.Instant => NanoScale,
            _ => Scale,
        };
        return Written.Unscaled(exact, scale) is not { } units ? null : Kind switch
        {
            KeyEncoding.Count => $"{units}",
            KeyEncoding.Days when (units % SecondsPerDay).IsZero => $"{units / SecondsPerDay}",
            KeyEncoding.Number => Written.NumberText(units.ToByteArray(isBigEndian: true), scale),
            KeyEncoding.Base64 or KeyEncoding.Latin1 => TextOf(units),
            KeyEncoding.VariableBase64 or KeyEncoding.VariableLatin1 =>
                $$"""{"scale":{{scale}},"value":{{TextOf(units)}}}""",
            KeyEncoding.Text => JsonText.Quote(exact),
            KeyEncoding.Instant when Written.TimestampText(Int128.CreateSaturating(units)) is { } time =>
                JsonText.Quote(time + "Z"),
            _ => null,
        };
    }

    private byte[] BytesOf(JsonElement value) =>
        (value.ValueKind == JsonValueKind.String ? JsonText.Decode(JsonText.Raw(value)) : "") switch
        {
            var text when Kind is KeyEncoding.Latin1 or KeyEncoding.VariableLatin1 => Encoding.Latin1.GetBytes(text),
            var text => Base64.IsValid(text) ? Convert.FromBase64String(text) : [],
        };

    private string TextOf(BigInteger units) => JsonText.Quote(
        Kind is KeyEncoding.Latin1 or KeyEncoding.VariableLatin1
            ? Encoding.Latin1.GetString(units.ToByteArray(isBigEndian: true))
            : Convert.ToBase64String(units.ToByteArray(isBigEndian: true)));
}
