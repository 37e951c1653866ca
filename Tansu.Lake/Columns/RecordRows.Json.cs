using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using Tansu.Schemas;
using Tansu.Schemas.Connect;
using Tansu.Schemas.Formats;
using Tansu.Schemas.Json;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Columns;

// Translates JSON that has no schema in the registry. Each method leaves its row for the caller to end or undo.
public sealed partial class RecordRows
{
    /// <summary>The most times that one record adds columns. Each time reads the whole record again.</summary>
    private const int MaxGrowths = 16;

    private InferredValues? _inferred;

    /// <summary>The highest id of the columns that may be in a file.</summary>
    private int _lastStoredId;

    /// <summary>The ids of the columns whose types must not change, as partitions are made of them.</summary>
    internal HashSet<int> Pinned { get; } = [];

    private static JsonDocument? Parse(ReadOnlyMemory<byte> value) =>
        MemoryCost.OfJson(value.Span) <= Rows.MaxRowBytes ? PlainJson.Parse(value) : null;

    private RowEffect AddJson(in KafkaRecord record)
    {
        using var document = Parse(record.Value!.Value);
        try
        {
            if (document?.RootElement is { ValueKind: JsonValueKind.Object } row)
            {
                return AddInferred(record, row);
            }
        }
        catch (Exception large) when (large is SchemaException or InvalidDataException)
        {
            Rows.UndoRow();
        }

        Require(InferredValues.Unparsed, DataKind.Bytes);
        BeginRow(record);
        foreach (var slot in Rows.Root.Parts.Where((_, position) => !_own.Contains(position)))
        {
            Add(slot, slot.Column.Name == InferredValues.Unparsed ? record.Value : null);
        }

        return RowEffect.Row;
    }

    private RowEffect AddJsonChange(in KafkaRecord record)
    {
        using var document = Parse(record.Value!.Value) ?? throw new SchemaException(
            $"the value names no schema, and is no JSON that can be read in {Rows.MaxRowBytes >> 20} MiB");
        var change = ConnectJson.Split(document.RootElement);
        Source.Read(change.Payload);
        var effect = change.Payload.ValueKind == JsonValueKind.Null
            ? RowEffect.Delete
            : EffectOf(change.Operation, change.After.ValueKind == JsonValueKind.Object);
        if (effect != RowEffect.Row || change.Schema.ValueKind != JsonValueKind.Object)
        {
            return effect == RowEffect.Row ? AddInferred(record, change.After) : effect;
        }

        var schema = JsonMarshal.GetRawUtf8Value(change.Schema);
        if (_last?.Key is not string known || !Ascii.Equals(schema, known))
        {
            var text = Encoding.UTF8.GetString(schema);
            _last = _plans.GetValueOrDefault(text)
                ?? NewPlan(text, ChangeWalker.Of(change.Schema, MayBeText), 16L * text.Length);
        }

        return AddPlanned(_last, record with { Datum = JsonMarshal.GetRawUtf8Value(change.Payload).ToArray() });
    }

    private RowEffect AddInferred(in KafkaRecord record, JsonElement row)
    {
        for (var growths = 0; ; growths++)
        {
            if (_inferred is null)
            {
                Require(InferredValues.Rest, DataKind.Text);
                _inferred = new(Rows, _own);
            }

            BeginRow(record);
            var needed = _inferred.Write(row) || growths == MaxGrowths
                ? Rows.Columns
                : new Inference(_inferred.Root, id => id > _lastStoredId && !Pinned.Contains(id))
                    .Grow(Rows.Columns, dialect, row);
            if (needed == Rows.Columns)
            {
                return RowEffect.Row;
            }

            Rows.UndoRow();
            Adopt(needed);
        }
    }

    /// <summary>Adds one of the broker's own columns, unless the table has it.</summary>
    private void Require(string name, DataKind kind, params Column[] parts)
    {
        var (all, id) = (Rows.Columns.All, Rows.Columns.LastId + 1);
        if (all.FirstOrDefault(column => column.Name == name) is not { } found)
        {
            Column[] numbered = [.. parts.Select((part, index) => part with { Id = id + 1 + index })];
            Adopt(new([.. all, new(id, name, kind, numbered)], id + parts.Length));
        }
        else if (found.Kind != kind
            || !found.Parts.Select(part => part.Kind).SequenceEqual(parts.Select(part => part.Kind)))
        {
            throw new LakeException($"another program has added the column {name}, which the broker needs: drop it");
        }
    }
}
