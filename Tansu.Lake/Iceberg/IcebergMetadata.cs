using System.Text.Json.Nodes;
using Tansu.Lake.Columns;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Iceberg;

/// <summary>A table's metadata file. It stays JSON, so that the properties of other writers are kept.</summary>
/// <remarks>
/// Each change is made here and also noted as an update of the REST API. A commit to files writes the changed JSON, and
/// a commit to a catalog sends the updates.
/// </remarks>
internal sealed class IcebergMetadata(JsonObject root)
{
    private const int FirstPartitionFieldId = 1000;

    public JsonObject Root => root;

    /// <summary>The changes since this object was read.</summary>
    public List<JsonObject> Updates { get; } = [];

    public long Sequence => root.NumberOrNull("last-sequence-number") ?? 0;

    public long? SnapshotId => root.NumberOrNull("current-snapshot-id") is { } id and not -1 ? id : null;

    public JsonNode? Snapshot => SnapshotId is { } id ? Find("snapshots", "snapshot-id", id) : null;

    public JsonNode Schema => Find("schemas", "schema-id", root.Number("current-schema-id"));

    public TableColumns Columns => IcebergSchema.Read(Schema, root.Number("last-column-id"));

    /// <summary>The metadata of a table without snapshots. Catalogs give these columns the same ids.</summary>
    public static IcebergMetadata Empty(string location) => new(new JsonObject
    {
        ["format-version"] = 2,
        ["table-uuid"] = Guid.NewGuid().ToString(),
        ["location"] = location,
        ["last-sequence-number"] = 0,
        ["last-updated-ms"] = 0,
        ["last-column-id"] = TableColumns.Initial.LastId,
        ["current-schema-id"] = 0,
        ["schemas"] = Json.Array(IcebergSchema.Write(TableColumns.Initial, 0)),
        ["default-spec-id"] = 0,
        ["partition-specs"] = Json.Array(new JsonObject { ["spec-id"] = 0, ["fields"] = new JsonArray() }),
        ["last-partition-id"] = FirstPartitionFieldId - 1,
        ["default-sort-order-id"] = 0,
        ["sort-orders"] = Json.Array(new JsonObject { ["order-id"] = 0, ["fields"] = new JsonArray() }),
    });

    public JsonNode Spec(long id) => Find("partition-specs", "spec-id", id);

    public string? Property(string name) => root["properties"].TextOrNull(name);

    /// <summary>A snapshot and those before it on its branch that have not expired, newest first.</summary>
    public IEnumerable<JsonNode> AncestorsOf(long? id)
    {
        Dictionary<long, JsonNode> rest = [];
        foreach (var snapshot in root.Items("snapshots"))
        {
            rest[snapshot.Number("snapshot-id")] = snapshot;
        }

        for (; id is { } next && rest.Remove(next, out var found); id = found.NumberOrNull("parent-snapshot-id"))
        {
            yield return found;
        }
    }

    /// <summary>Whether a spec, a sort order or another branch may need a column. Branches share the schema.</summary>
    public bool DependsOn(int columnId) =>
        root.Items("partition-specs").Concat(root.Items("sort-orders")).SelectMany(list => list.Items("fields"))
            .Any(field => field.NumberOrNull("source-id") == columnId)
        || root.Members("refs").Any(one => one.Key != "main" && one.Value.TextOrNull("type") == "branch");

    /// <summary>Replaces the spec of a table that is not stored yet. Some engines refuse a table with two.</summary>
    public void SetFirstSpec(PartitionField[] fields)
    {
        (root["partition-specs"], root["last-partition-id"]) = (new JsonArray(), FirstPartitionFieldId - 1);
        SpecOf(fields);
    }

    /// <summary>The conditions of the REST API under which a commit is based on this version.</summary>
    public JsonArray Requirements() => Json.Array(
        new JsonObject { ["type"] = "assert-table-uuid", ["uuid"] = root.Text("table-uuid") },
        new JsonObject { ["type"] = "assert-ref-snapshot-id", ["ref"] = "main", ["snapshot-id"] = SnapshotId },
        Requirement("current-schema-id", "current-schema-id"),
        Requirement("last-assigned-field-id", "last-column-id"),
        Requirement("default-spec-id", "default-spec-id"),
        Requirement("last-assigned-partition-id", "last-partition-id"));

    public void SetColumns(TableColumns columns)
    {
        var fields = FieldsOf(columns);
        if (fields == FieldsOf(Columns))
        {
            return;
        }

        var id = root.Items("schemas").Max(schema => schema.Number("schema-id")) + 1;
        var added = IcebergSchema.Write(columns, id);
        if (Schema["identifier-field-ids"] is { } identifiers)
        {
            added["identifier-field-ids"] = identifiers.DeepClone();
        }

        Append("schemas", added);
        (root["current-schema-id"], root["last-column-id"]) = (id, columns.LastId);
        Updates.Add(new() { ["action"] = "add-schema", ["schema"] = added, ["last-column-id"] = columns.LastId });
        Updates.Add(new() { ["action"] = "set-current-schema", ["schema-id"] = -1 });

        static string FieldsOf(TableColumns columns) => IcebergSchema.Write(columns, 0).ToText();
    }

    /// <summary>Finds or adds the spec with these fields. A field of an earlier spec keeps its id.</summary>
    public JsonNode SpecOf(PartitionField[] fields)
    {
        var specs = root.Items("partition-specs").ToList();
        if (specs.Find(spec => spec.Items("fields").Select(KeyOf).SequenceEqual(fields.Select(KeyOfNew))) is { } found)
        {
            return found;
        }

        var lastId = Math.Max(root.Number("last-partition-id"), FirstPartitionFieldId - 1);
        var names = specs.SelectMany(spec => spec.Items("fields")).Select(field => field.Text("name")).ToHashSet();
        var added = new JsonObject
        {
            ["spec-id"] = specs.Select(spec => spec.Number("spec-id") + 1).DefaultIfEmpty().Max(),
            ["fields"] = Json.Array(fields.Select(field =>
                specs.SelectMany(spec => spec.Items("fields"))
                    .FirstOrDefault(old => KeyOf(old) == KeyOfNew(field))?.DeepClone()
                ?? new JsonObject
                {
                    ["source-id"] = field.Column.Id,
                    ["field-id"] = ++lastId,
                    ["name"] = field.Term.TakeName(names),
                    ["transform"] = field.Term.Transform,
                })),
        };
        Append("partition-specs", added);
        root["last-partition-id"] = lastId;
        Updates.Add(new() { ["action"] = "add-spec", ["spec"] = added });
        return added;

        static string KeyOf(JsonNode field) => $"{field.Number("source-id")} {field.Text("transform")}";

        static string KeyOfNew(PartitionField field) => $"{field.Column.Id} {field.Term.Transform}";
    }

    public void SetDefaultSpec(PartitionField[] fields)
    {
        var id = SpecOf(fields).Number("spec-id");
        if (id != root.Number("default-spec-id"))
        {
            root["default-spec-id"] = id;
            Updates.Add(new() { ["action"] = "set-default-spec", ["spec-id"] = id });
        }
    }

    public void SetProperty(string name, string value)
    {
        (root["properties"] ??= new JsonObject())[name] = value;
        Updates.Add(new() { ["action"] = "set-properties", ["updates"] = new JsonObject { [name] = value } });
    }

    /// <summary>Adds a snapshot as the head of the main branch.</summary>
    public void AddSnapshot(JsonObject snapshot)
    {
        var id = snapshot.Number("snapshot-id");
        Append("snapshots", snapshot);
        Append("snapshot-log", new() { ["snapshot-id"] = id, ["timestamp-ms"] = snapshot.Number("timestamp-ms") });
        (root["current-snapshot-id"], root["last-sequence-number"]) = (id, snapshot.Number("sequence-number"));
        var main = (root["refs"] ??= new JsonObject())["main"] ??= new JsonObject { ["type"] = "branch" };
        main["snapshot-id"] = id;
        var move = main.DeepClone().AsObject();
        (move["action"], move["ref-name"]) = ("set-snapshot-ref", "main");
        Updates.Add(new() { ["action"] = "add-snapshot", ["snapshot"] = snapshot });
        Updates.Add(move);
    }

    public void RemoveSnapshots(HashSet<long> ids)
    {
        // The log must have no gaps, or a query for a time would get a snapshot that was not current then.
        var log = root["snapshot-log"] as JsonArray ?? [];
        log.RemoveRange(0, log.ToList().FindLastIndex(IsRemoved) + 1);
        foreach (var name in new[] { "snapshots", "statistics", "partition-statistics" })
        {
            (root[name] as JsonArray)?.RemoveAll(IsRemoved);
        }

        // Catalogs on Iceberg's Java library before 1.9 take only one id in an update.
        Updates.AddRange(
            ids.Select(id => new JsonObject { ["action"] = "remove-snapshots", ["snapshot-ids"] = Json.Array(id) }));

        bool IsRemoved(JsonNode? entry) => entry.NumberOrNull("snapshot-id") is { } id && ids.Contains(id);
    }

    /// <summary>Adds a copy of an object to an array of the metadata.</summary>
    public JsonArray Append(string name, JsonObject item)
    {
        var array = (root[name] ??= new JsonArray()).AsArray();
        array.Add(item.DeepClone());
        return array;
    }

    private JsonObject Requirement(string name, string property) =>
        new() { ["type"] = "assert-" + name, [name] = root.Number(property) };

    private JsonNode Find(string array, string key, long id) =>
        root.Items(array).LastOrDefault(item => item.Number(key) == id)
        ?? throw new InvalidDataException($"the metadata lacks the {key} {id}");
}
