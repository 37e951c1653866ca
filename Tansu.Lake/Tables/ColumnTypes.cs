using Tansu.Lake.Columns;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Tables;

/// <summary>Reads the name of a type without parts, which Iceberg and Delta spell in the same way.</summary>
internal static class ColumnTypes
{
    /// <exception cref="LakeException">Another program has added a column of a type that rows cannot hold.</exception>
    public static Column Read(int id, string name, string type, (DataKind Kind, string Name)[] known)
    {
        if (type.Split(['(', ',', ')'], StringSplitOptions.TrimEntries) is ["decimal", var digits, var scale, ""]
            && TableFolder.NumberOf(digits) is > 0 and <= 38 and var precision
            && TableFolder.NumberOf(scale) is <= 38 and var after)
        {
            return new(id, name, DataKind.Decimal) { Precision = (int)precision, Scale = (int)after };
        }

        return Array.FindIndex(known, entry => entry.Name == type) is >= 0 and var index
            ? new(id, name, known[index].Kind)
            : throw new LakeException($"the broker cannot write columns of type {type}: drop the column {name}");
    }
}
