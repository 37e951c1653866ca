using System.Runtime.CompilerServices;
using System.Text;
using Tansu.Codec.Records;
using Tansu.Schemas.Formats;
using Tansu.Schemas.Protobuf;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Connect;

/// <summary>The parts of a key's schema that decide whether <see cref="KeyFields"/> spells a key as before.</summary>
public sealed class KeyShape
{
    /// <summary>The levels of nested messages that count. A message may contain itself.</summary>
    private const int MaxDepth = 8;

    private static readonly ConditionalWeakTable<object, KeyShape> Known = [];

    private readonly Message? _message;

    /// <summary>A hash of each field at the top with the names of its parts, by the name in the key's text.</summary>
    private readonly Dictionary<string, long> _fields = [];

    private KeyShape(Schema schema, Framing key, object type)
    {
        _message = type as Message;
        Name = schema.TypeNameOf(key.Datum, key.IsFramed) ?? "";
        NamesType = _message is not null && Name != schema.TypeNameOf(default, isFramed: false);
        Dictionary<(Message, int), long> hashes = [];
        _message?.Fields.ForEach(field => _fields[field.JsonName] = HashOf(field, MaxDepth, hashes));
        foreach (var part in _message is null ? SchemaFormats.WalkerOf(schema, type).Type.Parts : [])
        {
            _fields[part.Name] = HashOf(part);
        }

        var names = NamesType ? Fields.Append(JsonEncoder.TypeKey) : Fields;
        FieldsHash = HashOf(names);
        NamesHash = 1 + names.Sum(name => HashOfName(Encoding.UTF8.GetBytes(name)));
    }

    /// <summary>The full name of the record or message, or the title of a JSON Schema; empty for none.</summary>
    public string Name { get; }

    /// <summary>Whether the key's text has the type's name, as with all but the first message of a file.</summary>
    public bool NamesType { get; }

    /// <summary>The names of the fields at the top, as the key's text has them.</summary>
    public IEnumerable<string> Fields => _fields.Keys;

    /// <summary>The <see cref="HashOf(IEnumerable{string})"/> of all fields.</summary>
    public long FieldsHash { get; }

    /// <summary>The <see cref="KeyFields.NamesHash"/> of a key that has all fields.</summary>
    internal long NamesHash { get; }

    /// <summary>Returns the shape of a key that fits its schema.</summary>
    public static KeyShape Of(Schema schema, Framing key) => Known.GetOrAdd(
        SchemaFormats.KeyOf(schema, key.Datum, key.IsFramed),
        static (type, own) => new(own.schema, own.key, type),
        (schema, key));

    /// <summary>An odd hash of some fields, in any order. Tables store it, so it must not change.</summary>
    public long HashOf(IEnumerable<string> fields) =>
        (2 * Combine("", fields.Select(name => _fields.GetValueOrDefault(name, Combine(name, []))))) + 1;

    /// <summary>Whether a key of this shape has Protobuf fields that its text lacks.</summary>
    public bool HasUnknownFields(Schema schema, Framing key)
    {
        if (schema is not ProtobufSchema file)
        {
            return false;
        }

        file.TypeOf(key.Datum.Span, key.IsFramed, out var start);
        return HasUnknownFields(_message!, key.Datum[start..]);
    }

    /// <summary>A name's share of <see cref="KeyFields.NamesHash"/>, which is 1 more than their sum.</summary>
    internal static long HashOfName(ReadOnlySpan<byte> name) => 2L * Crc32C.Compute(name);

    private static bool HasUnknownFields(Message message, ReadOnlyMemory<byte> bytes) => Wire.Items(bytes)
        .Any(item => message.Find(item.Number) is not { } field
            || (field.Message is { } inner && HasUnknownFields(inner, item.Bytes)));

    private static long HashOf(DataType type) => Combine(type.Name, type.Parts.Select(HashOf));

    private static long HashOf(Field field, int depth, Dictionary<(Message, int), long> hashes)
    {
        if (depth == 0 || field.Message is not { } message)
        {
            // Protobuf lets a string become bytes, whose text is in base64.
            return Combine(field.JsonName, field.Type == FieldType.Bytes ? [1] : []);
        }

        if (!hashes.TryGetValue((message, depth), out var hash))
        {
            hash = Combine("", message.Fields.Select(inner => HashOf(inner, depth - 1, hashes)));
            hashes[(message, depth)] = hash;
        }

        return Combine(field.JsonName, [hash]);
    }

    private static long Combine(string name, IEnumerable<long> parts) =>
        Crc32C.Compute([.. Encoding.UTF8.GetBytes(name), .. parts.Order().SelectMany(BitConverter.GetBytes)]);
}
