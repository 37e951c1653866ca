using Tansu.Schemas.Connect;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Columns;

/// <summary>The column with the <see cref="ChangeSource"/> of each row.</summary>
internal sealed class SourceColumn(Leaf[] leaves)
{
    public const string Name = "kafka_source";

    public static readonly Column[] Parts =
    [
        new(0, "table_name", DataKind.Text), new(0, "log_position", DataKind.Long),
        new(0, "commit_ms", DataKind.Long), new(0, "emit_ns", DataKind.Long),
    ];

    private readonly ColumnValues[] _values = Array.ConvertAll(leaves, leaf => new ColumnValues(leaf));

    /// <summary>The column in some rows, which it can read until they change; null if they lack it.</summary>
    public static SourceColumn? Of(Rows rows) => rows.SlotOf(Name) is Group group
        && group.Column.Parts.Select(part => part.Kind).SequenceEqual(Parts.Select(part => part.Kind))
            ? new(group.Leaves)
            : null;

    /// <summary>Replaces the null of the open row, which follows this many whole rows.</summary>
    public void Overwrite(int rows, ChangeSource source)
    {
        foreach (var leaf in leaves)
        {
            leaf.Undo(rows);
        }

        leaves[0].Bytes(source.TableName());
        leaves[1].Number(source.Position);
        leaves[2].Number(source.CommitMs);
        leaves[3].Number(source.EmitNs);
    }

    public ReadOnlySpan<byte> TableOf(int row) => _values[0].IsNull(row) ? [] : _values[0].Bytes(row);

    public (long Position, long CommitMs, long EmitNs) NumbersOf(int row) =>
        (NumberOf(1, row), NumberOf(2, row), NumberOf(3, row));

    private long NumberOf(int part, int row) => _values[part].IsNull(row) ? 0 : _values[part].Number(row);
}
