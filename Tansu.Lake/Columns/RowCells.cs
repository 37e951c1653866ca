namespace Tansu.Lake.Columns;

/// <summary>Copies single columns of single rows, in any order. The rows must not change meanwhile.</summary>
internal sealed class RowCells(Rows rows)
{
    /// <summary>The memory for each leaf of each row.</summary>
    public const int CellBytes = 8;

    private readonly Dictionary<Leaf, (int Level, int Value)[]> _starts =
        rows.Root.Leaves.ToDictionary(leaf => leaf, leaf => StartsOf(leaf, rows.Count));

    public Rows Rows => rows;

    public bool IsNull(int row, int position) =>
        LeafAt(position).Levels[_starts[LeafAt(position)][row].Level] < rows.Root.Parts[position].Level;

    /// <summary>The range of a row's values in the first leaf of a column, such as the elements of a list.</summary>
    public (int First, int Count) ValuesOf(int row, int position)
    {
        var leaf = rows.Root.Parts[position].Leaves[0];
        return (_starts[leaf][row].Value, ValueCount(row, leaf));
    }

    /// <summary>Whether the column at a position is neither null nor a placeholder.</summary>
    public bool HasValue(int row, int position) => !IsNull(row, position) && LeafAt(position) is var leaf
        && !Placeholders.Matches(leaf, _starts[leaf][row].Value, ValueCount(row, leaf));

    /// <summary>The text of <c>kafka_rest</c>; empty for none.</summary>
    public ReadOnlySpan<byte> RestOf(int row) =>
        rows.SlotOf(InferredValues.Rest) is Leaf leaf && ValueCount(row, leaf) > 0
            ? leaf.BytesAt(_starts[leaf][row].Value)
            : [];

    /// <summary>Copies the column at a position into the open row of other rows with the same columns.</summary>
    public void Copy(int row, int position, Rows target)
    {
        foreach (var (from, to) in rows.Root.Parts[position].Leaves.Zip(target.Root.Parts[position].Leaves))
        {
            var starts = _starts[from];
            for (var (index, value) = starts[row]; index < starts[row + 1].Level; index++)
            {
                to.Repetition = from.Depth == 0 ? 0 : from.Repetitions[index];
                if (from.Levels[index] < from.Level)
                {
                    to.AddLevel(to.Repetition, from.Levels[index]);
                }
                else if (from.HasBytes)
                {
                    to.Bytes(from.BytesAt(value++));
                }
                else
                {
                    to.Number(from.Numbers[value++]);
                }
            }
        }
    }

    /// <summary>The index of the first level and the first value of each row, and of the end.</summary>
    private static (int Level, int Value)[] StartsOf(Leaf leaf, int count)
    {
        var starts = new (int, int)[count + 1];
        for (int index = 0, row = 0, value = 0; index < leaf.Levels.Length; index++)
        {
            if (leaf.Depth == 0 || leaf.Repetitions[index] == 0)
            {
                starts[row++] = (index, value);
            }

            value += leaf.Levels[index] == leaf.Level ? 1 : 0;
        }

        starts[count] = (leaf.Levels.Length, leaf.ValueCount);
        return starts;
    }

    private Leaf LeafAt(int position) => rows.Root.Parts[position].Leaves[^1];

    private int ValueCount(int row, Leaf leaf) => _starts[leaf][row + 1].Value - _starts[leaf][row].Value;
}
