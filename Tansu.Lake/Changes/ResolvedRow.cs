using Tansu.Lake.Columns;
using Tansu.Schemas;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Changes;

/// <summary>The result of a key's held changes: a row whose unchanged columns come from earlier rows.</summary>
internal sealed class ResolvedRow(RowCells cells, int row, int[] unchanged, ResolvedRow? previous)
{
    /// <summary>The row with the value of each unchanged column, by the column's position; null for none.</summary>
    private readonly Dictionary<int, (RowCells Cells, int Row)?> _inherited =
        unchanged.ToDictionary(position => position, position => previous?.ValueOf(position));

    public void AddTo(RecordRows target)
    {
        var missing = new RestValues();
        try
        {
            Write(target.Rows, missing, inherits: true);
        }
        catch (SchemaException)
        {
            // Together with its earlier values, the row would be too large to read again.
            target.Rows.UndoRow();
            missing.Clear();
            Write(target.Rows, missing, inherits: false);
        }

        target.Rows.EndRows(1);
        target.UnfitRows += missing.IsEmpty ? 0 : 1;
    }

    private (RowCells Cells, int Row)? ValueOf(int position) =>
        _inherited.TryGetValue(position, out var earlier) ? earlier
        : cells.HasValue(row, position) ? (cells, row)
        : null;

    private void Write(Rows target, RestValues missing, bool inherits)
    {
        target.BeginRow(inherits ? Rows.MaxRowBytes : int.MaxValue);
        foreach (var (position, slot) in target.Root.Parts.Index())
        {
            if (!_inherited.TryGetValue(position, out var earlier))
            {
                cells.Copy(row, position, target);
            }
            else if (inherits && earlier is { } found)
            {
                found.Cells.Copy(found.Row, position, target);
            }
            else
            {
                slot.Null();
                missing.Add([ColumnNames.OriginOf(slot.Column).Field], Placeholders.Json);
            }
        }

        if (!missing.IsEmpty)
        {
            var rest = (Leaf)target.SlotOf(InferredValues.Rest)!;
            var json = missing.ToJson(rest.LastRowValues == 0 ? [] : rest.BytesAt(rest.ValueCount - 1));
            rest.Undo(target.Count);
            rest.Bytes(json);
        }
    }
}
