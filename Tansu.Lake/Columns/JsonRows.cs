using System.Buffers;
using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Unicode;
using Tansu.Codec.Text;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Columns;

/// <summary>Converts between rows and JSON, the form of the actions in Delta's checkpoints.</summary>
/// <param name="rows">The rows.</param>
/// <param name="isForPeople">Whether dates, timestamps and bytes are readable, and long values are cut.</param>
internal sealed class JsonRows(Rows rows, bool isForPeople = false)
{
    /// <summary>The bytes of a value that people see, and the length of a row after which lists end early.</summary>
    private const int ShownValueBytes = 200, ShownRowBytes = 16 << 10;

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

    public IEnumerable<JsonObject> Read() => Texts().Select(text => Parse(text.Span));

    /// <summary>The UTF-8 of each row, which is valid until the next.</summary>
    public IEnumerable<ReadOnlyMemory<byte>> Texts()
    {
        var buffer = new ArrayBufferWriter<byte>();
        for (var row = 0; row < rows.Count; row++)
        {
            buffer.ResetWrittenCount();
            yield return JsonOutput.Into(buffer, json => WriteParts(rows.Root, json), JsonOutput.Relaxed)
                .WrittenMemory;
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
            throw new InvalidDataException("a map has a duplicate key", wrong);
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

    private static string Shown(ReadOnlySpan<byte> value)
    {
        var start = value[..Math.Min(value.Length, ShownValueBytes)];
        return (Utf8.IsValid(value) ? Encoding.UTF8.GetString(start) : "0x" + Convert.ToHexStringLower(start))
            + (start.Length < value.Length ? "..." : "");
    }

    private static object Shown(Leaf leaf, int index) => leaf.Column.Kind switch
    {
        DataKind.Text or DataKind.Bytes => Shown(leaf.BytesAt(index)),
        DataKind.Date => Shown(leaf.Numbers[index] * TimeSpan.MicrosecondsPerDay, "yyyy-MM-dd"),
        DataKind.Timestamp => Shown(leaf.Numbers[index], "yyyy-MM-ddTHH:mm:ss.FFFFFFK"),
        DataKind.LocalTimestamp => Shown(leaf.Numbers[index], "yyyy-MM-ddTHH:mm:ss.FFFFFF"),
        _ => leaf.BoxedAt(index),
    };

    private static string Shown(long microseconds, string format) => DateTime.UnixEpoch
        .AddTicks(microseconds * TimeSpan.TicksPerMicrosecond).ToString(format, CultureInfo.InvariantCulture);

    private static string TextOf(Leaf leaf, object value) => value switch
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

    private object NextValue(Leaf leaf)
    {
        _cursors[leaf].Level++;
        var index = _cursors[leaf].Value++;
        return isForPeople ? Shown(leaf, index) : leaf.BoxedAt(index);
    }

    private void Write(Slot slot, Utf8JsonWriter json)
    {
        if (Skips(slot, slot.Level))
        {
            json.WriteNullValue();
        }
        else if (slot is Leaf leaf)
        {
            var value = NextValue(leaf);
            var text = TextOf(leaf, value);
            if (value is string or byte[] || text is "NaN" or "Infinity" or "-Infinity")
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
            for (var goesOn = !Skips(group, group.InnerLevel); goesOn; goesOn = GoesOn(group, json))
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

        for (var goesOn = group.IsRepeated && !Skips(group, group.InnerLevel); goesOn; goesOn = GoesOn(group, json))
        {
            json.WritePropertyName(group.Parts[0] is Leaf key && !Skips(key, key.Level)
                ? TextOf(key, NextValue(key))
                : throw new InvalidDataException("a map has a key that is null or nested"));
            Write(group.Parts[1], json);
        }

        json.WriteEndObject();
    }

    private bool GoesOn(Group group, Utf8JsonWriter json)
    {
        foreach (var leaf in isForPeople && json.BytesCommitted + json.BytesPending > ShownRowBytes ? group.Leaves : [])
        {
            for (var cursor = _cursors[leaf]; NextRepetition(leaf) >= group.InnerDepth; cursor.Level++)
            {
                cursor.Value += leaf.Levels[cursor.Level] == leaf.Level ? 1 : 0;
            }
        }

        return NextRepetition(group.Leaves[0]) == group.InnerDepth;
    }

    private int NextRepetition(Leaf leaf) => leaf.Repetitions[_cursors[leaf].Level..] is [var next, ..] ? next : 0;

    private sealed class Cursor
    {
        public int Level { get; set; }

        public int Value { get; set; }
    }
}
