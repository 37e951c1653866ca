using System.Buffers;
using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Tansu.Codec.Text;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Columns;

/// <summary>Converts between rows and JSON, the form of the actions in Delta's checkpoints.</summary>
internal sealed class JsonRows(Rows rows)
{
    private static readonly JsonDocumentOptions Strict = new() { AllowDuplicateProperties = false, MaxDepth = 128 };

    private readonly Dictionary<Leaf, Cursor> _cursors = rows.Root.Leaves.ToDictionary(leaf => leaf, _ => new Cursor());

    public static void Add(Slot slot, JsonElement value)
    {
        switch (slot.Column.Kind)
        {
            case var _ when value.ValueKind is JsonValueKind.Null or JsonValueKind.Undefined: slot.Null(); break;
            case DataKind.Boolean: slot.Number(value.GetBoolean() ? 1 : 0); break;
            case DataKind.Int or DataKind.Date: slot.Number(value.GetInt32()); break;
            case DataKind.Float or DataKind.Double: slot.Real(value.GetDouble()); break;
            case DataKind.Text: slot.Bytes(Encoding.UTF8.GetBytes(value.GetString()!)); break;
            case DataKind.Bytes: slot.Bytes(value.GetBytesFromBase64()); break;
            case DataKind.Decimal: throw new FormatException("decimals are not read from JSON");
            case >= DataKind.Struct: AddParts((Group)slot, value); break;
            default: slot.Number(value.GetInt64()); break;
        }
    }

    public IEnumerable<JsonObject> Read()
    {
        var buffer = new ArrayBufferWriter<byte>();
        for (var row = 0; row < rows.Count; row++)
        {
            buffer.ResetWrittenCount();
            yield return Parse(JsonOutput.Into(buffer, json => WriteParts(rows.Root, json)).WrittenSpan);
        }
    }

    private static JsonObject Parse(ReadOnlySpan<byte> text)
    {
        try
        {
            return JsonNode.Parse(text, documentOptions: Strict)!.AsObject();
        }
        catch (JsonException wrong)
        {
            throw new InvalidDataException("a map has a key twice", wrong);
        }
    }

    private static void AddParts(Group group, JsonElement value)
    {
        group.Begin();
        if (group.Column.Kind == DataKind.Struct)
        {
            foreach (var (index, part) in group.Column.Parts.Index())
            {
                Add((Slot)group.Part(index), value.TryGetProperty(part.Name, out var inner) ? inner : default);
            }
        }
        else if (group.Column.Kind == DataKind.List)
        {
            foreach (var element in value.EnumerateArray())
            {
                Add((Slot)group.Part(0), element);
            }
        }
        else
        {
            foreach (var entry in value.EnumerateObject())
            {
                group.Part(0).Bytes(Encoding.UTF8.GetBytes(entry.Name));
                Add((Slot)group.Part(1), entry.Value);
            }
        }

        group.End();
    }

    private static string TextOf(Leaf leaf, int index) => leaf.BoxedAt(index) switch
    {
        bool flag => flag ? "true" : "false",
        byte[] bytes => Convert.ToBase64String(bytes),
        Int128 unscaled => Decimals.TextOf(unscaled, leaf.Column.Scale),
        var other => Convert.ToString(other, CultureInfo.InvariantCulture)!,
    };

    /// <summary>Whether the next level of a slot is below this one. If so, it is consumed.</summary>
    private bool Skips(Slot slot, int level)
    {
        var leaves = slot.Leaves;
        var skips = leaves[0].Levels[_cursors[leaves[0]].Level] < level;
        foreach (var leaf in skips ? leaves : [])
        {
            _cursors[leaf].Level++;
        }

        return skips;
    }

    private int NextValue(Leaf leaf)
    {
        _cursors[leaf].Level++;
        return _cursors[leaf].Value++;
    }

    private void Write(Slot slot, Utf8JsonWriter json)
    {
        if (Skips(slot, slot.Level))
        {
            json.WriteNullValue();
        }
        else if (slot is Leaf leaf)
        {
            var text = TextOf(leaf, NextValue(leaf));
            if (leaf.Column.Kind is DataKind.Text or DataKind.Bytes || text is "NaN" or "Infinity" or "-Infinity")
            {
                json.WriteStringValue(text);
            }
            else
            {
                json.WriteRawValue(text);
            }
        }
        else
        {
            WriteParts((Group)slot, json);
        }
    }

    private void WriteParts(Group group, Utf8JsonWriter json)
    {
        if (group.Column.Kind == DataKind.List)
        {
            json.WriteStartArray();
            for (var goesOn = !Skips(group, group.InnerLevel); goesOn; goesOn = GoesOn(group))
            {
                Write(group.Parts[0], json);
            }

            json.WriteEndArray();
            return;
        }

        json.WriteStartObject();
        foreach (var part in group.IsRepeated ? [] : group.Parts.Where(part => !Skips(part, part.Level)))
        {
            json.WritePropertyName(part.Column.Name);
            Write(part, json);
        }

        for (var goesOn = group.IsRepeated && !Skips(group, group.InnerLevel); goesOn; goesOn = GoesOn(group))
        {
            json.WritePropertyName(group.Parts[0] is Leaf key && !Skips(key, key.Level)
                ? TextOf(key, NextValue(key))
                : throw new InvalidDataException("a map has a key that is null or nested"));
            Write(group.Parts[1], json);
        }

        json.WriteEndObject();
    }

    private bool GoesOn(Group group) =>
        group.Leaves[0].Repetitions[_cursors[group.Leaves[0]].Level..] is [var next, ..] && next == group.InnerDepth;

    private sealed class Cursor
    {
        public int Level { get; set; }

        public int Value { get; set; }
    }
}
