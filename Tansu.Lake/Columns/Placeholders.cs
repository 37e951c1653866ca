using Tansu.Schemas.Values;

namespace Tansu.Lake.Columns;

/// <summary>Finds the placeholders that Debezium sends for PostgreSQL's unchanged TOAST values.</summary>
internal sealed class Placeholders(Rows rows)
{
    private readonly (int Position, Leaf Leaf)[] _candidates =
    [
        .. rows.Root.Parts.Index()
            .Where(part => part.Item.Column.Kind is DataKind.Text or DataKind.Bytes or DataKind.List or DataKind.Map
                && !ColumnNames.IsReserved(part.Item.Column.Name))
            .SelectMany(part => part.Item.Leaves.TakeLast(1).Select(leaf => (part.Index, leaf))),
    ];

    /// <summary>The placeholder as a JSON string.</summary>
    public static ReadOnlySpan<byte> Json => "\"__debezium_unavailable_value\""u8;

    public Rows Rows => rows;

    private static ReadOnlySpan<byte> Text => Json[1..^1];

    /// <summary>Whether a leaf's values in one row are a placeholder. An array of integers has its bytes.</summary>
    public static bool Matches(Leaf leaf, int first, int count)
    {
        if (leaf.HasBytes)
        {
            return count == 1 && Matches(leaf.BytesAt(first));
        }

        var matches = count == Text.Length;
        for (var index = 0; matches && index < count; index++)
        {
            matches = leaf.Numbers[first + index] == Text[index];
        }

        return matches;
    }

    /// <summary>Appends the positions of the last row's columns that have a placeholder.</summary>
    public int[] InLastRow(int[] found)
    {
        foreach (var (position, leaf) in _candidates)
        {
            var count = leaf.LastRowValues;
            if (Matches(leaf, leaf.ValueCount - count, count))
            {
                found = [.. found, position];
            }
        }

        return found;
    }

    // The further forms are those of bytea in JSON without a schema, of uuid[], and of hstore.
    private static bool Matches(ReadOnlySpan<byte> value) => value.SequenceEqual(Text)
        || value.SequenceEqual("X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="u8)
        || value.SequenceEqual("b68a35a7-17ad-35b3-af2a-ae46edb4545a"u8)
        || value.SequenceEqual("""{"__debezium_unavailable_value":"__debezium_unavailable_value"}"""u8);
}
