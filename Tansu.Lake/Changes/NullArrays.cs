using Tansu.Lake.Columns;
using Tansu.Lake.Tables;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Changes;

/// <summary>Finds the nulls that may be unchanged TOAST values: Debezium has no placeholder for most arrays.</summary>
/// <remarks>A PostGIS geometry counts as such an array. It is a struct that begins with its bytes.</remarks>
internal sealed class NullArrays(TableLog log)
{
    private const string SmallMark = "arrays-are-small", FullMark = "identity-is-full";

    /// <summary>PostgreSQL moves a row's largest values to its TOAST table until the row has about this size.</summary>
    private const int ToastRowBytes = 2000, MinToastBytes = 128;

    /// <summary>Whether no such array was ever large, so that updates need not read their previous rows.</summary>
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
        var bytes = 24L + ((long)values.Count * (kind is DataKind.Decimal or DataKind.Text ? 24 : 8));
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
        var mayOmit = !_areSmall && !_isFull && (walker.Operation == "u" || ChangesKey(record));
        foreach (var field in walker.FieldsWithoutPlaceholder)
        {
            if (bindings[field]?.Position is not { } position)
            {
                continue;
            }

            var slot = rows.Rows.Root.Parts[position];
            var count = slot.Leaves[0].LastRowValues;
            _areSmall = _areSmall && !MayBeToasted(rows.Rows, position, (slot.Leaves[0].ValueCount - count, count));
            if (mayOmit && slot.Leaves[^1].Levels[^1] < slot.Level)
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
}
