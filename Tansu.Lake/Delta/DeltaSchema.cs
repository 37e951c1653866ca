using System.Text.Json.Nodes;
using Tansu.Lake.Columns;
using Tansu.Lake.Tables;
using Tansu.Schemas.Values;

namespace Tansu.Lake.Delta;

/// <summary>Columns as Delta's JSON.</summary>
internal static class DeltaSchema
{
    private static readonly (DataKind Kind, string Name)[] Names =
    [
        (DataKind.Boolean, "boolean"), (DataKind.Int, "integer"), (DataKind.Long, "long"), (DataKind.Float, "float"),
        (DataKind.Double, "double"), (DataKind.Date, "date"), (DataKind.Timestamp, "timestamp"),
        (DataKind.Text, "string"), (DataKind.Bytes, "binary"),
    ];

    /// <summary>The schema of these columns and of the partition columns, which are in no file.</summary>
    public static string Write(TableColumns columns, PartitionTerm[] terms) => StructOf(
    [
        .. columns.All,
        .. terms.Select(term => new Column(0, term.Name, term.Transform == "day" ? DataKind.Date : DataKind.Text)),
    ]).ToText();

    /// <summary>The columns in the files. Delta finds columns by name, so their ids are just counted.</summary>
    public static TableColumns Read(string schema, PartitionTerm[] terms)
    {
        var lastId = 0;
        Column[] columns =
        [
            .. Json.Parse(schema).Items("fields")
                .Where(field => !Array.Exists(terms, term => term.Name == field.Text("name")))
                .Select(FieldOf),
        ];
        return new(columns, lastId);

        Column FieldOf(JsonNode field) => field["metadata"]?["delta.invariants"] is not null
            ? throw new LakeException(
                $"the column {field.Text("name")} has delta.invariants, which the broker cannot enforce: remove them")
            : ColumnOf(field.Text("name"), field.Need("type"), field.IsTrue("nullable")) with
            {
                Comment = field["metadata"].TextOrNull("comment"),
            };

        Column ColumnOf(string name, JsonNode type, bool isNullable)
        {
            var (id, kind) = (++lastId, type is JsonObject ? type.Text("type") : type.ToString());
            Column column = kind switch
            {
                "struct" => new(id, name, DataKind.Struct, [.. type.Items("fields").Select(FieldOf)]),
                "array" => new(
                    id,
                    name,
                    DataKind.List,
                    ColumnOf("element", type.Need("elementType"), type.IsTrue("containsNull"))),
                "map" => new(
                    id,
                    name,
                    DataKind.Map,
                    ColumnOf("key", type.Need("keyType"), false),
                    ColumnOf("value", type.Need("valueType"), type.IsTrue("valueContainsNull"))),
                _ => ColumnTypes.Read(id, name, kind, Names),
            };
            return column with { IsRequired = !isNullable };
        }
    }

    private static JsonObject StructOf(IReadOnlyList<Column> columns) => new()
    {
        ["type"] = "struct",
        ["fields"] = Json.Array(columns.Select(column => new JsonObject
        {
            ["name"] = column.Name,
            ["type"] = TypeOf(column),
            ["nullable"] = !column.IsRequired,
            ["metadata"] = column.Comment is null ? new JsonObject() : new JsonObject { ["comment"] = column.Comment },
        })),
    };

    private static JsonNode TypeOf(Column column) => column.Kind switch
    {
        DataKind.Struct => StructOf(column.Parts),
        DataKind.List => new JsonObject
        {
            ["type"] = "array",
            ["elementType"] = TypeOf(column.Parts[0]),
            ["containsNull"] = !column.Parts[0].IsRequired,
        },
        DataKind.Map => new JsonObject
        {
            ["type"] = "map",
            ["keyType"] = TypeOf(column.Parts[0]),
            ["valueType"] = TypeOf(column.Parts[1]),
            ["valueContainsNull"] = !column.Parts[1].IsRequired,
        },
        DataKind.Decimal => (JsonNode)$"decimal({column.Precision},{column.Scale})",
        _ => (JsonNode)Array.Find(Names, entry => entry.Kind == column.Kind).Name,
    };
}
