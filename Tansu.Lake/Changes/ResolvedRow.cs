using Tansu.Lake.Columns;
using Tansu.Schemas;
using Tansu.Schemas.Json;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Changes;

/// <summary>The result of a key's held changes: a row whose unchanged columns come from earlier rows.</summary>
/// <remarks>An unchanged column has a placeholder, or one of the ambiguous <see cref="NullArrays"/>.</remarks>
internal sealed class ResolvedRow(RowCells cells, int row, int[] unchanged, ResolvedRow? previous)
{
    /// <summary>The row with the value of each unchanged column, by the column's position; null for none.</summary>
    private readonly Dictionary<int, (RowCells Cells, int Row)?> _inherited = unchanged
        .Where(position => !cells.IsNull(row, position) || previous?.MayBeToasted(position) != false)
        .ToDictionary(position => position, position => previous?.ValueOf(position));

    /// <summary>Whether the row is new, and older than deletes that the table has forgotten.</summary>
    public bool MayBeDeleted { get; set; }

    /// <summary>Adds the row. Returns false if one of its unchanged values is missing or uncertain.</summary>
    public bool AddTo(Rows target)
    {
        var missing = new RestValues();
        try
        {
            Write(target, missing, inherits: true);
        }
        catch (SchemaException)
        {
            // Together with its earlier values, the row would be too large to read again.
            target.UndoRow();
            missing.Clear();
            Write(target, missing, inherits: false);
        }

        target.EndRows(1);
        return missing.IsEmpty;
    }

    private (RowCells Cells, int Row)? ValueOf(int position) =>
        _inherited.TryGetValue(position, out var earlier) ? earlier
        : cells.HasValue(row, position) ? (cells, row)
        : null;

    private bool MayBeToasted(int position)
    {
        // After a change of type, the value is in another column of the same field.
        var field = FieldAt(position);
        if (Enumerable.Range(0, cells.Rows.Root.Parts.Length).Any(other => FieldAt(other) == field
            && (_inherited.ContainsKey(other)
                || NullArrays.MayBeToasted(cells.Rows, other, cells.ValuesOf(row, other)))))
        {
            return true;
        }

        // A value that was reported as missing stays so.
        var report = new RestValues();
        Report(position, report);
        return cells.RestOf(row).IndexOf(report.ToJson().AsSpan(1..^1)) >= 0;
    }

    private string FieldAt(int position) => ColumnNames.OriginOf(cells.Rows.Root.Parts[position].Column).Field;

    private void Report(int position, RestValues missing) => missing.Add([FieldAt(position)], Placeholders.Json);

    private void Write(Rows target, RestValues missing, bool inherits)
    {
        var unfit = new RestValues();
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
                var text = found.Cells.RestOf(found.Row);
                using var earlierRest = text.IsEmpty ? null : PlainJson.Parse(text.ToArray());
                unfit.AddPartsOf(FieldAt(position), earlierRest);
                if (cells.IsNull(row, position))
                {
                    Report(position, missing);
                }
            }
            else
            {
                slot.Null();
                Report(position, missing);
            }
        }

        if (!missing.IsEmpty || !unfit.IsEmpty)
        {
            var rest = (Leaf)target.SlotOf(InferredValues.Rest)!;
            rest.Undo(target.Count);
            var known = unfit.IsEmpty ? cells.RestOf(row) : unfit.ToJson(cells.RestOf(row));
            rest.Bytes(missing.IsEmpty ? known : missing.ToJson(known));
        }
    }
}
