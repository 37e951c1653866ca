using System.Diagnostics;
using Tansu.Schemas;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Columns;

/// <summary>The place of a column in <see cref="Rows"/>. It splits nested values as Parquet does.</summary>
/// <remarks>
/// A definition level counts the optional columns that are present, and the lists that are not empty, on the way to a
/// leaf. A repetition level is the depth of the list in which a value begins a new element, and 0 for a new row.
/// </remarks>
internal abstract class Slot(Column column, Group? parent) : ValueSink
{
    public Column Column { get; } = column;

    public Group? Parent { get; } = parent;

    /// <summary>The definition level of a value that is not null.</summary>
    public int Level { get; } = parent is null ? 0 : parent.InnerLevel + (column.IsRequired ? 0 : 1);

    /// <summary>The number of lists and maps around the column.</summary>
    public int Depth { get; } = parent?.InnerDepth ?? 0;

    /// <summary>The repetition level of the next value.</summary>
    public int Repetition { get; set; }

    /// <summary>The leaves in or below this slot.</summary>
    public abstract Leaf[] Leaves { get; }

    public override void Number(long value) => throw new UnreachableException();

    public override void Real(double value) => throw new UnreachableException();

    public override void Unscaled(Int128 value) => throw new UnreachableException();

    public override void Bytes(ReadOnlySpan<byte> value) => throw new UnreachableException();

    public override void Begin() => throw new UnreachableException();

    public override ValueSink Part(int index) => throw new UnreachableException();

    public override void End() => throw new UnreachableException();

    protected int NullLevel() =>
        Column.IsRequired ? throw new SchemaException($"the column {Column.Name} must not be null") : Level - 1;
}

/// <summary>A struct, a list or a map, or the whole row.</summary>
internal sealed class Group : Slot
{
    private readonly Slot?[] _takers;
    private readonly Slot[] _absent = [];
    private readonly Dropped _dropped;
    private int _count;

    public Group(Column column, Group? parent, Meter meter) : base(column, parent)
    {
        (IsRepeated, _dropped) = (column.Kind != DataKind.Struct, new(meter));
        _takers = Parts = [.. column.Parts.Select(Slot (part) =>
            part.Kind >= DataKind.Struct ? new Group(part, this, meter) : new Leaf(part, this, meter))];
        Leaves = [.. Parts.SelectMany(part => part.Leaves)];
    }

    /// <summary>Makes a sink for the same columns whose parts are those of a schema.</summary>
    /// <param name="group">The columns.</param>
    /// <param name="takers">The sink for each part in the schema; null drops the part.</param>
    /// <param name="absent">The columns that the schema lacks.</param>
    public Group(Group group, Slot?[] takers, Slot[] absent) : base(group.Column, group.Parent)
    {
        (IsRepeated, Parts, Leaves, _dropped) = (group.IsRepeated, group.Parts, group.Leaves, group._dropped);
        (_takers, _absent) = (takers, absent);
    }

    public bool IsRepeated { get; }

    public Slot[] Parts { get; }

    public override Leaf[] Leaves { get; }

    /// <summary>The definition level from which the parts have values or nulls of their own.</summary>
    public int InnerLevel => Level + (IsRepeated ? 1 : 0);

    public int InnerDepth => Depth + (IsRepeated ? 1 : 0);

    public override void Null()
    {
        if (Parent is not null)
        {
            Fill(NullLevel());
            return;
        }

        // A datum that is null leaves all columns of the value null.
        Array.ForEach(_takers, taker => taker?.Null());
        End();
    }

    public override void Begin() => _count = 0;

    public override ValueSink Part(int index)
    {
        _count += IsRepeated && index == 0 ? 1 : 0;
        if (_takers[index] is not { } taker)
        {
            return _dropped.Part(0);
        }

        taker.Repetition = _count > 1 ? InnerDepth : Repetition;
        return taker;
    }

    public override void End()
    {
        foreach (var slot in _absent)
        {
            slot.Repetition = Repetition;
            slot.Null();
        }

        if (IsRepeated && _count == 0)
        {
            Fill(Level);
        }
        else if (_count > 1 && Column.Kind == DataKind.Map && Leaves[0].EndsWithEqualValues(_count))
        {
            // Some readers refuse the whole file for one such map.
            throw new SchemaException("a map has a duplicate key");
        }
    }

    private void Fill(int level)
    {
        foreach (var leaf in Leaves)
        {
            leaf.AddLevel(Repetition, level);
        }
    }

    /// <summary>The sink of fields for which a table has no room. Each counts against the row's limit.</summary>
    private sealed class Dropped(Meter meter) : IgnoringSink
    {
        public override ValueSink Part(int index)
        {
            meter.Limit--;
            meter.Take(0);
            return this;
        }
    }
}
