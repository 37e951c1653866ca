using System.Buffers;
using Tansu.Adapters.Stores;
using Tansu.Broker.Memory;
using Tansu.Broker.Network;
using Tansu.Broker.Quotas;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Text;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Lake;
using Tansu.Engine.Work;
using Tansu.Lake;
using Tansu.Lake.Catalogs;
using Tansu.Lake.Storage;
using Tansu.Schemas.Formats;
using Tansu.Web.Http;

namespace Tansu.Web.Tables;

/// <summary>
/// Serves the read-only Iceberg REST catalog on the metrics port. A client sees the tables of the topics that it may
/// read. The catalog gives no credentials for the files.
/// </summary>
internal sealed class LakeCatalogSite(
    Cluster cluster,
    LakeConnection lake,
    CatalogLogin login,
    IAuthorizer authorizer,
    HttpMemory memory,
    HttpUsage usage,
    TimeProvider clock) : IHttpSite
{
    /// <summary>The path of the catalog's URL.</summary>
    public const string Root = "/iceberg";

    private const string TokensPath = Root + "/v1/oauth/tokens";

    /// <summary>The requests that are served at once. Health checks keep the port's other connections.</summary>
    private readonly FairPlaces _places = new(12, spare: 12);

    /// <summary>The routes, from the list that the catalog gives to its clients.</summary>
    public static HttpRoutes Routes { get; } = new(
    [
        $"GET {Root}/v1/config",
        $"POST {Root}/v1/namespaces/*/tables/*/metrics {TokensPath}",
        .. from endpoint in IcebergCatalogApi.Endpoints
           where !endpoint.StartsWith("HEAD", StringComparison.Ordinal)
           let parts = endpoint.Replace("/v1/{prefix}", $"{Root}/v1", StringComparison.Ordinal).Split('/')
           select string.Join('/', parts.Select(static part => part.StartsWith('{') ? "*" : part)),
    ]);

    public HttpMemory Memory => memory;

    public TimeSpan Timeout => TimeSpan.FromSeconds(30);

    public bool Has(string path) => path.StartsWith(Root + "/", StringComparison.Ordinal);

    public async Task<HttpAnswer> AnswerAsync(HttpRequest request, CancellationToken cancellationToken)
    {
        try
        {
            return await AskAsync(request, cancellationToken);
        }
        catch (Exception failure) when (failure is CloseConnectionException or LakeException)
        {
            return Error(503, "ServiceUnavailableException", failure.Message);
        }
        catch (Exception failure) when (failure is StoreException or TimeoutException)
        {
            // The store's own words may name an access key.
            return Error(503, "ServiceUnavailableException", "The lake is temporarily unavailable. Try again.");
        }
    }

    public HttpAnswer Refuse(bool isBusy, string message) =>
        Error(503, isBusy ? "SlowDownException" : "ServiceUnavailableException", message);

    private static HttpAnswer Json(int status, byte[] body) => new($"{status}", body)
    {
        ContentType = "application/json",
        Header = "X-Content-Type-Options: nosniff\r\n"
            + (status == 401 ? "WWW-Authenticate: Basic realm=\"Tansu\", charset=\"UTF-8\"\r\n" : ""),
    };

    private static HttpAnswer Error(int status, string type, string message)
    {
        var body = JsonOutput.ObjectBytes(json =>
        {
            json.WriteStartObject("error");
            json.WriteString("message", message);
            json.WriteString("type", type);
            json.WriteNumber("code", status);
            json.WriteEndObject();
        });
        return Json(status, body);
    }

    private async Task<HttpAnswer> AskAsync(HttpRequest request, CancellationToken cancellationToken)
    {
        await cluster.CatalogNotOlderThanAsync(TimeSpan.FromSeconds(1));
        if (request is { Method: "POST", Path: TokensPath })
        {
            var issued = await login.IssueAsync(request, cancellationToken);
            return Json(issued.Status, issued.Body);
        }

        if (await login.SenderOfAsync(request, cancellationToken) is not { } user)
        {
            return Error(401, "NotAuthorizedException", "Authenticate as on the Kafka listener: with a password (HTTP Basic), token or certificate.");
        }

        return await usage.ServeAsync(
            request, user.Principal, () => CallAsync(request, user, cancellationToken), cancellationToken);
    }

    private async Task<HttpAnswer> CallAsync(HttpRequest request, HttpUser user, CancellationToken cancellationToken)
    {
        await request.EnterAsync(_places, cancellationToken);
        var context = RequestContext.OfHttp(user.Principal, request.Client.Address, user.Groups, clock);
        var catalog = cluster.Catalog;
        var topics =
            from topic in TableHealth.TopicsOf(catalog)
            where LakeRules.formatOf(topic.Configs) == "iceberg"
                && LakeRules.reportOf(catalog, topic).TableLake == lake.Files.Url
                && authorizer.Allows(context, Operation.Read, ResourceType.Topic, topic.Name)
            orderby topic.Name
            select topic.Name;
        string[] names = [.. topics];
        Workspace.Keep(names.Sum(static name => 400 + (4L * name.Length)), "The list of tables");

        // Metadata from an external catalog is parsed before its size shows, so its loads take turns.
        var loads = lake.Catalog is not null && request.Path.Contains("/tables", StringComparison.Ordinal);
        Workspace.Use(loads ? Memory.Work.StepBytes : 0, "The table's metadata");
        var (status, body) = await IcebergCatalogApi.AnswerAsync(
            request.Method,
            $"{request.Path[Root.Length..]}?{request.Query}",
            names,
            new MeteredFiles(lake.Files),
            lake.Catalog,
            cancellationToken);
        return Json(status, body);
    }

    /// <summary>Lets each file of metadata draw on the workspace, before it becomes a tree of objects.</summary>
    private sealed class MeteredFiles(ILakeFiles files) : ILakeFiles
    {
        public string Url => files.Url;

        public async Task<byte[]?> ReadAsync(string path, CancellationToken cancellationToken)
        {
            var bytes = await files.ReadAsync(path, cancellationToken);
            Workspace.Use(2 * MemoryCost.OfJson(bytes), "The table's metadata");
            return bytes;
        }

        public Task ReadAsync(string path, long position, Memory<byte> buffer, CancellationToken cancellationToken) =>
            files.ReadAsync(path, position, buffer, cancellationToken);

        public IAsyncEnumerable<LakeFile> ListAsync(string folder, CancellationToken cancellationToken) =>
            files.ListAsync(folder, cancellationToken);

        public Task<bool> CreateAsync(
            string path, ReadOnlySequence<byte> content, CancellationToken cancellationToken) =>
            throw new NotSupportedException();

        public Task PutAsync(string path, ReadOnlySequence<byte> content, CancellationToken cancellationToken) =>
            throw new NotSupportedException();

        public Task DeleteAsync(string path, CancellationToken cancellationToken) => throw new NotSupportedException();
    }
}
