using Tansu.Schemas.Values;

namespace Tansu.Lake.Columns;

/// <summary>The way in which rows of some columns become rows of others.</summary>
/// <remarks>
/// Each leaf of the target follows one leaf of the source. A new leaf follows a leaf of the nearest column that both
/// have, which tells it how many nulls each row needs.
/// </remarks>
internal sealed class Projection
{
    /// <summary>The level for a value that the target cannot hold.</summary>
    private const byte Unfit = byte.MaxValue;

    private readonly List<Route> _routes = [];
    private readonly Dictionary<Leaf, int> _positions;
    private readonly bool _byName;

    public Projection(Rows source, Rows target, bool byName)
    {
        Source = source.Columns;
        _byName = byName;
        _positions = source.Root.Leaves.Index().ToDictionary(leaf => leaf.Item, leaf => leaf.Index);
        Match(source.Root, target.Root, [0]);
        _positions.Clear();
    }

    public TableColumns Source { get; }

    /// <summary>The positions of the source's leaves that are needed, ascending.</summary>
    public int[] Needed => [.. _routes.Select(route => route.From).Where(from => from >= 0).Distinct().Order()];

    public void Copy(Rows source, Rows target, ReadOnlySpan<int> chosen)
    {
        foreach (var (index, route) in _routes.Index())
        {
            var leaf = target.Root.Leaves[index];
            if (route.From >= 0)
            {
                Copy(source.Root.Leaves[route.From], leaf, route, chosen);
                continue;
            }

            for (var row = 0; row < chosen.Length; row++)
            {
                leaf.AddLevel(0, Checked(leaf, route.Levels[0]));
            }
        }
    }

    private static void Copy(Leaf from, Leaf to, Route route, ReadOnlySpan<int> chosen)
    {
        var levels = from.Levels;
        var repetitions = from.Repetitions;
        var numbers = from.Numbers;
        var widens = (from.Column.Kind, to.Column.Kind) is (DataKind.Long, DataKind.Double);
        var (row, value, next, isChosen) = (-1, -1, 0, false);
        for (var index = 0; index < levels.Length; index++)
        {
            var repetition = repetitions.IsEmpty ? 0 : repetitions[index];
            if (repetition == 0)
            {
                if (next == chosen.Length)
                {
                    break;
                }

                isChosen = chosen[next] == ++row;
                next += isChosen ? 1 : 0;
            }

            value += levels[index] == from.Level ? 1 : 0;
            if (!isChosen || repetition > route.Depth)
            {
                continue;
            }

            var level = Checked(to, route.Levels[Math.Min(levels[index], route.Levels.Length - 1)]);
            to.Repetition = repetition;
            if (level < to.Level)
            {
                to.AddLevel(repetition, level);
            }
            else if (to.HasBytes)
            {
                to.Bytes(from.BytesAt(value));
            }
            else
            {
                to.Number(widens ? BitConverter.DoubleToInt64Bits(numbers[value]) : numbers[value]);
            }
        }

        to.Repetition = 0;
        ArgumentOutOfRangeException.ThrowIfNotEqual(next, chosen.Length);
    }

    private static byte Checked(Leaf leaf, byte level) => level != Unfit
        ? level
        : throw new InvalidDataException($"the column {leaf.Column.Name} is null or does not match the table's type");

    private static bool Fits(Column from, Column to) => (from.Kind, to.Kind) switch
    {
        (DataKind.Decimal, DataKind.Decimal) => from.Scale == to.Scale && from.Precision <= to.Precision,
        (DataKind.Int, DataKind.Long) or (DataKind.Float, DataKind.Double) or (DataKind.Text, DataKind.Bytes) => true,
        (DataKind.Timestamp or DataKind.LocalTimestamp, DataKind.Timestamp or DataKind.LocalTimestamp) => true,

        // An inferred column changes in this way only while its rows are in memory.
        (DataKind.Long, DataKind.Double) => true,
        _ => from.Kind == to.Kind,
    };

    // `outer` has the target's level for each of the source's levels above this column.
    private void Match(Slot from, Slot to, byte[] outer)
    {
        var levels = new byte[from.Level + 1];
        outer.CopyTo(levels, 0);
        levels[outer.Length - 1] = to.Column.IsRequired ? Unfit : outer[^1];
        var fits = Fits(from.Column, to.Column);
        levels[from.Level] = fits ? (byte)to.Level : Unfit;
        if (!fits || to is not Group target)
        {
            _routes.AddRange(to.Leaves.Select(_ => new Route(_positions[from.Leaves[0]], from.Depth, levels)));
            return;
        }

        var source = (Group)from;
        byte[] inner = source.IsRepeated ? [.. levels, (byte)target.InnerLevel] : levels;
        var byId = source.Parts.ToLookup(part => _byName ? 0 : part.Column.Id);
        var byName = source.Parts.ToLookup(part => part.Column.Name);
        foreach (var (index, part) in target.Parts.Index())
        {
            var id = _byName ? 0 : part.Column.Id;
            var found = source.IsRepeated
                ? source.Parts[index]
                : (id == 0 ? null : byId[id].FirstOrDefault())
                    ?? byName[part.Column.Name].FirstOrDefault(other => id == 0 || other.Column.Id == 0);
            if (found is not null)
            {
                Match(found, part, inner);
                continue;
            }

            var guide = source.Parent is null ? -1 : _positions[source.Leaves[0]];
            byte[] nulls = part.Column.IsRequired ? [.. inner[..^1], Unfit] : inner;
            _routes.AddRange(part.Leaves.Select(_ => new Route(guide, source.InnerDepth, nulls)));
        }
    }

    /// <summary>The source of a leaf.</summary>
    /// <param name="From">The position of the source's leaf; -1 for one null in each row.</param>
    /// <param name="Depth">The highest repetition level that counts.</param>
    /// <param name="Levels">The definition level for each of the source's. The last serves higher ones too.</param>
    private sealed record Route(int From, int Depth, byte[] Levels);
}
