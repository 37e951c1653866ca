using System.Buffers.Text;
using System.Globalization;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using Tansu.Codec;
using Tansu.Schemas.Values;

namespace Tansu.Schemas.Protobuf;

/// <summary>Makes a message of its JSON form.</summary>
/// <param name="root">The type of the message.</param>
/// <param name="bytes">Gets the message, after the bytes that it has.</param>
internal sealed class JsonEncoder(Message root, List<byte> bytes)
{
    /// <summary>The key that names the type of a record whose message is not the first of its schema.</summary>
    public const string TypeKey = "@type";

    private readonly List<string> _path = [];

    /// <summary>The given fields of all messages from the root to the current one.</summary>
    private readonly List<(Field Field, JsonElement Value)> _given = new(16);

    public void Encode(JsonElement value) => AddMessage(root, value, 1);

    private void AddMessage(Message message, JsonElement value, int depth)
    {
        if (depth > Schema.MaxDepth)
        {
            throw Invalid($"is nested more than {Schema.MaxDepth} deep");
        }

        if (message.WellKnownName is { } name && AddsWellKnown(name, message, value, depth))
        {
            return;
        }

        var first = _given.Count;
        FindFields(message, value, depth);
        for (var index = first; index < _given.Count; index++)
        {
            var (field, member) = _given[index];
            _path.Add(field.Name);
            AddField(field, member, depth);
            _path.RemoveAt(_path.Count - 1);
        }

        CollectionsMarshal.SetCount(_given, first);
    }

    // Appends an object's fields in the order of their numbers.
    private void FindFields(Message message, JsonElement value, int depth)
    {
        var first = _given.Count;
        var lastNumber = 0;

        // Rising numbers cannot repeat, so most objects need neither the set nor a sort.
        HashSet<Declaration>? seen = null;
        foreach (var property in Expect(value, JsonValueKind.Object, "an object").EnumerateObject())
        {
            var name = JsonInput.NameOf(property);
            if (depth == 1 && Ascii.Equals(name, TypeKey))
            {
                continue;
            }

            var field = message.Find(name, lastNumber + 1) ?? throw Invalid(property, "is not in the schema");
            if (property.Value.ValueKind == JsonValueKind.Null && !TakesNull(field))
            {
                continue;
            }

            if (field.Number <= lastNumber || field.Oneof is not null)
            {
                seen ??= [.. _given.Skip(first).Select(static one => one.Field)];
            }

            if (seen?.Add((Declaration?)field.Oneof ?? field) == false)
            {
                throw Invalid(property, "is given twice, or with another field of its oneof");
            }

            lastNumber = field.Number;
            _given.Add((field, property.Value));
        }

        if (seen is not null)
        {
            var given = CollectionsMarshal.AsSpan(_given)[first..];
            given.Sort(static (one, other) => one.Field.Number - other.Field.Number);
        }
    }

    private static bool TakesNull(Field field) =>
        field.Label != Label.Repeated && (WellKnown.IsNull(field) || field.Message?.WellKnownName == "Value");

    private bool AddsWellKnown(string name, Message message, JsonElement value, int depth)
    {
        if (name is "Timestamp" or "Duration" && value.ValueKind != JsonValueKind.Object)
        {
            var (seconds, nanos) = WellKnown.TimeOf(name, value.ToString()) ?? throw Invalid(
                $"must be a string such as \"{(name == "Duration" ? "1.5s" : "2026-01-31T12:00:00Z")}\"");
            AddSingle(message.Fields[0], message.Fields[0].With((ulong)seconds));
            AddSingle(message.Fields[1], message.Fields[1].With((ulong)nanos));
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
            AddField(message.Find(number)!, value, depth);
        }
        else if (WellKnown.IsWrapper(name))
        {
            AddField(message.Fields[0], value, depth);
        }
        else
        {
            return false;
        }

        return true;
    }

    private void AddField(Field field, JsonElement value, int depth)
    {
        if (field is { IsMap: true, Message: { } entry })
        {
            foreach (var property in Expect(value, JsonValueKind.Object, "an object").EnumerateObject())
            {
                var start = bytes.Open(field.Number, field.Wire);
                var key = entry.Find(1)!;
                bytes.AddItem(key.Type == FieldType.Bool && property.Name is "true" or "false"
                    ? key.With(property.Name == "true" ? 1UL : 0)
                    : Scalar(key, property.Name));
                AddValue(entry.Find(2)!, property.Value, depth + 1, keepsZero: true);
                bytes.Close(field.Number, field.Wire, start);
            }
        }
        else if (field.Label != Label.Repeated)
        {
            AddValue(field, value, depth, field.HasPresence);
        }
        else if (Expect(value, JsonValueKind.Array, "an array").GetArrayLength() > 0 && field.IsPacked)
        {
            var start = bytes.Open(field.Number, WireType.Bytes);
            foreach (var element in value.EnumerateArray())
            {
                bytes.AddNumber(field.Wire, ItemOf(field, element).Value);
            }

            bytes.Close(field.Number, WireType.Bytes, start);
        }
        else
        {
            foreach (var element in value.EnumerateArray())
            {
                AddValue(field, element, depth, keepsZero: true);
            }
        }
    }

    private void AddValue(Field field, JsonElement value, int depth, bool keepsZero)
    {
        var kind = value.ValueKind;
        if (field.Type == FieldType.String)
        {
            var text = JsonInput.TextOf(Expect(value, JsonValueKind.String, "a string"));
            if (keepsZero || !text.IsEmpty)
            {
                bytes.AddTag(field.Number, WireType.Bytes);
                bytes.AddVarint((ulong)text.Length);
                bytes.AddRange(text);
            }
        }
        else if (field.Type == FieldType.Message && kind is JsonValueKind.String or JsonValueKind.Number
            && WrittenTypes.AdviceFor(field) is { } advice)
        {
            bytes.AddItem(
                field.With(WrittenTypes.MessageOf(field, value.ToString()) ?? throw Invalid($"must be {advice}")));
        }
        else if (field.Type is FieldType.Message or FieldType.Group)
        {
            var start = bytes.Open(field.Number, field.Wire);
            AddMessage(field.Message!, value, depth + 1);
            bytes.Close(field.Number, field.Wire, start);
        }
        else if (ItemOf(field, value) is var item && (keepsZero || !IsZero(item)))
        {
            bytes.AddItem(item);
        }
    }

    private void AddSingle(Field field, Item item)
    {
        if (field.HasPresence || !IsZero(item))
        {
            bytes.AddItem(item);
        }
    }

    private static bool IsZero(in Item item) => item is { Value: 0, Bytes.IsEmpty: true };

    private Item ItemOf(Field field, JsonElement value) => (field.Type, value.ValueKind) switch
    {
        (FieldType.Bool, JsonValueKind.True or JsonValueKind.False) => field.With(value.GetBoolean() ? 1UL : 0),
        (FieldType.Enum, JsonValueKind.Null) when WellKnown.IsNull(field) => field.With(0UL),
        (FieldType.Bytes, _) => Scalar(field, Text(value)),
        (_, JsonValueKind.Number) when Plain(field, JsonMarshal.GetRawUtf8Value(value)) is { } bits => field.With(bits),
        (_, JsonValueKind.String) when Plain(field, JsonInput.TextOf(value)) is { } bits => field.With(bits),
        (_, JsonValueKind.String or JsonValueKind.Number) => Scalar(field, value.ToString()),
        _ => throw NotOfType(field),
    };

    /// <summary>The wire value of a usual number or symbol; null for a text that <see cref="Scalar"/> judges.</summary>
    private static ulong? Plain(Field field, ReadOnlySpan<byte> text)
    {
        const int MaxBytes = 32;
        if (field.Enum is { } type && JsonInput.TryFind(type.Numbers, text, out var number))
        {
            return (ulong)number;
        }

        if (text.Length > MaxBytes)
        {
            return null;
        }

        if (field.Type is not (FieldType.Float or FieldType.Double))
        {
            return Utf8Parser.TryParse(text, out long whole, out var digits) && digits == text.Length
                ? Scalars.OfInteger(field.Type, whole)
                : null;
        }

        var isFloat = field.Type == FieldType.Float;
        return Utf8Parser.TryParse(text, out double real, out var length) && length == text.Length
            && Written.IsNeverChanged(isFloat ? (float)real : real, isFloat)
            ? Scalars.OfReal(field.Type, real)
            : null;
    }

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

    private SchemaException Invalid(JsonProperty property, string reason)
    {
        _path.Add(Lexer.Short(property.Name));
        return Invalid(reason);
    }

    private SchemaException Invalid(string reason) => new(_path.Count == 0
        ? $"message {root.FullName} {reason}"
        : $"field {string.Join('.', _path)} of {root.FullName} {reason}");
}
