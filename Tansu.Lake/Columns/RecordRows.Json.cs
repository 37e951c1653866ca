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

    /// <summary>A text up to this length is within a row's memory, even if it has only brackets.</summary>
    private const int SmallJsonBytes = Rows.MaxRowBytes / 128;

    private const string NoFields = "tansu.lake.exclude cannot apply to a value that is not split into fields: "
        + "give it a schema, or send a JSON object and set tansu.lake.schema=infer";

    private readonly JsonTree _tree = new();
    private InferredValues? _inferred;
    private bool? _hasEnvelopeColumns;

    /// <summary>The highest id of the columns that may be in a file.</summary>
    private int _lastStoredId;

    /// <summary>The ids of the columns whose types must not change, as partitions are made of them.</summary>
    internal HashSet<int> Pinned { get; } = [];

    /// <summary>The number of records so far that could not be split into fields.</summary>
    internal int UnparsedRows { get; private set; }

    private static bool IsAffordable(ReadOnlySpan<byte> json) =>
        json.Length <= SmallJsonBytes || MemoryCost.OfJson(json) <= Rows.MaxRowBytes;

    /// <summary>Parses a record's value; undefined if it is too large, or not JSON.</summary>
    private JsonItem Parse(ReadOnlySpan<byte> value) => !IsAffordable(value) ? default
        : PlainJson.Parse(value, _tree) is { Kind: not JsonValueKind.Undefined } json ? json
        : JsonReals.QuoteNonFinite(value).Span is [_, ..] quoted && IsAffordable(quoted)
            ? PlainJson.Parse(quoted, _tree)
            : default;

    /// <summary>Whether a value that would be stored as text deletes its row. Few values need parsing.</summary>
    private bool IsNullEnvelope(ReadOnlyMemory<byte> value) =>
        IsUpsert && !valuesAreBytes && value.Span.EndsWith("\"payload\":null}"u8)
        && ConnectJson.Split(Parse(value.Span)).HasStructSchema;

    /// <summary>Whether the table began with the envelope's parts as its columns, as in version 0.3.0.</summary>
    private bool HasEnvelopeColumns() => _hasEnvelopeColumns ??= Rows.Columns.All
        .Where(column => !ColumnNames.IsReserved(column.Name)).Take(2)
        .Any(column => column.Name == "schema" && column.Parts.Any(part => part.Name == "fields"));

    private RowEffect AddJson(in KafkaRecord record)
    {
        var whole = Parse(record.Value!.Value.Span);
        var envelope = ConnectJson.Split(whole);
        var isEnvelope = envelope.HasStructSchema;
        var kind = (isEnvelope ? envelope.Payload : whole).Kind;
        if (IsUpsert && kind == JsonValueKind.Null)
        {
            return RowEffect.Delete;
        }

        try
        {
            if (whole.Kind == JsonValueKind.Object)
            {
                return isEnvelope && !HasEnvelopeColumns() ? AddPayload(record, envelope) : AddInferred(record, whole);
            }
        }
        catch (Exception large) when (large is SchemaException or InvalidDataException)
        {
            Rows.UndoRow();
        }

        if (Excluded is not null)
        {
            throw new SchemaException(NoFields);
        }

        UnparsedRows++;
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
        var change = ConnectJson.Split(Parse(ConnectJson.WithoutOldRow(record.Value!.Value).Span));
        if (change.Payload.Kind == JsonValueKind.Undefined)
        {
            throw new SchemaException(
                $"the value has no schema id, and cannot be parsed as JSON within {Rows.MaxRowBytes >> 20} MiB");
        }

        Source.Read(change.Payload);
        var row = change.After;
        var effect = change.Payload.Kind == JsonValueKind.Null
            ? RowEffect.Delete
            : EffectOf(change.Operation, row.Kind == JsonValueKind.Object);
        return effect != RowEffect.Row ? effect
            : change.Schema.Kind == JsonValueKind.Object ? AddPayload(record, change)
            : AddInferred(record, row);
    }

    /// <summary>Adds the payload of Connect's envelope, with the types of its schema.</summary>
    private RowEffect AddPayload(in KafkaRecord record, ConnectJson envelope)
    {
        var schema = envelope.Schema.Raw;
        if (_last?.Key is not string known || !Ascii.Equals(schema, known))
        {
            var text = Encoding.UTF8.GetString(schema);
            _last = _plans.GetValueOrDefault(text)
                ?? NewPlan(text, WalkerOf(envelope.Schema.ToElement()), 16L * text.Length, envelope.TypeName);
        }

        _last.Walker!.Parsed = envelope.Payload;
        return AddPlanned(_last, record with { Datum = envelope.Payload.Memory });
    }

    private DatumWalker WalkerOf(JsonElement schema) =>
        ReadsChanges ? ChangeWalker.Of(schema, MayBeText) : new RowWalker(schema, MayBeText);

    private RowEffect AddInferred(in KafkaRecord record, JsonItem row)
    {
        row = Excluded is null ? row : _tree.Parse(Excluded.RemoveFrom(row.Raw));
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
            throw new LakeException($"another writer added the column {name}, whose name is reserved: drop it");
        }
    }
}
