using System.Text.Json.Nodes;
using Tansu.Lake.Iceberg;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Catalogs;

/// <summary>A table in an external catalog. The catalog writes metadata files and orders commits.</summary>
internal sealed class CatalogTable(RestCatalog catalog, TableFolder folder) : IIcebergHome
{
    private readonly (string Namespace, string Name) _name = catalog.NameOf(folder);
    private string? _version;

    public string? Location { get; private set; }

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
        var request = new JsonObject
        {
            ["name"] = _name.Name,
            ["location"] = folder.Url,
            ["schema"] = empty.Schema.DeepClone(),
            ["properties"] = new JsonObject
            {
                ["format-version"] = "2",
                ["write.metadata.delete-after-commit.enabled"] = "true",
                ["write.metadata.previous-versions-max"] = $"{VersionFiles.Kept}",
            },
        };
        var answer = await catalog.SendAsync(HttpMethod.Post, TablesPath, request, token);
        if (answer.Status == 409)
        {
            return null;
        }

        // Some catalogs answer with the table that another writer has created and written.
        var created = new IcebergMetadata(Take(answer));
        return created.Sequence > 0 ? null
            : IcebergSchema.Write(created.Columns, 0).ToText() == empty.Schema.ToText() ? created.Root
            : throw new LakeException(
                $"the catalog has given {Subject} other field ids than asked for: use files alone");
    }

    public async Task<bool> IsCurrentAsync(CancellationToken token)
    {
        var newest = new CatalogTable(catalog, folder);
        await newest.LoadAsync(token);
        return newest._version == _version;
    }

    public async Task<JsonObject?> CommitAsync(
        IcebergMetadata changed, JsonArray requirements, long nowMs, CancellationToken token)
    {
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

    public Task TidyAsync(CancellationToken token) => Task.CompletedTask;

    private JsonObject Take(CatalogAnswer answer)
    {
        var body = catalog.Require(answer, Subject);
        var metadata = body.Need("metadata").AsObject();
        body.Remove("metadata");
        Location = body.TextOrNull("metadata-location");
        _version = string.Join(
            ' ', Location, metadata["table-uuid"], metadata["last-sequence-number"], metadata["current-snapshot-id"]);
        return metadata;
    }
}
