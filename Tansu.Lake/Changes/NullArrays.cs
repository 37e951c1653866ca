using Tansu.Lake.Columns;
using Tansu.Lake.Tables;
using Tansu.Schemas.Connect;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Changes;

/// <summary>Finds the nulls that may be unchanged TOAST values: Debezium has no placeholder for most arrays.</summary>
/// <remarks>Bit strings count as such arrays. So do PostGIS geometries: structs that begin with their bytes.</remarks>
internal sealed class NullArrays(TableLog log)
{
    private const string SmallMark = "arrays-are-small", FullMark = "identity-is-full", LargePrefix = "large-values.";

    /// <summary>PostgreSQL moves a row's largest values to its TOAST table until the row has about this size.</summary>
    private const int ToastRowBytes = 2000, MinToastBytes = 128;

    /// <summary>Whether a column has had a large value, by its id, unless <see cref="_areSmall"/> covers it.</summary>
    private readonly Dictionary<int, long> _large = [];

    /// <summary>Whether no field with <see cref="OmissionSign.Shape"/> was ever large, which saves reads.</summary>
    private bool _areSmall = log.Marks.Count == 0 || log.Marks.GetValueOrDefault(SmallMark) != 0;

    /// <summary>Whether the last update had the old row, as with <c>REPLICA IDENTITY FULL</c>.</summary>
    private bool _isFull = log.Marks.GetValueOrDefault(FullMark) != 0;

    /// <summary>Whether an array can be the largest value of a row that is too large.</summary>
    /// <param name="rows">The rows.</param>
    /// <param name="position">The array's column.</param>
    /// <param name="values">The array's values in the column's first leaf.</param>
    public static bool MayBeToasted(Rows rows, int position, (int First, int Count) values)
    {
        var slot = rows.Root.Parts[position];
        if (slot.Column.Kind == DataKind.Struct)
        {
            // PostGIS keeps geometries inline until the row exceeds a page, whatever the number of columns.
            return values.Count > 0 && slot.Leaves[0].HasBytes
                && slot.Leaves[0].BytesAt(values.First).Length >= ToastRowBytes;
        }

        var kind = slot.Leaves[^1].Column.Kind;
        var leaf = slot.Leaves[0];
        var bytes = 24L;
        for (var index = values.First; index < values.First + values.Count; index++)
        {
            var least = kind is DataKind.Decimal or DataKind.Text ? 24 : 8;
            bytes += Math.Max(least, leaf.HasBytes ? leaf.BytesAt(index).Length : 0);
        }

        return bytes >= MinToastBytes
            && bytes * rows.Columns.All.Count(column => !ColumnNames.IsReserved(column.Name)) >= ToastRowBytes;
    }

    /// <summary>The positions of such nulls in the last row, which was made of this record.</summary>
    public int[] InLastRow(RecordRows rows, in KafkaRecord record)
    {
        int[] positions = [];
        if (rows.LastEvent is not ({ FieldsWithoutPlaceholder.Count: > 0 } walker, var bindings))
        {
            return positions;
        }

        _isFull = walker.Operation == "u" ? walker.HasOldRow : _isFull;
        var mayOmit = !_isFull && (walker.Operation == "u" || ChangesKey(record));
        foreach (var field in walker.FieldsWithoutPlaceholder)
        {
            if (bindings[field.Index]?.Position is not { } position)
            {
                continue;
            }

            var slot = rows.Rows.Root.Parts[position];
            if (WasEverLarge(rows.Rows, position, field.Sign) && mayOmit && slot.Leaves[^1].Levels[^1] < slot.Level)
            {
                positions = [.. positions, position];
            }
        }

        return positions;
    }

    public void Mark(TableChange change)
    {
        foreach (var (mark, isSet) in new[] { (SmallMark, _areSmall), (FullMark, _isFull) })
        {
            if (isSet != (log.Marks.GetValueOrDefault(mark) != 0))
            {
                change.Marks[mark] = isSet ? 1 : 0;
            }
        }

        foreach (var (id, state) in _large)
        {
            if (state != log.Marks.GetValueOrDefault(LargePrefix + id))
            {
                change.Marks[LargePrefix + id] = state;
            }
        }
    }

    /// <summary>Debezium sends an update of the key as a delete, and an insert with this header.</summary>
    private static bool ChangesKey(in KafkaRecord record)
    {
        foreach (var header in record.Headers.Span)
        {
            if (header.Key.Span.SequenceEqual("__debezium.oldkey"u8))
            {
                return true;
            }
        }

        return false;
    }

    private static bool EndsWithAddressesOrRanges(Leaf leaf, int count)
    {
        while (count > 0 && OmittedField.IsAddressOrRange(leaf.BytesAt(leaf.ValueCount - count)))
        {
            count--;
        }

        return count == 0;
    }

    /// <summary>Whether the last row or an earlier one had a value that Debezium may omit from this column.</summary>
    private bool WasEverLarge(Rows rows, int position, OmissionSign sign)
    {
        var slot = rows.Root.Parts[position];
        var leaf = slot.Leaves[0];
        var count = leaf.LastRowValues;
        if (sign == OmissionSign.Shape)
        {
            _areSmall = _areSmall && !MayBeToasted(rows, position, (leaf.ValueCount - count, count));
            return !_areSmall;
        }

        var id = slot.Column.Id;
        if (!_large.TryGetValue(id, out var state))
        {
            state = log.Marks.GetValueOrDefault(LargePrefix + id);
        }

        var wasLarge = state != 0 || ((sign != OmissionSign.Values || EndsWithAddressesOrRanges(leaf, count))
            && MayBeToasted(rows, position, (leaf.ValueCount - count, count)));
        _large[id] = wasLarge ? 1 : 0;
        return wasLarge;
    }
}
