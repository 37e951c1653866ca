using System.Globalization;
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
    private readonly JsonTree _tree = new();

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
        if (key.Span is not [(byte)'{', ..] || Parse(key.Span) is not { } whole)
        {
            return null;
        }

        var (schema, payload) = ConnectJson.Split(whole);
        var fields = schema.Kind == JsonValueKind.Object ? FieldsOf(schema) : null;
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

        return Parse(key[_envelope.Start!.Length..^1]) is { } payload
            ? Encoding.UTF8.GetBytes(_envelope.Name + TextOf(payload, _envelope.Fields, quotesLongs: false))
            : null;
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

            var parsed = Parse(text.Span);
            NamesHash = parsed is not { Kind: JsonValueKind.Object } root ? 0
                : schema.Format == "PROTOBUF" ? KeyShape.Of(schema, key).NamesHash
                : root.Count == FieldsOf(schema)?.Count ? HashNames(root) : 0;
            return parsed is { } value
                ? Encoding.UTF8.GetBytes(TextOf(value, FieldsOf(schema), quotesLongs: schema.Format == "PROTOBUF"))
                : null;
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

    private static long HashNames(JsonItem key)
    {
        if (key.Kind != JsonValueKind.Object)
        {
            return 0;
        }

        var hash = 1L;
        foreach (var member in key)
        {
            if (member.Kind == JsonValueKind.Null)
            {
                return 0;
            }

            hash += KeyShape.HashOfName(member.Name.Content);
        }

        return hash;
    }

    private JsonItem? Parse(ReadOnlySpan<byte> key)
    {
        _tree.Trim();
        return key.Length <= MaxBytes && PlainJson.Parse(key, _tree) is { Kind: not JsonValueKind.Undefined } value
            ? value
            : null;
    }

    private bool TryLearnEnvelope(ReadOnlySpan<byte> key)
    {
        if (!key.StartsWith("{\"schema\""u8) || Parse(key) is not { } whole
            || ConnectJson.Split(whole) is not { HasStructSchema: true } envelope)
        {
            return false;
        }

        _envelope = (key[..envelope.Payload.Start].ToArray(), envelope.TypeName, FieldsOf(envelope.Schema));
        return true;
    }

    private Dictionary<string, DataType>? FieldsOf(Schema schema) => _last.Schema == schema
        ? _last.Fields
        : Remember(schema, (schema as AvroSchema)?.NewWalker() ?? (schema as JsonSchema)?.NewConnectWalker());

    private Dictionary<string, DataType>? FieldsOf(JsonItem schema)
    {
        var text = schema.Raw;
        try
        {
            return _last.Schema is byte[] known && text.SequenceEqual(known)
                ? _last.Fields
                : Remember(text.ToArray(), new JsonWalker(schema.ToElement()));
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

    private string MemberTextOf(JsonItem member, Dictionary<string, DataType>? fields, bool quotesLongs)
    {
        var quoted = JsonText.Of(member.Name, JsonForm.Sorted);
        var respelled = fields is not null && fields.TryGetValue(JsonText.Decode(member.Name.Content), out var type)
            ? Forms.Respell(quoted, type, member)
            : null;
        return $"{quoted}:{respelled ?? TextOf(member, null, quotesLongs)}";
    }

    private string TextOf(JsonItem value, Dictionary<string, DataType>? fields, bool quotesLongs)
    {
        if (value.Kind != JsonValueKind.Object)
        {
            // Protobuf's JSON has an int32 as a number, and an int64 as a string.
            return quotesLongs && value.Kind == JsonValueKind.String
                && long.TryParse(value.Content, CultureInfo.InvariantCulture, out var number)
                && number.ToString(CultureInfo.InvariantCulture) is var digits && Ascii.Equals(value.Content, digits)
                    ? digits
                    : JsonText.Of(value, JsonForm.Sorted);
        }

        var members = new string[value.Count];
        var count = 0;
        foreach (var member in value)
        {
            if (member.Kind != JsonValueKind.Null)
            {
                members[count++] = MemberTextOf(member, fields, quotesLongs);
            }
        }

        Array.Sort(members, 0, count, StringComparer.Ordinal);
        return $"{{{string.Join(',', members, 0, count)}}}";
    }
}
