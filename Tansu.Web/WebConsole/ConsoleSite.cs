using Tansu.Adapters.Stores;
using Tansu.Broker.Memory;
using Tansu.Broker.Network;
using Tansu.Broker.Quotas;
using Tansu.Engine.Schemas;
using Tansu.Schemas;
using Tansu.Web.Http;

namespace Tansu.Web.WebConsole;

/// <summary>The console's files and its JSON API (docs/operations/console.md). Safe for any thread.</summary>
internal sealed class ConsoleSite(
    ConsoleAccess access,
    Overview overview,
    ClusterCalls calls,
    Func<ConnectionInfo, LocalConnection> connect,
    HttpMemory memory,
    int maxBytes,
    TimeProvider clock) : IHttpSite
{
    private const int MaxBodyBytes = 64 * 1024;

    /// <summary>The limit for a record or a schema, which grows with escapes and indentation.</summary>
    private const int MaxDocumentBytes = 1024 * 1024;

    /// <summary>The API's requests that wait, run or send. Health checks keep the port's other connections.</summary>
    private readonly FairPlaces _places = new(12, spare: 12);

    private readonly ConsoleTurns _turns = new(clock);

    /// <summary>The routes of the page's files and of the API.</summary>
    public static HttpRoutes Routes { get; } = new(
        "GET / /console/* /api/session /api/overview /api/warnings /api/tables /api/audit /api/transactions",
        "GET /api/dead-letters /api/config-plan /api/offsets /api/pieces /api/download /api/subjects",
        "GET /api/lags /api/history /api/deleted /api/deletion-plan",
        "GET POST /api/records /api/resend /api/reset /api/history-length /api/restore",
        "GET POST DELETE /api/users /api/acls",
        "GET POST PATCH DELETE /api/topics",
        "GET POST PATCH /api/subject",
        "GET PATCH /api/quotas /api/configs",
        "GET /api/top /api/cost",
        "GET DELETE /api/connections /api/group /api/groups",
        "POST /api/empty /api/find-key",
        "POST DELETE /api/login");

    public HttpMemory Memory => memory;

    public TimeSpan Timeout { get; } = TimeSpan.FromSeconds(12);

    public bool Has(string path) =>
        path == "/" || path.StartsWith("/console/", StringComparison.Ordinal) || IsOfApi(path);

    public async Task<HttpAnswer> AnswerAsync(HttpRequest request, CancellationToken cancellationToken)
    {
        if (!IsOfApi(request.Path))
        {
            return PageFiles.Answer(request);
        }

        try
        {
            // Only an admitted user may take the memory for a large body.
            var hasDocument = request is { Method: "POST", Path: "/api/records" or "/api/subject" };
            if (!hasDocument)
            {
                await ReadBodyAsync(request, MaxBodyBytes);
            }

            var visitor = await access.AdmitAsync(request, cancellationToken);
            request.Identify(visitor.User?.Principal);
            if (hasDocument)
            {
                await ReadBodyAsync(request, MaxDocumentBytes);
            }

            return request.TryEnter(_places)
                ? await CallAsync(request, visitor, cancellationToken).WaitAsync(Timeout, cancellationToken)
                : throw new ConsoleException(ConsoleException.TooMany, "the console is busy: try again");
        }
        catch (ConsoleException refusal)
        {
            var answer = JsonAnswer.Failure(refusal.Status, refusal.Message);
            return answer with { Header = answer.Header + refusal.Header };
        }
        catch (FormatException malformed)
        {
            return JsonAnswer.Failure("400 Bad Request", malformed.Message);
        }
        catch (Exception refusal) when (refusal is RegistryException or SchemaException)
        {
            return JsonAnswer.Failure(ConsoleException.Refused, refusal.Message);
        }
        catch (StoreException)
        {
            // The store's own words may name an access key.
            return JsonAnswer.Failure(ConsoleException.Unavailable, "the schemas cannot be read from the store: run tansu check if this persists");
        }
        catch (TimeoutException)
        {
            return JsonAnswer.Failure(ConsoleException.Unavailable, "the storage request timed out; a change may still take effect");
        }
    }

    public HttpAnswer Refuse(bool isBusy, string message) =>
        JsonAnswer.Failure(isBusy ? ConsoleException.TooMany : ConsoleException.Refused, message);

    private static bool IsOfApi(string path) => path.StartsWith("/api/", StringComparison.Ordinal);

    private static async Task ReadBodyAsync(HttpRequest request, int limitBytes)
    {
        if (!await request.TryReadBodyAsync(limitBytes))
        {
            throw new ConsoleException(
                "413 Content Too Large", $"the request body must be at most {limitBytes} bytes");
        }
    }

    private async Task<HttpAnswer> CallAsync(HttpRequest request, Visitor visitor, CancellationToken cancellationToken)
    {
        if (!Routes.Has(request.Method, request.Path))
        {
            visitor.RequireUser();
            throw ConsoleException.NotFound();
        }

        using var answer = new JsonAnswer(maxBytes);
        switch (request.Method, request.Path)
        {
            case ("GET", "/api/session"):
                access.WriteSession(answer.Json, visitor);
                break;
            case ("POST", "/api/login"):
                answer.Header = access.BeginLogin(request, answer.Json, visitor);
                break;
            case ("DELETE", "/api/login"):
                answer.Header = await access.EndLoginAsync(request, answer.Json);
                break;
            case ("GET", "/api/overview"):
                access.RequireMetrics(visitor);
                await overview.WriteAsync(answer.Json, visitor.User);
                break;
            case ("GET", "/api/warnings"):
                access.Require(visitor, Operation.Alter);
                await overview.WriteWarningsAsync(answer.Json, cancellationToken);
                break;
            default:
                var connection = connect(visitor.RequireUser());
                var call = calls.Find(request, answer, connection, maxBytes);
                await _turns.RunAsync(connection, call, cancellationToken);
                break;
        }

        return answer.Finish();
    }
}
