using System.Text.Json.Nodes;
using Tansu.Lake.Tables;

namespace Tansu.Lake.Catalogs;

/// <summary>The answers of the broker's read-only Iceberg REST catalog. They never carry credentials.</summary>
public static class IcebergCatalogApi
{
    /// <summary>The namespace of the topics' tables.</summary>
    public const string Namespace = "tansu";

    /// <summary>The namespace of the dead-letter tables, which have the names of their topics.</summary>
    public const string DeadLettersNamespace = Namespace + RestCatalog.DeadLettersNamespaceSuffix;

    /// <summary>The endpoints that the catalog names in its configuration.</summary>
    public static IReadOnlyList<string> Endpoints { get; } =
    [
        "GET /v1/{prefix}/namespaces",
        "GET /v1/{prefix}/namespaces/{namespace}",
        "HEAD /v1/{prefix}/namespaces/{namespace}",
        "GET /v1/{prefix}/namespaces/{namespace}/tables",
        "GET /v1/{prefix}/namespaces/{namespace}/tables/{table}",
        "HEAD /v1/{prefix}/namespaces/{namespace}/tables/{table}",
    ];

    /// <summary>Answers a request.</summary>
    /// <param name="method">The HTTP method.</param>
    /// <param name="path">The path from <c>/v1/</c> on, with its query, still percent-encoded.</param>
    /// <param name="topics">The topics with an Iceberg table that the caller may read. All others do not exist.</param>
    /// <param name="files">The lake.</param>
    /// <param name="catalog">The external catalog that has the tables' metadata, if there is one.</param>
    /// <param name="cancellationToken">Abandons the request.</param>
    /// <returns>The status, and JSON unless the body is empty.</returns>
    public static async Task<(int Status, byte[] Body)> AnswerAsync(
        string method,
        string path,
        IReadOnlyCollection<string> topics,
        ILakeFiles files,
        RestCatalog? catalog,
        CancellationToken cancellationToken)
    {
        var target = path.Split('?', 2);
        var hasParent = target is [_, var query]
            && query.Split('&').Any(pair => pair.Split('=') is ["parent", not ""]);
        string[] parts =
            [.. target[0].Split('/', StringSplitOptions.RemoveEmptyEntries).Select(Uri.UnescapeDataString)];
        var (status, body) = (method, parts) switch
        {
            ("POST", ["v1", "namespaces", _, "tables", _, "metrics"]) => (204, null),
            (not ("GET" or "HEAD"), _) =>
                Error(403, "ForbiddenException", "this catalog is read-only: produce to the topic"),
            (_, ["v1", "config"]) => Found(new()
            {
                ["defaults"] = new JsonObject(),
                ["overrides"] = new JsonObject(),
                ["endpoints"] = Json.Array(Endpoints.Select(endpoint => (JsonNode)endpoint)),
            }),
            (_, ["v1", "namespaces"]) => Found(new()
            {
                ["namespaces"] = hasParent ? [] : Json.Array(Json.Array(Namespace), Json.Array(DeadLettersNamespace)),
            }),

            // Java asks for `tansu.orders.files` as a table, and tries a metadata table only if no such table exists.
            (_, ["v1", "namespaces", not (Namespace or DeadLettersNamespace), .. var rest]) => Error(
                404,
                rest is ["tables", _] ? "NoSuchTableException" : "NoSuchNamespaceException",
                $"the namespaces are {Namespace} and {DeadLettersNamespace}"),
            (_, ["v1", "namespaces", var space]) =>
                Found(new() { ["namespace"] = Json.Array(space), ["properties"] = new JsonObject() }),
            (_, ["v1", "namespaces", var space, "tables"]) => await ListAsync(space),
            (_, ["v1", "namespaces", var space, "tables", var topic]) => await LoadAsync(space, topic),
            _ => Error(404, "NotFoundException", "this catalog serves only namespaces and tables, without a prefix"),
        };
        return method == "HEAD" ? (status == 200 ? 204 : status, []) : (status, body?.ToBytes() ?? []);

        async Task<(int Status, JsonObject? Body)> ListAsync(string space)
        {
            List<JsonObject> found = [];
            foreach (var topic in topics.Order(StringComparer.Ordinal))
            {
                // Engines load every listed table, so a table without its first commit is left out.
                if ((await LoadAsync(space, topic)).Status != 404)
                {
                    found.Add(new() { ["namespace"] = Json.Array(space), ["name"] = topic });
                }
            }

            return Found(new() { ["identifiers"] = Json.Array(found) });
        }

        async Task<(int Status, JsonObject? Body)> LoadAsync(string space, string topic)
        {
            var name = space == Namespace ? topic : topic + RestCatalog.DeadLettersSuffix;
            var home = CatalogTable.HomeOf(new(files, name), catalog);
            try
            {
                return topics.Contains(topic) && await home.LoadAsync(cancellationToken) is { } metadata
                    ? Found(new() { ["metadata-location"] = home.Location, ["metadata"] = metadata })
                    : Error(
                        404, "NoSuchTableException", "a table needs tansu.lake=iceberg, a record, and a READ ACL");
            }
            catch (Exception error) when (error is LakeException || LakeException.IsDamage(error))
            {
                return Error(503, "ServiceUnavailableException", "the table is unavailable: see tansu lake status");
            }
        }
    }

    private static (int Status, JsonObject? Body) Found(JsonObject body) => (200, body);

    private static (int Status, JsonObject? Body) Error(int status, string type, string message) =>
        (status, new() { ["error"] = new JsonObject { ["message"] = message, ["type"] = type, ["code"] = status } });
}
