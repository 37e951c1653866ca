using Tansu.Lake.Columns;

namespace Tansu.Lake.Changes;

/// <summary>The result of a key's held changes.</summary>
internal sealed class ResolvedRow(RowCells cells, int row)
{
    public void AddTo(RecordRows target)
    {
        target.Rows.BeginRow(int.MaxValue);
        for (var position = 0; position < target.Rows.Root.Parts.Length; position++)
        {
            cells.Copy(row, position, target.Rows);
        }

        target.Rows.EndRows(1);
    }
}
