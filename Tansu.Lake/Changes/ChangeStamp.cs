using Tansu.Lake.Columns;

namespace Tansu.Lake.Changes;

/// <summary>The numbers that order a change: see <see cref="Schemas.Connect.ChangeSource"/>. 0 means unknown.</summary>
internal readonly record struct ChangeStamp(int Partition, long TimestampMs, long Position, long CommitMs, long EmitNs)
{
    /// <summary>The columns that <see cref="ReaderOf"/> needs, and some others.</summary>
    public static TableColumns ColumnsOf(TableColumns all, params int[] others) => all.Only(
    [
        TableColumns.PartitionId, TableColumns.TimestampId, .. others,
        .. all.All.Where(column => column.Name == SourceColumn.Name).Select(column => column.Id),
    ]);

    /// <summary>Returns a function that reads the stamp of a row.</summary>
    public static Func<int, ChangeStamp> ReaderOf(Rows rows)
    {
        var (partitions, times) = (rows.ValuesOf(TableColumns.PartitionId), rows.ValuesOf(TableColumns.TimestampId));
        var source = SourceColumn.Of(rows);
        return row =>
        {
            var (position, commitMs, emitNs) = source?.NumbersOf(row) ?? default;
            var timestampMs = times.IsNull(row) ? 0 : times.Number(row) / 1000;
            return new((int)partitions.Number(row), timestampMs, position, commitMs, emitNs);
        };
    }

    public static ChangeStamp Read(Dictionary<string, long> marks, string prefix)
    {
        long Mark(string name) => marks.GetValueOrDefault(prefix + name);
        return new((int)Mark("partition"), Mark("timestamp"), Mark("position"), Mark("commit"), Mark("emit"));
    }

    public void Write(Dictionary<string, long> marks, string prefix)
    {
        marks[prefix + "partition"] = Partition;
        marks[prefix + "timestamp"] = TimestampMs;
        marks[prefix + "position"] = Position;
        marks[prefix + "commit"] = CommitMs;
        marks[prefix + "emit"] = EmitNs;
    }

    /// <summary>Whether this change loses to one that was applied before it. In one partition it never does.</summary>
    public bool YieldsTo(in ChangeStamp applied) => Partition != applied.Partition && IsBefore(applied);

    /// <summary>Whether this change may yield to one of the changes whose <see cref="Max"/> is given.</summary>
    public bool MayYieldTo(in ChangeStamp highest) => IsBefore(highest) || Compare(EmitNs, highest.EmitNs) < 0;

    /// <summary>The higher of each number.</summary>
    public ChangeStamp Max(in ChangeStamp other) => new(
        0,
        Math.Max(TimestampMs, other.TimestampMs),
        Math.Max(Position, other.Position),
        Math.Max(CommitMs, other.CommitMs),
        Math.Max(EmitNs, other.EmitNs));

    private static int Compare(long one, long other) => one == 0 || other == 0 ? 0 : one.CompareTo(other);

    private bool IsBefore(in ChangeStamp other) =>
        (Compare(Position, other.Position), Compare(EmitNs, other.EmitNs), Compare(CommitMs, other.CommitMs)) switch
        {
            // A failover can reset the position. Only both clocks together overrule it, as either may be wrong.
            (_, not 0 and var emitted, var committed) when emitted == committed => emitted < 0,
            (not 0 and var position, _, _) => position < 0,
            (_, not 0 and var emitted, _) => emitted < 0,
            (_, _, not 0 and var committed) => committed < 0,
            _ => Compare(TimestampMs, other.TimestampMs) < 0,
        };
}

/// <summary>The newest change of a key. The default value accepts any change.</summary>
internal struct NewestChange(ChangeStamp stamp)
{
    /// <summary>The partition of the last outdated change. A tombstone there belongs to that change.</summary>
    private int? _outdatedPartition;

    public ChangeStamp Stamp { get; private set; } = stamp;

    /// <summary>Accepts the key's next record, unless it is outdated.</summary>
    public bool TryAdvance(in ChangeStamp next, bool isTombstone)
    {
        if (next.YieldsTo(Stamp) || (isTombstone && next.Partition == _outdatedPartition))
        {
            _outdatedPartition = next.Partition;
            return false;
        }

        _outdatedPartition = next.Partition == _outdatedPartition ? null : _outdatedPartition;

        // A tombstone has no position, so it keeps that of its delete event.
        Stamp = isTombstone && next.Partition == Stamp.Partition ? Stamp with { TimestampMs = next.TimestampMs } : next;
        return true;
    }
}
