using System.Text;
using Tansu.Client;
using Tansu.Codec.Records;
using Tansu.CommandLine;
using Tansu.Tool.Schemas;

namespace Tansu.Tool.Records;

/// <summary>Selects records by `--key` and `--search`, which apply to keys and values as they are printed.</summary>
internal sealed class RecordFilter(ConsumeTask task, RecordDecoder? decoder)
{
    private readonly byte[]? _key = task.OnlyKey is null ? null : Encoding.UTF8.GetBytes(task.OnlyKey);
    private readonly TextSearch? _search = task.Search is null ? null : new(task.Search, ignoresCase: true);

    /// <summary>Whether a record is selected. The decoder must have fetched the record's schemas.</summary>
    public bool Accepts(TopicPartition partition, in Record record)
    {
        if (_key is null && _search is null)
        {
            return true;
        }

        var decodedKey = decoder?.Decode(partition, record, isKey: true);
        var key = decodedKey ?? record.Key;
        if (_key is not null && !IsKey(key) && !IsKey(decodedKey?.Trim((byte)'"')))
        {
            return false;
        }

        return _search is null || _search.Matches(
            record with { Key = key, Value = decoder?.Decode(partition, record, isKey: false) ?? record.Value });
    }

    private bool IsKey(ReadOnlyMemory<byte>? key) => key is { } bytes && bytes.Span.SequenceEqual(_key);
}
