using Tansu.Lake.Changes;
using Tansu.Lake.Columns;
using Tansu.Lake.Tables;
using Tansu.Schemas;
using Tansu.Schemas.Connect;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Writing;

/// <summary>The registry's knowledge of a topic, which shapes the first commit of its table.</summary>
/// <param name="HasKeySchemas">Whether keys name schemas, and every broker can find rows by their fields.</param>
/// <param name="Newest">The newest schema of the values; null for none.</param>
public sealed record TopicSchemas(bool HasKeySchemas, Schema? Newest);

/// <summary>Decides by a table's mode which row each record adds, and which it deletes. For one commit.</summary>
internal sealed class Translator
{
    /// <summary>The mark with the way in which a table finds its rows. Only the first commit sets it.</summary>
    private const string IdentityMark = "row-identity";

    /// <summary>The start of the marks with <see cref="KeyForms.Codes"/>.</summary>
    private const string FormMark = "key-form.";

    /// <summary>The mark of tables in which a key had Connect's envelope.</summary>
    private const string EnvelopesMark = "key-envelopes";

    /// <summary>The mark of tables with <see cref="RecordRows.UsesConnectTypes"/>. Those of 0.3.0 lack it.</summary>
    private const string TypesMark = "connect-types";

    private const long ByBytes = 0, ByFields = 1, ByFieldsOfChanges = 2;

    private readonly TableSettings _settings;
    private readonly Schema? _newest;
    private readonly KeyFields _keys = new();
    private readonly Dictionary<string, long> _marks;
    private readonly long _identity;
    private readonly bool _isFirst;

    /// <summary>Begins a commit, or without a log the preview of a new table.</summary>
    /// <exception cref="LakeException">The table's rows were made in a mode that does not mix with this.</exception>
    public Translator(TableLog? log, TableSettings settings, TopicSchemas? schemas)
    {
        (_settings, _newest) = (settings, schemas?.Newest);
        var dialect = settings.Format == TableFormat.Iceberg ? Dialect.Iceberg : Dialect.Delta;
        _isFirst = log is not { Marks.Count: > 0 };
        _identity = !_isFirst ? log!.Marks.GetValueOrDefault(IdentityMark)
            : settings.ReadsChanges ? ByFieldsOfChanges
            : settings.IsUpsert && schemas is { HasKeySchemas: true } ? ByFields
            : ByBytes;
        if (settings.ReadsChanges != (_identity == ByFieldsOfChanges))
        {
            throw new LakeException(
                $"the table at {log!.Folder.Url} was created {(settings.ReadsChanges ? "without" : "with")} "
                + "tansu.lake.mode=cdc: restore the previous mode, or move the folder aside to rebuild the table");
        }

        _marks = log?.Marks ?? [];
        foreach (var (name, code) in _marks)
        {
            if (code > 0 && name.StartsWith(FormMark, StringComparison.Ordinal))
            {
                _keys.Forms.Add(name[FormMark.Length..], code);
            }
        }

        KeyTypes = new(log, _keys);
        Hasher = new(_keys, IsByFields) { OpensEnvelopes = _marks.GetValueOrDefault(EnvelopesMark) != 0 };
        Rows = new(log?.Columns ?? TableColumns.Initial, dialect, settings.ValuesAreBytes)
        {
            IsUpsert = settings.IsUpsert,
            Infers = settings.Infers,
            Excluded = ExcludedPaths.Parse(settings.Exclude),
            PartitionBy = settings.PartitionBy,
            ReadsChanges = settings.ReadsChanges,
            UsesConnectTypes = _isFirst || _marks.ContainsKey(TypesMark),
        };
    }

    public RecordRows Rows { get; }

    public KeyHasher Hasher { get; }

    public KeyTypes KeyTypes { get; }

    /// <summary>Whether a key has one row in the whole topic, and not one in each partition.</summary>
    public bool IsAcrossPartitions => IsByFields || Hasher.OpensEnvelopes;

    private bool IsByFields => _identity != ByBytes;

    /// <summary>Switches to matching envelopes by their fields at the first such key, and then returns true.</summary>
    public bool DetectEnvelope(in KafkaRecord record)
    {
        var isFirst = !IsAcrossPartitions && _settings is { IsUpsert: true, Infers: true }
            && record.Key is { } key && _keys.OfEnvelope(key.Span) is not null;
        Hasher.OpensEnvelopes |= isFirst;
        return isFirst;
    }

    /// <summary>Translates a record. A dead letter deletes its key's row, except among change events.</summary>
    /// <returns>The effect, the value of <c>kafka_key</c>, and the reason if the record is a dead letter.</returns>
    public (RowEffect Effect, ReadOnlyMemory<byte>? Key, string? Reason) Add(KafkaRecord record, string? problem)
    {
        Rows.KeyNamesHash = 0;
        if (IsByFields && FieldsOf(record) is { } fields)
        {
            record = record with { Key = fields };
            Rows.KeyNamesHash = _keys.NamesHash;
        }

        DetectEnvelope(record);
        if (_settings.ReadsChanges)
        {
            Rows.Source.Clear();
        }

        // A change event needs no key if it truncates, so its value is read first.
        var effect = RowEffect.Delete;
        if (!_settings.IsUpsert || (record.Value is not null && (record.Key is not null || _settings.ReadsChanges)))
        {
            problem ??= Rows.Translate(record, out effect);
        }

        if (_settings.IsUpsert && record.Key is null && effect is RowEffect.Row or RowEffect.Delete)
        {
            problem ??= "the record has no key, which upsert mode requires";
        }

        return (problem is not null && _settings.ReadsChanges ? RowEffect.None : effect, record.Key, problem);
    }

    /// <summary>A record as a dead letter. Excluded fields cannot be found in its value, so it has none.</summary>
    public (KafkaRecord Record, string Reason) AsDeadLetter(in KafkaRecord record, string reason)
    {
        if (Rows.Excluded is null)
        {
            return (record, reason);
        }

        // A path from a JSON Schema's check has the value's own names, such as the keys of a map.
        var start = $": {reason}".IndexOf(": $", StringComparison.Ordinal);
        var end = reason.LastIndexOf(": ", StringComparison.Ordinal) + 2;
        return (record with { Value = null }, start >= 0 && start < end ? reason[..start] + reason[end..] : reason);
    }

    /// <summary>Refuses to begin a table with a mistyped partitioning, which Delta would keep for ever.</summary>
    /// <exception cref="LakeException">Neither the rows so far nor the newest schema have a term's column.</exception>
    public void CheckPartitioning()
    {
        if (_isFirst && PartitionTerm.ProblemOf(_settings.PartitionBy, Rows.Rows.Columns) is not null
            && PartitionTerm.ProblemOf(_settings.PartitionBy, Rows.ColumnsWith(_newest)) is { } problem)
        {
            throw new LakeException(problem);
        }
    }

    /// <summary>Notes how the table finds its rows.</summary>
    public void Mark(TableChange change)
    {
        if (_isFirst)
        {
            change.Marks[TypesMark] = 1;
        }

        if (Hasher.OpensEnvelopes)
        {
            change.Marks[EnvelopesMark] = 1;
        }

        if (_isFirst && IsByFields)
        {
            change.Marks[IdentityMark] = _identity;
        }

        foreach (var (field, code) in _keys.Forms.Codes.Where(one => _marks.GetValueOrDefault(FormMark + one.Key) <= 0))
        {
            change.Marks[FormMark + field] = code;
        }
    }

    private byte[]? FieldsOf(in KafkaRecord record) => record switch
    {
        { FramedKey: { } key } when !_settings.ReadsChanges => KeyTypes.TextOf(key),
        { FramedKey: { } key } => _keys.Of(key.Schema, key.Framing),
        { Key: { } key } when _settings.ReadsChanges => _keys.OfJson(key),
        _ => null,
    };
}
