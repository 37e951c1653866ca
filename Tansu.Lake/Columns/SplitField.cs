namespace Tansu.Lake.Columns;

/// <summary>A field that has several columns, because its type has changed.</summary>
/// <param name="Path">The names of the columns around the field, each with a dot.</param>
/// <param name="Columns">The field's columns, the oldest first.</param>
internal sealed record SplitField(string Path, Column[] Columns)
{
    /// <summary>Finds such fields at any depth.</summary>
    public static List<SplitField> AllOf(TableColumns columns) =>
        [.. Find([.. columns.All.Where(column => !ColumnNames.IsReserved(column.Name))], "")];

    /// <summary>Describes the values that a query of the first column misses.</summary>
    public string Describe() => $"{Path}{Columns[0].Name} is null in the rows that have {Path}{Columns[^1].Name}";

    private static IEnumerable<SplitField> Find(IReadOnlyList<Column> columns, string path) => columns
        .GroupBy(column => ColumnNames.OriginOf(column).Field)
        .Where(same => same.Count() > 1)
        .Select(same => new SplitField(path, [.. same]))
        .Concat(columns.SelectMany(column => Find(column.Parts, $"{path}{column.Name}.")));
}
