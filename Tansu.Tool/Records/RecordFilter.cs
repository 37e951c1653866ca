using System.Text;
using Tansu.Client;
using Tansu.Codec.Records;
using Tansu.CommandLine;
using Tansu.Tool.Schemas;

namespace Tansu.Tool.Records;

/// <summary>
/// Selects records by `--key` and `--search`, which apply to keys and values as they are printed, and by `--where`,
/// which always decodes them.
/// </summary>
internal sealed class RecordFilter(ConsumeTask task, RecordDecoder? decoder)
{
    private readonly byte[]? _key = task.OnlyKey is null ? null : Encoding.UTF8.GetBytes(task.OnlyKey);
    private readonly TextSearch? _search = task.Search is null ? null : new(task.Search, ignoresCase: true);
    private readonly HashSet<string> _noted = [];

    /// <summary>The current record's value and key with all their fields, once they are decoded.</summary>
    private readonly (bool IsDone, ReadOnlyMemory<byte>? Json)[] _decoded = new (bool, ReadOnlyMemory<byte>?)[2];

    /// <summary>The conditions and columns.</summary>
    public FieldQuery Fields { get; } = QueryOf(task);

    /// <summary>Whether a task may need a schema registry.</summary>
    public static bool NeedsDecoder(ConsumeTask task) =>
        task.Decodes || QueryOf(task) is { ReadsKeys: true } or { ReadsValues: true };

    /// <summary>Creates a task's decoder, which fetches schemas only for the parts that the task reads.</summary>
    public static RecordDecoder? DecoderOf(
        ConsumeTask task, RegistryClient? registry, KafkaClient client, TextWriter errors)
    {
        var query = QueryOf(task);
        return registry is null ? null : new(registry, new(client), task.IsReadable, errors)
        {
            DecodesKeys = task.Decodes || query.ReadsKeys,
            RequiresKeySchemas = task.Decodes || query.TestsKeys,
            DecodesValues = task.Decodes || query.ReadsValues,
        };
    }

    /// <summary>Whether a record is selected. The decoder must have fetched the record's schemas.</summary>
    public bool Accepts(TopicPartition partition, in Record record)
    {
        Array.Clear(_decoded);
        if (!Fields.IsIdle && !Fields.Accepts(partition, WithFields(partition, record)))
        {
            return false;
        }

        if (_key is null && _search is null)
        {
            return true;
        }

        var decodedKey = AsPrinted(partition, record, isKey: true);
        var key = decodedKey ?? record.Key;
        if (_key is not null && !IsKey(key) && !IsKey(decodedKey?.Trim((byte)'"')))
        {
            return false;
        }

        return _search is null || _search.Matches(
            record with { Key = key, Value = AsPrinted(partition, record, isKey: false) ?? record.Value });
    }

    /// <summary>Decodes the record that was tested last. The result is valid until the decoder is used again.</summary>
    public Record WithFields(TopicPartition partition, in Record record) => record with
    {
        Key = AllFields(partition, record, isKey: true) ?? record.Key,
        Value = AllFields(partition, record, isKey: false) ?? record.Value,
    };

    /// <summary>Reports the fields and conditions that no record has fitted, and the uncompared records.</summary>
    public void ReportFields(Action<string> report)
    {
        foreach (var note in Fields.Notes().Where(one => _noted.Add(one.IsFound ? one.Subject : one.Text)))
        {
            report(note.Text);
        }

        if (Fields.UncomparedNote is { } uncompared && _noted.Add(uncompared))
        {
            report(decoder?.FirstProblem is { } problem ? $"{uncompared}. Decoding has failed: {problem}" : uncompared);
        }
    }

    private static FieldQuery QueryOf(ConsumeTask task) => new(task.Conditions, task.Columns, task.IsCsv);

    private ReadOnlyMemory<byte>? AllFields(TopicPartition partition, in Record record, bool isKey)
    {
        ref var part = ref _decoded[isKey ? 1 : 0];
        if (!part.IsDone)
        {
            part = (true, decoder?.Decode(partition, record, isKey, hasAllFields: true));
            Fields.Schemas.Set(isKey, part.Json is null ? null : decoder!.LastSchema);
        }

        return part.Json;
    }

    // Columns are always decoded.
    private ReadOnlyMemory<byte>? AsPrinted(TopicPartition partition, in Record record, bool isKey) =>
        Fields.Row.Columns.Length > 0 ? AllFields(partition, record, isKey)
        : task.Decodes ? decoder?.Decode(partition, record, isKey)
        : null;

    private bool IsKey(ReadOnlyMemory<byte>? key) => key is { } bytes && bytes.Span.SequenceEqual(_key);
}
