using System.Text;
using System.Text.Unicode;
using Tansu.Schemas;
using Tansu.Schemas.Connect;
using Tansu.Schemas.Formats;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Columns;

/// <summary>The types and changes that a table's format has.</summary>
public enum Dialect
{
    /// <summary>Iceberg: all kinds, and a column may be widened.</summary>
    Iceberg,

    /// <summary>Delta and plain files: no column ever changes, and none is a time or a local timestamp.</summary>
    Delta,
}

/// <summary>Translates records into rows, and adds the columns that their schemas need. For one thread.</summary>
/// <param name="columns">The table's columns, at least <see cref="TableColumns.Initial"/>.</param>
/// <param name="dialect">The table's format.</param>
/// <param name="valuesAreBytes">Whether values without a schema are bytes even if they are UTF-8.</param>
public sealed partial class RecordRows(TableColumns columns, Dialect dialect, bool valuesAreBytes = false)
{
    private const long LastTimestampMs = 253_402_300_799_999;

    /// <summary>The memory for plans, which keep their schemas alive.</summary>
    private const int MaxPlanBytes = 8 << 20;

    /// <summary>The most bytes of the key, of the value and of the headers in a dead letter.</summary>
    private const int MaxDeadLetterPartBytes = Rows.MaxRowBytes / 4;

    /// <summary>The column with the name of each record's type.</summary>
    private const string TypeColumn = "kafka_type";

    private static readonly DataType RawText = new("value", DataKind.Text), RawBytes = new("value", DataKind.Bytes);
    private static readonly DataType Tombstone = new("value", DataKind.Struct);

    private readonly Dictionary<object, Plan> _plans = [];
    private readonly int[] _own = [.. TableColumns.Initial.All.Select(own => PositionOf(columns, own))];
    private long _planBytes;
    private Plan? _last;

    /// <summary>
    /// The rows so far, which the caller takes and clears. New columns replace this object by one with the same rows.
    /// </summary>
    public Rows Rows { get; private set; } = new(columns);

    /// <summary>Whether the fields of JSON without a schema become columns.</summary>
    public bool Infers { get; init; }

    /// <summary>Whether values are Debezium's change events, of which only the row <c>after</c> counts.</summary>
    public bool ReadsChanges { get; init; }

    /// <summary>Whether a null from Connect's JsonConverter deletes its row, like a tombstone.</summary>
    public bool IsUpsert { get; init; }

    /// <summary>The table's <c>tansu.lake.partition.by</c>.</summary>
    public string PartitionBy { get; init; } = "";

    /// <summary>The fields that are stored nowhere; null for none.</summary>
    public ExcludedPaths? Excluded { get; init; }

    /// <summary>Adds a record as a row. Returns null, or the reason why it has added no row.</summary>
    /// <remarks>A null value leaves all columns of the value null.</remarks>
    public string? Add(in KafkaRecord record) => Translate(record, out _);

    /// <summary>Adds a record, and tells its effect. Returns null, or the reason why it is a dead letter.</summary>
    internal string? Translate(in KafkaRecord record, out RowEffect effect)
    {
        _lastStoredId = Rows.Count == 0 ? Rows.Columns.LastId : _lastStoredId;
        try
        {
            do
            {
                _walker = null;
                LastEvent = null;
                effect = record switch
                {
                    not { Value: not null, Schema: null } => AddPlanned(PlanOf(record), record),
                    _ when ReadsChanges => AddJsonChange(record),
                    _ when Infers => AddJson(record),
                    _ => IsNullEnvelope(record.Value.Value) ? RowEffect.Delete : AddPlanned(PlanOf(record), record),
                };
            }
            while (effect == RowEffect.Row && !TryAnnotate());

            if (effect is RowEffect.Row or RowEffect.Delete && ReadsChanges && record.Key is null)
            {
                throw new SchemaException(
                    "the change event has no key: add a primary key to the source table, or set message.key.columns");
            }

            if (effect == RowEffect.Row)
            {
                Rows.EndRows(1);
                UnfitRows += _walker is { Rest.IsEmpty: false } ? 1 : 0;
                UnfitConnectRows += _walker is (ChangeWalker or RowWalker) and { Rest.HasUnfit: true } ? 1 : 0;
            }
            else
            {
                Rows.UndoRow();
            }

            return null;
        }
        catch (Exception wrong) when (wrong is SchemaException or InvalidDataException)
        {
            Rows.UndoRow();
            effect = RowEffect.Delete;
            return wrong.Message;
        }
        finally
        {
            // Otherwise, each plan would hold the memory of its last rest.
            _last?.Walker?.Rest.Clear();
            _tree.Trim();
        }
    }

    /// <summary>The columns that the table would have after a value of this schema.</summary>
    internal TableColumns ColumnsWith(Schema? schema)
    {
        try
        {
            return schema is null
                ? Rows.Columns
                : EvolutionFor(KeptTypeOf(WalkerOf(schema, SchemaFormats.KeyOf(schema, default, isFramed: false))))
                    .Columns;
        }
        catch (SchemaException)
        {
            return Rows.Columns;
        }
    }

    /// <summary>Adds a row to <see cref="TableColumns.DeadLetters"/>. Every record fits: a huge one is cut.</summary>
    public void AddDeadLetter(in KafkaRecord record, string reason)
    {
        var (headers, bytes) = (0, 0L);
        foreach (var header in record.Headers.Span)
        {
            // Each byte of a key that is not UTF-8 may become three.
            bytes += 32 + (3L * header.Key.Length) + (header.Value?.Length ?? 0);
            headers += bytes <= MaxDeadLetterPartBytes ? 1 : 0;
        }

        var isCut = headers < record.Headers.Length || record.Key?.Length > MaxDeadLetterPartBytes
            || record.Value?.Length > MaxDeadLetterPartBytes;
        reason = reason[..Math.Min(reason.Length, 2000)] + (isCut ? " (this row is truncated)" : "");
        BeginRow(record with { Key = Cut(record.Key), Headers = record.Headers[..headers] });
        var (value, text) = (TableColumns.DeadLetters.All[^2], TableColumns.DeadLetters.All[^1]);
        foreach (var slot in Rows.Root.Parts.Where((_, position) => !_own.Contains(position)))
        {
            Add(slot, slot.Column.Name == value.Name ? Cut(record.Value)
                : slot.Column.Name != text.Name ? (ReadOnlyMemory<byte>?)null
                : Encoding.UTF8.GetBytes(reason));
        }

        Rows.EndRows(1);
    }

    private static ReadOnlyMemory<byte>? Cut(ReadOnlyMemory<byte>? bytes) =>
        bytes?[..Math.Min(bytes.Value.Length, MaxDeadLetterPartBytes)];

    private static int PositionOf(TableColumns columns, Column own) =>
        columns.All.ToList().FindIndex(column => column.Id == own.Id && HasShape(column, own)) is >= 0 and var position
            ? position
            : throw new InvalidDataException($"the column {own.Name} was removed or changed: delete the table");

    private static bool HasShape(Column column, Column own) =>
        (column.Kind == own.Kind || (column.Kind, own.Kind) is (DataKind.Long, DataKind.Int))
        && column.Parts.Count == own.Parts.Count && column.Parts.Zip(own.Parts, HasShape).All(has => has);

    private static void Add(ValueSink sink, ReadOnlyMemory<byte>? value)
    {
        if (value is { } bytes)
        {
            sink.Bytes(bytes.Span);
        }
        else
        {
            sink.Null();
        }
    }

    private static Slot SinkOf(Slot slot, Binding binding) =>
        slot is Group group ? SinkOf(group, binding.Parts, []) : slot;

    private static Group SinkOf(Group group, Binding?[] bindings, int[] others)
    {
        HashSet<int> bound = [.. others, .. bindings.OfType<Binding>().Select(binding => binding.Position)];
        return new(
            group,
            Array.ConvertAll(bindings, part => part is null ? null : SinkOf(group.Parts[part.Position], part)),
            [.. group.Parts.Where((_, position) => !bound.Contains(position))]);
    }

    private static long PartsOf(DataType type) => 1 + type.Parts.Sum(PartsOf);

    private static RowEffect EffectOf(string operation, bool hasRow) => operation switch
    {
        "c" or "r" or "u" when hasRow => RowEffect.Row,
        "d" => RowEffect.Delete,
        "t" => RowEffect.Truncate,
        ChangeWalker.Message => RowEffect.None,
        "" or "c" or "r" or "u" => throw new SchemaException(ChangeWalker.NoEvent),
        _ => throw new SchemaException("the field \"op\" of the change event is not c, r, u, d or t"),
    };

    /// <summary>Begins a row with the columns that every table has.</summary>
    private void BeginRow(in KafkaRecord record)
    {
        Rows.BeginRow();
        var parts = Rows.Root.Parts;
        parts[_own[0]].Number(record.Partition);
        parts[_own[1]].Number(record.Offset);
        if (record.TimestampMs is >= 0 and <= LastTimestampMs)
        {
            parts[_own[2]].Number(record.TimestampMs * 1000);
        }
        else
        {
            parts[_own[2]].Null();
        }

        Add(parts[_own[3]], record.Key);
        var list = parts[_own[4]];
        list.Begin();
        foreach (var header in record.Headers.Span)
        {
            var (element, key) = (list.Part(0), header.Key);
            element.Part(0).Bytes(
                Utf8.IsValid(key.Span) ? key.Span : Encoding.UTF8.GetBytes(Encoding.UTF8.GetString(key.Span)));
            Add(element.Part(1), header.Value);
        }

        list.End();
    }

    private RowEffect AddPlanned(Plan plan, in KafkaRecord record)
    {
        BeginRow(record);
        var whole = plan.Evolution.WholePosition;
        var root = plan.Sink ??= SinkOf(
            Rows.Root, plan.Evolution.Fields, [.. _own, whole ?? -1, plan.TypeName?.Position ?? -1]);
        if (Excluded is not null && record.Value is not null && (whole is not null || plan.Walker is null))
        {
            throw new SchemaException(whole is null ? NoFields
                : $"tansu.lake.exclude cannot apply to kafka_value: exclude all but {Evolution.MaxLeaves} columns");
        }

        if (plan.TypeName is var (position, typeName))
        {
            Rows.Root.Parts[position].Bytes(typeName);
        }

        if (plan.Walker is not null && plan.IsStruct)
        {
            plan.Walker.Walk(record.Datum, record.IsFramed, root);
        }
        else
        {
            if (plan.Walker is not null)
            {
                plan.Walker.Walk(record.Datum, record.IsFramed, root.Part(0));
            }
            else if (record.Value is { } value)
            {
                root.Part(0).Bytes(whole is null ? value.Span : throw new SchemaException(
                    $"the limit of {Evolution.MaxLeaves} columns leaves no column for values without a schema"));
            }

            root.End();
        }

        if (whole is not null && record.Schema is { } schema)
        {
            plan.Walker!.WriteJson(schema, record.Datum, record.IsFramed, Rows.Root.Parts[whole.Value]);
        }
        else if (whole is not null)
        {
            Rows.Root.Parts[whole.Value].Bytes(record.Datum.Span);
        }

        _walker = plan.Walker;
        if (plan.Walker is not ChangeWalker change)
        {
            return RowEffect.Row;
        }

        LastEvent = (change, plan.EventFields);
        return EffectOf(change.Operation, change.HasRow);
    }

    private Plan PlanOf(in KafkaRecord record)
    {
        var key = record switch
        {
            { Value: null } => Tombstone,
            { Schema: { } schema } => SchemaFormats.KeyOf(schema, record.Datum, record.IsFramed),
            { Value: { } value } => valuesAreBytes || !Utf8.IsValid(value.Span) ? RawBytes : RawText,
        };
        return _last = _last?.Key == key ? _last : _plans.GetValueOrDefault(key) ?? NewPlan(key, record);
    }

    private Plan NewPlan(object key, in KafkaRecord record) => key is not DataType && record.Schema is { } schema
        ? NewPlan(key, WalkerOf(schema, key), schema.HeapBytes, schema.TypeNameOf(record.Datum, record.IsFramed))
        : NewPlan(key, null, 0, null);

    private Plan NewPlan(object key, DatumWalker? walker, long schemaBytes, string? typeName)
    {
        var type = walker is null ? (DataType)key : KeptTypeOf(walker);
        var evolution = EvolutionFor(type);
        if (evolution.Columns != Rows.Columns)
        {
            Adopt(evolution.Columns);
        }
        else if (_planBytes > MaxPlanBytes)
        {
            ForgetPlans();
        }

        // The type of a change event only repeats the name of its table.
        (int, byte[])? named = null;
        if (typeName is [_, ..] && !ReadsChanges)
        {
            Require(TypeColumn, DataKind.Text);
            named = (Array.IndexOf(Rows.Root.Parts, Rows.SlotOf(TypeColumn)), Encoding.UTF8.GetBytes(typeName));
        }

        // Values with a schema need their columns to keep their types.
        _lastStoredId = walker is null ? _lastStoredId : Rows.Columns.LastId;
        _planBytes += schemaBytes + (400 * PartsOf(walker?.Type ?? type)) + (32 << 10);
        return _plans[key] = new(key, walker, evolution) { IsStruct = type.Kind == DataKind.Struct, TypeName = named };
    }

    private DataType KeptTypeOf(DatumWalker walker)
    {
        if (Excluded is not null)
        {
            walker.Exclude(Excluded);
        }

        return walker.KeptType;
    }

    private DatumWalker WalkerOf(Schema schema, object key) =>
        ReadsChanges ? ChangeWalker.Of(schema, key, MayBeText, Source)
        : UsesConnectTypes ? RowWalker.Of(schema, key, MayBeText)
        : SchemaFormats.WalkerOf(schema, key);

    private Evolution EvolutionFor(DataType type) =>
        new(Rows.Columns, dialect, type.Kind == DataKind.Struct ? type.Parts : [type], PartitionBy);

    private void Adopt(TableColumns more)
    {
        var grown = new Rows(more);
        grown.Append(Rows);
        (Rows, _last, _inferred) = (grown, null, null);
        ForgetPlans();
    }

    private void ForgetPlans()
    {
        _plans.Clear();
        _planBytes = 0;
    }

    /// <summary>The way of one type's values into the columns. Values without a schema have no walker.</summary>
    private sealed record Plan(object Key, DatumWalker? Walker, Evolution Evolution)
    {
        public Group? Sink { get; set; }

        /// <summary>Whether the value's fields are columns, and not the value itself.</summary>
        public bool IsStruct { get; init; }

        /// <summary>The position of the column for the type's name, and that name; null if it has none.</summary>
        public (int Position, byte[] Name)? TypeName { get; init; }

        /// <summary>The column of each field of a change event's row; null for an excluded field.</summary>
        public Binding?[] EventFields => field ??=
        [
            .. Enumerable.Range(0, Walker!.Type.Parts.Length)
                .Select(index => Evolution.Fields.ElementAtOrDefault(Walker.KeptPositionOf(index))),
        ];
    }
}
