using System.Buffers.Text;
using System.Globalization;
using System.Text;
using System.Text.Json;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Protobuf;

/// <summary>Makes a message of its JSON form.</summary>
internal sealed class JsonEncoder(Message root)
{
    /// <summary>The key that names the type of a record whose message is not the first of its schema.</summary>
    public const string TypeKey = "@type";

    private readonly List<string> _path = [];

    public byte[] Encode(JsonElement value) => Encode(root, value, 1);

    private byte[] Encode(Message message, JsonElement value, int depth)
    {
        if (depth > Schema.MaxDepth)
        {
            throw Invalid($"is nested more than {Schema.MaxDepth} deep");
        }

        var bytes = new List<byte>();
        if (message.WellKnownName is { } name && AddsWellKnown(bytes, name, message, value, depth))
        {
            return [.. bytes];
        }

        var given = new HashSet<Declaration>();
        var fields = new List<(Field Field, JsonElement Value)>();
        foreach (var property in Expect(value, JsonValueKind.Object, "an object").EnumerateObject())
        {
            if (depth == 1 && property.NameEquals(TypeKey))
            {
                continue;
            }

            _path.Add(Lexer.Short(property.Name));
            var field = message.Find(property.Name) ?? throw Invalid("is not in the schema");
            if (property.Value.ValueKind != JsonValueKind.Null || TakesNull(field))
            {
                fields.Add(given.Add((Declaration?)field.Oneof ?? field)
                    ? (field, property.Value)
                    : throw Invalid("is given twice, or with another field of its oneof"));
            }

            _path.RemoveAt(_path.Count - 1);
        }

        foreach (var (field, member) in fields.OrderBy(pair => pair.Field.Number))
        {
            _path.Add(field.Name);
            AddField(bytes, field, member, depth);
            _path.RemoveAt(_path.Count - 1);
        }

        return [.. bytes];
    }

    private static bool TakesNull(Field field) =>
        field.Label != Label.Repeated && (WellKnown.IsNull(field) || field.Message?.WellKnownName == "Value");

    private bool AddsWellKnown(List<byte> bytes, string name, Message message, JsonElement value, int depth)
    {
        if (name is "Timestamp" or "Duration" && value.ValueKind != JsonValueKind.Object)
        {
            var (seconds, nanos) = WellKnown.TimeOf(name, value.ToString()) ?? throw Invalid(
                $"must be a string such as \"{(name == "Duration" ? "1.5s" : "2026-01-31T12:00:00Z")}\"");
            AddSingle(bytes, message.Fields[0], message.Fields[0].With((ulong)seconds));
            AddSingle(bytes, message.Fields[1], message.Fields[1].With((ulong)nanos));
        }
        else if (name == "FieldMask")
        {
            foreach (var path in Text(value).Split(',', StringSplitOptions.RemoveEmptyEntries))
            {
                var snake = path.Select(
                    letter => char.IsAsciiLetterUpper(letter) ? $"_{(char)(letter + 32)}" : $"{letter}");
                bytes.AddItem(message.Fields[0].With(Encoding.UTF8.GetBytes(string.Concat(snake))));
            }
        }
        else if (name == "Value")
        {
            var number = value.ValueKind switch
            {
                JsonValueKind.Null => 1,
                JsonValueKind.Number => 2,
                JsonValueKind.String => 3,
                JsonValueKind.Object => 5,
                JsonValueKind.Array => 6,
                _ => 4,
            };
            AddField(bytes, message.Find(number)!, value, depth);
        }
        else if (WellKnown.IsWrapper(name))
        {
            AddField(bytes, message.Fields[0], value, depth);
        }
        else
        {
            return false;
        }

        return true;
    }

    private void AddField(List<byte> bytes, Field field, JsonElement value, int depth)
    {
        if (field is { IsMap: true, Message: { } entry })
        {
            foreach (var property in Expect(value, JsonValueKind.Object, "an object").EnumerateObject())
            {
                var pair = new List<byte>();
                var key = entry.Find(1)!;
                pair.AddItem(key.Type == FieldType.Bool && property.Name is "true" or "false"
                    ? key.With(property.Name == "true" ? 1UL : 0)
                    : Scalar(key, property.Name));
                pair.AddItem(ItemOf(entry.Find(2)!, property.Value, depth + 1));
                bytes.AddItem(field.With(pair.ToArray()));
            }
        }
        else if (field.Label == Label.Repeated)
        {
            var packed = new List<byte>();
            foreach (var element in Expect(value, JsonValueKind.Array, "an array").EnumerateArray())
            {
                var item = ItemOf(field, element, depth);
                if (field.IsPacked)
                {
                    packed.AddNumber(item.Wire, item.Value);
                }
                else
                {
                    bytes.AddItem(item);
                }
            }

            if (packed.Count > 0)
            {
                bytes.AddItem(new(field.Number, WireType.Bytes, 0, packed.ToArray()));
            }
        }
        else
        {
            AddSingle(bytes, field, ItemOf(field, value, depth));
        }
    }

    private static void AddSingle(List<byte> bytes, Field field, Item item)
    {
        if (field.HasPresence || item is not { Value: 0, Bytes.IsEmpty: true })
        {
            bytes.AddItem(item);
        }
    }

    private Item ItemOf(Field field, JsonElement value, int depth) => (field.Type, value.ValueKind) switch
    {
        (FieldType.Message, JsonValueKind.String or JsonValueKind.Number)
            when WrittenTypes.AdviceFor(field) is { } advice =>
            field.With(WrittenTypes.MessageOf(field, value.ToString()) ?? throw Invalid($"must be {advice}")),
        (FieldType.Message or FieldType.Group, _) => field.With(Encode(field.Message!, value, depth + 1)),
        (FieldType.Bool, JsonValueKind.True or JsonValueKind.False) => field.With(value.GetBoolean() ? 1UL : 0),
        (FieldType.Enum, JsonValueKind.Null) when WellKnown.IsNull(field) => field.With(0UL),
        (FieldType.String or FieldType.Bytes, _) => Scalar(field, Text(value)),
        (_, JsonValueKind.String or JsonValueKind.Number) => Scalar(field, value.ToString()),
        _ => throw NotOfType(field),
    };

    private Item Scalar(Field field, string text)
    {
        switch (field.Type)
        {
            case FieldType.String:
                return field.With(Encoding.UTF8.GetBytes(text));
            case FieldType.Bytes:
                var url = text.Replace('+', '-').Replace('/', '_');
                return Base64Url.IsValid(url) ? field.With(Base64Url.DecodeFromChars(url))
                    : throw Invalid("must be base64");
            case FieldType.Enum when field.Enum!.Numbers.TryGetValue(text, out var number):
                return field.With((ulong)number);
            case FieldType.Float or FieldType.Double:
                var isFloat = field.Type == FieldType.Float;
                return double.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out var real)
                    && (isFloat ? (float)real : real) is var stored
                    && (text is "NaN" or "Infinity" or "-Infinity"
                        || (double.IsFinite(stored) && !Written.IsChanged(text.Trim(), stored, isFloat)))
                    ? field.With(Scalars.OfReal(field.Type, real))
                    : throw NotOfType(field);
            default:
                return Written.Unscaled(text.Trim(), 0) is { } whole
                    && Scalars.OfInteger(field.Type, Int128.CreateSaturating(whole)) is { } bits
                    ? field.With(bits)
                    : throw NotOfType(field);
        }
    }

    private string Text(JsonElement value) => Expect(value, JsonValueKind.String, "a string").GetString()!;

    private JsonElement Expect(JsonElement value, JsonValueKind kind, string wanted) =>
        value.ValueKind == kind ? value : throw Invalid($"must be {wanted}");

    private SchemaException NotOfType(Field field) => Invalid($"must be a value of {field.TypeText.TrimStart('.')}");

    private SchemaException Invalid(string reason) => new(_path.Count == 0
        ? $"message {root.FullName} {reason}"
        : $"field {string.Join('.', _path)} of {root.FullName} {reason}");
}
