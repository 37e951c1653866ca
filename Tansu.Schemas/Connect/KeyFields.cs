using System.Globalization;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using Tansu.Schemas.Avro;
using Tansu.Schemas.Json;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Connect;

/// <summary>Writes a key's fields as JSON that does not depend on the version of its schema. For one thread.</summary>
/// <remarks>Tables find their rows by this text, so its form must never change.</remarks>
public sealed class KeyFields
{
    /// <summary>The longest key whose fields are read, both as it was sent and as JSON.</summary>
    private const int MaxBytes = 64 << 10;

    private readonly JsonBuffer _buffer = new();

    /// <summary>The schema of the last key, or the bytes of its part <c>schema</c>, with its fields.</summary>
    private (object? Schema, Dictionary<string, DataType>? Fields) _last;

    /// <summary>The last envelope up to its payload, with its schema's name and fields.</summary>
    private (byte[]? Start, string Name, Dictionary<string, DataType>? Fields) _envelope;

    /// <summary>The forms in which the table spells its keys.</summary>
    public KeyForms Forms { get; } = new();

    /// <summary>An odd hash of the field names of the last decoded key; 0 if the key may have left one out.</summary>
    public long NamesHash { get; private set; }

    /// <summary>The fields of a key by Kafka Connect's JsonConverter; null unless it is a JSON object.</summary>
    public byte[]? OfJson(ReadOnlyMemory<byte> key)
    {
        using var document = key.Span is [(byte)'{', ..] and { Length: <= MaxBytes } ? PlainJson.Parse(key) : null;
        if (document is null)
        {
            return null;
        }

        var (schema, payload) = ConnectJson.Split(document.RootElement);
        var fields = schema.ValueKind == JsonValueKind.Object ? FieldsOf(schema) : null;
        NamesHash = HashNames(payload);
        return Encoding.UTF8.GetBytes(TextOf(payload, fields, quotesLongs: false));
    }

    /// <summary>The schema's name and the fields of a key in Connect's envelope; null for any other key.</summary>
    /// <remarks>The name keeps the keys of several source tables apart.</remarks>
    public byte[]? OfEnvelope(ReadOnlySpan<byte> key)
    {
        if (key is not ([.., (byte)'}'] and { Length: <= MaxBytes })
            || !((_envelope.Start is { } start && key.StartsWith(start)) || TryLearnEnvelope(key)))
        {
            return null;
        }

        using var payload = PlainJson.Parse(key[_envelope.Start!.Length..^1].ToArray());
        return payload is null
            ? null
            : Encoding.UTF8.GetBytes(_envelope.Name + TextOf(payload.RootElement, _envelope.Fields, false));
    }

    /// <summary>The fields of a key that names its schema; null if it does not fit.</summary>
    public byte[]? Of(Schema schema, Framing key)
    {
        try
        {
            var text = key.Datum;
            if (schema is not JsonSchema && text.Length <= MaxBytes)
            {
                using var json = _buffer.Begin();
                schema.Decode(key.Datum, key.IsFramed, json);
                json.Flush();
                text = _buffer.Written;
            }

            using var document = text.Length <= MaxBytes ? PlainJson.Parse(text) : null;
            NamesHash = document?.RootElement is not { ValueKind: JsonValueKind.Object } root ? 0
                : schema.Format == "PROTOBUF" ? KeyShape.Of(schema, key).NamesHash
                : root.GetPropertyCount() == FieldsOf(schema)?.Count ? HashNames(root) : 0;
            return document is null
                ? null
                : Encoding.UTF8.GetBytes(
                    TextOf(document.RootElement, FieldsOf(schema), quotesLongs: schema.Format == "PROTOBUF"));
        }
        catch (SchemaException)
        {
            return null;
        }
        finally
        {
            _buffer.Trim();
        }
    }

    private static long HashNames(JsonElement key)
    {
        if (key.ValueKind != JsonValueKind.Object)
        {
            return 0;
        }

        var hash = 1L;
        foreach (var member in key.EnumerateObject())
        {
            if (member.Value.ValueKind == JsonValueKind.Null)
            {
                return 0;
            }

            hash += KeyShape.HashOfName(JsonMarshal.GetRawUtf8PropertyName(member));
        }

        return hash;
    }

    private bool TryLearnEnvelope(ReadOnlySpan<byte> key)
    {
        var bytes = key.StartsWith("{\"schema\""u8) ? key.ToArray() : null;
        using var document = bytes is null ? null : PlainJson.Parse(bytes);
        if (document is null || ConnectJson.Split(document.RootElement) is not { HasStructSchema: true } envelope
            || !bytes.AsSpan().Overlaps(JsonMarshal.GetRawUtf8Value(envelope.Payload), out var length))
        {
            return false;
        }

        _envelope = (key[..length].ToArray(), ConnectType.WordOf(envelope.Schema, "name"), FieldsOf(envelope.Schema));
        return true;
    }

    private Dictionary<string, DataType>? FieldsOf(Schema schema) => _last.Schema == schema
        ? _last.Fields
        : Remember(schema, (schema as AvroSchema)?.NewWalker() ?? (schema as JsonSchema)?.NewConnectWalker());

    private Dictionary<string, DataType>? FieldsOf(JsonElement schema)
    {
        var text = JsonMarshal.GetRawUtf8Value(schema);
        try
        {
            return _last.Schema is byte[] known && text.SequenceEqual(known)
                ? _last.Fields
                : Remember(text.ToArray(), new JsonWalker(schema));
        }
        catch (SchemaException)
        {
            return Remember(text.ToArray(), null);
        }
    }

    private Dictionary<string, DataType>? Remember(object schema, DatumWalker? walker)
    {
        _last = (schema, walker?.Type.Parts.DistinctBy(part => part.Name).ToDictionary(part => part.Name));
        return _last.Fields;
    }

    private string TextOf(JsonProperty member, Dictionary<string, DataType>? fields, bool quotesLongs)
    {
        var name = JsonText.Decode(JsonMarshal.GetRawUtf8PropertyName(member));
        var quoted = JsonText.Quote(name);
        var respelled = fields?.GetValueOrDefault(name) is { } type ? Forms.Respell(quoted, type, member.Value) : null;
        return $"{quoted}:{respelled ?? TextOf(member.Value, null, quotesLongs)}";
    }

    // Protobuf's JSON has an int32 as a number, and an int64 as a string.
    private string TextOf(JsonElement value, Dictionary<string, DataType>? fields, bool quotesLongs) =>
        value.ValueKind switch
        {
            JsonValueKind.Object => "{" + string.Join(',', value.EnumerateObject()
                .Where(member => member.Value.ValueKind != JsonValueKind.Null)
                .Select(member => TextOf(member, fields, quotesLongs))
                .Order(StringComparer.Ordinal)) + "}",
            JsonValueKind.String when quotesLongs
                && long.TryParse(JsonText.Raw(value), CultureInfo.InvariantCulture, out var number)
                && number.ToString(CultureInfo.InvariantCulture) is var digits && value.ValueEquals(digits) => digits,
            _ => JsonText.Of(value, JsonForm.Sorted),
        };
}
