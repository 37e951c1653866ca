namespace Tansu.Lake.Columns;

/// <summary>Copies single columns of single rows, in any order. The rows must not change meanwhile.</summary>
internal sealed class RowCells(Rows rows)
{
    /// <summary>The memory for each leaf of each row.</summary>
    public const int CellBytes = 8;

    private readonly Dictionary<Leaf, (int Level, int Value)[]> _starts =
        rows.Root.Leaves.ToDictionary(leaf => leaf, leaf => StartsOf(leaf, rows.Count));

    /// <summary>Whether the column at a position is neither null nor a placeholder.</summary>
    public bool HasValue(int row, int position)
    {
        var slot = rows.Root.Parts[position];
        var leaf = slot.Leaves[^1];
        var (start, end) = (_starts[leaf][row], _starts[leaf][row + 1]);
        return leaf.Levels[start.Level] >= slot.Level
            && !Placeholders.Matches(leaf, start.Value, end.Value - start.Value);
    }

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
}
