using System.Text.Json.Nodes;
using Tansu.Lake.Iceberg;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Catalogs;

/// <summary>A table in an external catalog. The catalog writes metadata files and orders commits.</summary>
internal sealed class CatalogTable(RestCatalog catalog, TableFolder folder) : IIcebergHome
{
    private readonly (string Namespace, string Name) _name = catalog.NameOf(folder);
    private readonly TableLocation _location = new(catalog, folder);
    private string? _version;

    public string? Location { get; private set; }

    public bool ShowsAllSnapshots => !catalog.IsNessie;

    private string TablesPath => $"namespaces/{Uri.EscapeDataString(_name.Namespace)}/tables";

    private string TablePath => $"{TablesPath}/{Uri.EscapeDataString(_name.Name)}";

    private string Subject => $"the table {_name.Namespace}.{_name.Name}";

    public static IIcebergHome HomeOf(TableFolder folder, RestCatalog? catalog) =>
        catalog is null ? new IcebergFiles(folder) : new CatalogTable(catalog, folder);

    public async Task<JsonObject?> LoadAsync(CancellationToken token)
    {
        var answer = await catalog.SendAsync(HttpMethod.Get, TablePath, null, token);
        return answer.Status == 404 ? null : Take(answer);
    }

    public async Task<JsonObject?> CreateAsync(IcebergMetadata empty, CancellationToken token)
    {
        // The answer does not matter: the namespace may exist, and the broker may lack the right to create one.
        await catalog.SendAsync(
            HttpMethod.Post,
            "namespaces",
            new() { ["namespace"] = Json.Array(_name.Namespace), ["properties"] = new JsonObject() },
            token);
        var asksForLocation = !catalog.Settings.IsS3Tables;
        var answer = await catalog.SendAsync(HttpMethod.Post, TablesPath, CreationOf(empty, asksForLocation), token);
        if (asksForLocation && answer.Status is 400 or 403)
        {
            // Glue needs a location, and Polaris refuses one outside the folder of the namespace.
            var second = await catalog.SendAsync(HttpMethod.Post, TablesPath, CreationOf(empty, false), token);
            answer = second.Status is 400 or 403 ? answer : second;
        }

        if (answer.Status == 409)
        {
            // The files of the lost commit go to the winner's location, whose sweep removes them.
            await new CatalogTable(catalog, folder).LoadAsync(token);
            return null;
        }

        // Some catalogs answer with the table that another writer has created and written.
        var created = new IcebergMetadata(Take(answer));
        return created.Sequence > 0 ? null
            : IcebergSchema.Write(created.Columns, 0).ToText() == empty.Schema.ToText() ? created.Root
            : throw new LakeException(
                $"the catalog changed the field ids of {Subject}: run without --lake-catalog-url");
    }

    public async Task<bool> IsCurrentAsync(CancellationToken token)
    {
        var newest = new CatalogTable(catalog, new(folder.Lake, folder.Name));
        await newest.LoadAsync(token);
        return newest._version == _version;
    }

    public async Task<JsonObject?> CommitAsync(
        IcebergMetadata changed, JsonArray requirements, long nowMs, CancellationToken token)
    {
        await _location.ClaimAsync(changed, token);
        if (catalog.Settings.DropsCapitals)
        {
            ColumnSpellings.Note(changed);
        }

        if (catalog.Settings.IsS3Tables)
        {
            // Athena does not see such a table if a column has a capital.
            ColumnSpellings.Lower(changed);
        }

        var request = new JsonObject
        {
            ["identifier"] = new JsonObject { ["namespace"] = Json.Array(_name.Namespace), ["name"] = _name.Name },
            ["requirements"] = requirements,
            ["updates"] = Json.Array(changed.Updates),
        };
        var answer = await catalog.SendAsync(HttpMethod.Post, TablePath, request, token);

        // A sequence number that a commit to another branch has taken is refused as a bad request.
        return answer.Status is 404 or 409 || (answer.Status == 400 && !await IsCurrentAsync(token))
            ? null
            : Take(answer);
    }

    public Task TidyAsync(DateTimeOffset before, long previousVersions, CancellationToken token) => Task.CompletedTask;

    private JsonObject CreationOf(IcebergMetadata empty, bool hasLocation)
    {
        var properties = new JsonObject { ["format-version"] = "2" };
        if (!catalog.Settings.IsS3Tables)
        {
            properties["write.metadata.delete-after-commit.enabled"] = "true";
        }

        // The specification lets `stage-create` be missing, but Nessie and S3 Tables do not.
        var request = new JsonObject
        {
            ["name"] = _name.Name,
            ["schema"] = empty.Schema.DeepClone(),
            ["partition-spec"] = empty.Spec(0).DeepClone(),
            ["stage-create"] = false,
            ["properties"] = properties,
        };
        if (hasLocation)
        {
            request["location"] = folder.Url;
        }

        return request;
    }

    private JsonObject Take(CatalogAnswer answer)
    {
        var body = catalog.Require(answer, Subject);
        var metadata = body.Need("metadata").AsObject();
        body.Remove("metadata");
        _location.Follow(new(metadata));
        ColumnSpellings.Restore(new(metadata));
        Location = body.TextOrNull("metadata-location");
        _version = string.Join(
            ' ', Location, metadata["table-uuid"], metadata["last-sequence-number"], metadata["current-snapshot-id"]);
        return metadata;
    }
}
