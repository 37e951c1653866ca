using Tansu.Schemas.Values;

namespace Tansu.Lake.Columns;

/// <summary>Turns the columns of a numeric field into one column of doubles, which has the field's name.</summary>
/// <remarks>
/// A field that changes its type first gets a further column. A joined column that differs from the stored one takes
/// the ids of that further column, since Iceberg must not give an id an incompatible type.
/// </remarks>
internal sealed class JoinedColumns
{
    private readonly Dictionary<int, SplitField> _byColumn;

    /// <summary>Joins some fields. The stored columns have no id above <paramref name="storedLastId"/>.</summary>
    public JoinedColumns(TableColumns columns, IEnumerable<SplitField> fields, int storedLastId)
    {
        _byColumn = fields.SelectMany(field => field.Columns.Select(column => (column.Id, field))).ToDictionary();
        var all = Join(columns.All);
        Columns = new(all, Math.Max(storedLastId, all.Max(LastIdOf)));
    }

    public TableColumns Columns { get; }

    /// <summary>The fields that can be joined, unless their values are too large. Earlier splits remain.</summary>
    public static List<SplitField> FieldsOf(TableColumns columns, int storedLastId) => SplitField.AllOf(columns)
        .FindAll(field => field.Columns.Skip(1).All(other => other.Id > storedLastId && Match(field.Columns[0], other))
            && field.Columns.Any(HasReals));

    /// <summary>Whether a double holds each of the field's whole numbers in these rows.</summary>
    public static bool IsExact(SplitField field, Rows rows) => SlotsOf(rows.Root)
        .Where(slot => field.Columns.Any(column => column.Id == slot.Column.Id))
        .All(slot => slot.Leaves[^1] is not { Column.Kind: DataKind.Long } leaf
            || !leaf.Numbers.ContainsAnyExceptInRange(-JsonColumn.MaxExact, JsonColumn.MaxExact));

    /// <summary>Whether the field's first column already has the joined type.</summary>
    public static bool KeepsType(SplitField field) => InnermostOf(field.Columns[0]).Kind == DataKind.Double;

    /// <summary>Copies rows with the split columns.</summary>
    public Rows Convert(Rows source)
    {
        var target = new Rows(Columns);
        target.BeginRow(int.MaxValue);
        Copy(source.Root, target.Root);
        target.EndRows(source.Count);
        return target;
    }

    private static int LastIdOf(Column column) => column.Parts.Select(LastIdOf).Append(column.Id).Max();

    private static IEnumerable<Slot> SlotsOf(Slot slot) =>
        slot is Group group ? group.Parts.SelectMany(SlotsOf).Append(slot) : [slot];

    private static Column InnermostOf(Column column) => column.Parts is [.., var last] ? InnermostOf(last) : column;

    private static bool HasReals(Column column) => InnermostOf(column).Kind is DataKind.Float or DataKind.Double;

    private static bool IsNumber(DataKind kind) => kind is >= DataKind.Int and <= DataKind.Double;

    private static bool Match(Column one, Column other) => !one.IsRequired && (one.Kind, other.Kind) switch
    {
        var (left, right) when IsNumber(left) && IsNumber(right) => true,
        (DataKind.List, DataKind.List) => Match(one.Parts[0], other.Parts[0]),
        (DataKind.Map, DataKind.Map) => one.Parts[0] is { Parts: [] } key
            && key == other.Parts[0] with { Id = key.Id, Parts = key.Parts } && Match(one.Parts[1], other.Parts[1]),
        _ => false,
    };

    private static Column WithDoubles(Column column) => column.Parts is [.., var last]
        ? column with { Parts = [.. column.Parts.SkipLast(1), WithDoubles(last)] }
        : column with { Kind = DataKind.Double };

    /// <summary>Copies each value of a field from the first of its columns in which it is not null.</summary>
    private static void Coalesce(Slot field, Leaf[] sources, Leaf target)
    {
        var cursors = new (int Level, int Value)[sources.Length];
        while (cursors[0].Level < sources[0].Levels.Length)
        {
            var chosen = 0;
            while (chosen < sources.Length - 1 && sources[chosen].Levels[cursors[chosen].Level] < field.Level)
            {
                chosen++;
            }

            for (var index = 0; index < sources.Length; index++)
            {
                Advance(sources[index], ref cursors[index], field.Depth, index == chosen ? target : null);
            }
        }
    }

    /// <summary>Passes one value of a field at a depth, with all its elements. A target gets a copy.</summary>
    private static void Advance(Leaf source, ref (int Level, int Value) cursor, int depth, Leaf? target)
    {
        do
        {
            var level = source.Levels[cursor.Level];
            target?.Repetition = source.Depth == 0 ? 0 : source.Repetitions[cursor.Level];
            if (level < source.Level)
            {
                target?.AddLevel(target.Repetition, level);
                continue;
            }

            if (source.HasBytes)
            {
                target?.Bytes(source.BytesAt(cursor.Value));
            }
            else if (source.Column.Kind is DataKind.Int or DataKind.Long && target?.Column.Kind == DataKind.Double)
            {
                target.Real(source.Numbers[cursor.Value]);
            }
            else
            {
                target?.Number(source.Numbers[cursor.Value]);
            }

            cursor.Value++;
        }
        while (++cursor.Level < source.Repetitions.Length && source.Repetitions[cursor.Level] > depth);
    }

    private bool IsFurther(Column column) => _byColumn.GetValueOrDefault(column.Id)?.Columns[0].Id is { } first
        && first != column.Id;

    private Column[] Join(IReadOnlyList<Column> columns) =>
    [
        .. columns.Where(column => !IsFurther(column)).Select(column => _byColumn.GetValueOrDefault(column.Id) switch
        {
            null => column with { Parts = Join(column.Parts) },
            var field when KeepsType(field) => column,
            var field => WithDoubles(field.Columns[^1]) with { Name = column.Name, Comment = column.Comment },
        }),
    ];

    private void Copy(Group source, Group target)
    {
        foreach (var (from, to) in source.Parts.Where(part => !IsFurther(part.Column)).Zip(target.Parts))
        {
            var field = _byColumn.GetValueOrDefault(from.Column.Id);
            if (field is null && from is Group group)
            {
                Copy(group, (Group)to);
                continue;
            }

            var slots = field is null
                ? [from]
                : Array.FindAll(source.Parts, part => _byColumn.GetValueOrDefault(part.Column.Id) == field);
            foreach (var (index, leaf) in to.Leaves.Index())
            {
                Coalesce(from, Array.ConvertAll(slots, slot => slot.Leaves[index]), leaf);
            }
        }
    }
}
