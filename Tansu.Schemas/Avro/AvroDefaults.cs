using System.Globalization;
using System.Text.Json;

namespace Tansu.Schemas.Avro;

/// <summary>Judges the defaults of fields as Java's Avro 1.12 does: by the kinds of their JSON values.</summary>
internal sealed class AvroDefaults
{
    /// <summary>The steps that are left. Nested unions multiply the work, so defaults beyond this limit pass.</summary>
    private int _steps = 2_000_000;

    /// <summary>Names the first field whose default does not fit its type; null if all fit.</summary>
    public string? ProblemOf(IEnumerable<AvroType> types) => (
        from type in types
        from field in type.Fields
        where field.Default is { } value && !Fits(field.Type, value)
        select $"the default {AvroType.Brief(field.Default!.Value.GetRawText())} of the field "
            + $"{type.FullName}.{field.Name} is not a valid {field.Type}: change it, or make the type a union that "
            + "includes it").FirstOrDefault();

    private bool Fits(AvroType type, JsonElement value) => --_steps < 0 || (type.Kind, value.ValueKind) switch
    {
        (AvroKind.Union, _) => Array.Exists(type.Parts, branch => Fits(branch, value)),
        (AvroKind.Null, JsonValueKind.Null) or (AvroKind.Boolean, JsonValueKind.True or JsonValueKind.False) => true,
        (AvroKind.Int, JsonValueKind.Number) => value.TryGetInt32(out _),
        (AvroKind.Long, JsonValueKind.Number) => value.TryGetInt64(out _),
        (AvroKind.Float or AvroKind.Double, JsonValueKind.Number) => true,
        (AvroKind.Float or AvroKind.Double, JsonValueKind.String) => IsNumber(value.GetRawText().Trim('"')),
        (AvroKind.String or AvroKind.Bytes or AvroKind.Enum or AvroKind.Fixed, JsonValueKind.String) => true,
        (AvroKind.Array, JsonValueKind.Array) => value.EnumerateArray().All(item => Fits(type.Parts[0], item)),
        (AvroKind.Map, JsonValueKind.Object) => value.EnumerateObject().All(entry => Fits(type.Parts[0], entry.Value)),
        (AvroKind.Record, JsonValueKind.Object) => Array.TrueForAll(type.Fields, field => Has(value, field)),
        _ => false,
    };

    private bool IsNumber(string text)
    {
        _steps -= text.Length;
        return double.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out _);
    }

    private bool Has(JsonElement record, AvroField field) =>
        _steps < 0 || (_steps -= 1 + record.GetPropertyCount()) < 0
        || (record.TryGetProperty(field.Name, out var value) ? Fits(field.Type, value) : field.Default is not null);
}
