using Tansu.Lake.Columns;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Changes;

/// <summary>Detects that a source table's key has other columns, so that changes miss its older rows.</summary>
internal sealed class PrimaryKeys(TableLog log)
{
    private const string Prefix = "primary-key.table.";
    private const string PartitionMark = "primary-key.partition", OffsetMark = "primary-key.offset";
    private const int MaxTables = 16;

    /// <summary>The states of a source table. Any other is a hash of its key's field names, which is odd.</summary>
    private const long Unknown = 0, Changed = 2;

    /// <summary>The state of each source table, by its mark. An empty table has no rows to miss.</summary>
    private readonly Dictionary<string, long> _states =
        StatesOf(log).ToDictionary(mark => mark.Key, mark => log.Status.Rows == 0 ? Unknown : mark.Value);

    private (long Table, long Names) _last;
    private (int Partition, long Offset)? _changedAt;

    public static IEnumerable<string> ProblemsOf(TableLog log)
    {
        if (log.Status.Rows > 0 && StatesOf(log).Any(mark => mark.Value == Changed))
        {
            yield return "older rows may be stale or duplicated because the source's primary key columns changed "
                + $"(at partition {log.Marks.GetValueOrDefault(PartitionMark)}, "
                + $"offset {log.Marks.GetValueOrDefault(OffsetMark)}). Snapshot the source into a new topic and table.";
        }
    }

    /// <summary>Sees a change of a source table, with the hash of its key's field names.</summary>
    public void Add(ReadOnlySpan<byte> table, long names, in KafkaRecord record)
    {
        var hash = Truncations.HashOf(table);
        if (table.IsEmpty || names == Unknown || _last == (hash, names))
        {
            return;
        }

        _last = (hash, names);
        var mark = Prefix + hash;
        if ((_states.TryGetValue(mark, out var state) || _states.Count < MaxTables) && state == Unknown)
        {
            _states[mark] = names;
        }
        else if (state is not (Unknown or Changed) && state != names)
        {
            _states[mark] = Changed;
            _changedAt = (record.Partition, record.Offset);
        }
    }

    public void Truncate(ReadOnlySpan<byte> table)
    {
        var mark = Prefix + Truncations.HashOf(table);
        if (_states.GetValueOrDefault(mark) != Unknown)
        {
            _states[mark] = Unknown;
            _last = default;
        }
    }

    public void Mark(TableChange change)
    {
        foreach (var (mark, state) in _states.Where(one => one.Value != log.Marks.GetValueOrDefault(one.Key)))
        {
            change.Marks[mark] = state;
        }

        if (_changedAt is var (partition, offset))
        {
            change.Marks[PartitionMark] = partition;
            change.Marks[OffsetMark] = offset;
        }
    }

    private static IEnumerable<KeyValuePair<string, long>> StatesOf(TableLog log) =>
        log.Marks.Where(mark => mark.Key.StartsWith(Prefix, StringComparison.Ordinal));
}
