using System.Net;
using Tansu.Broker.Login;
using Tansu.Broker.Memory;
using Tansu.Broker.Network;
using Tansu.Broker.Quotas;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Web.Http;

namespace Tansu.Web.SchemaApi;

/// <summary>The services behind the registry's port, which exist only while the store is open.</summary>
internal sealed record RegistryBackend(
    RegistryApi Api, Authenticator Logins, AclSettings Acls, HttpMemory Memory, HttpUsage Usage);

/// <summary>Serves the schema registry on an HTTP port: finds the sender of each request, and reads its body.</summary>
/// <param name="backendOf">Returns the services; null while the broker starts.</param>
/// <param name="options">The broker's options.</param>
/// <param name="isLoopback">Whether only this machine can reach the port.</param>
internal sealed class RegistrySite(Func<RegistryBackend?> backendOf, BrokerOptions options, bool isLoopback) : IHttpSite
{
    /// <summary>The largest body. JSON needs more than a byte for some characters of the largest schema.</summary>
    private const int MaxBodyBytes = 3 * 1024 * 1024;

    private const int Unauthorized = 401;

    /// <summary>The requests that are served at once. Their number bounds the memory of small bodies.</summary>
    private readonly FairPlaces _places = new(64, spare: 16);

    public TimeSpan Timeout => TimeSpan.FromSeconds(60);

    public HttpMemory? Memory => backendOf()?.Memory;

    public bool Has(string path) => true;

    public async Task<HttpAnswer> AnswerAsync(HttpRequest request, CancellationToken cancellationToken)
    {
        try
        {
            return await AskAsync(request, cancellationToken);
        }
        catch (CloseConnectionException busy)
        {
            return Refuse(isBusy: true, busy.Message);
        }
    }

    public HttpAnswer Refuse(bool isBusy, string message) => Error(isBusy ? 429 : 413, message);

    private static HttpAnswer Of(RegistryAnswer answer) => new($"{answer.Status}", answer.Body)
    {
        ContentType = "application/vnd.schemaregistry.v1+json",
        Header = "X-Content-Type-Options: nosniff\r\n"
            + (answer.Status == Unauthorized ? "WWW-Authenticate: Basic realm=\"Tansu\", charset=\"UTF-8\"\r\n" : ""),
    };

    /// <summary>
    /// Whether a foreign page may have made its own name resolve to this broker (DNS rebinding). Such a name is public,
    /// and has no certificate here. Browsers send the origin with each change, but not when they read.
    /// </summary>
    private bool MayBeRebound(HttpRequest request) =>
        options.Get(BrokerFlags.SchemaRegistryListenerUrl) is not { Encrypts: true }
        && (request.Header("Origin")?.StartsWith("http:", StringComparison.Ordinal) ?? isLoopback)
        && request.HostName.Split('.') is [_, .., not ("localhost" or "local" or "internal")]
        && !IPAddress.TryParse(request.HostName, out _);

    private static HttpAnswer Error(int code, string message) => Of(RegistryAnswer.Error(code, message));

    private async Task<HttpAnswer> AskAsync(HttpRequest request, CancellationToken cancellationToken)
    {
        if (backendOf() is not { } backend)
        {
            return Error(503, "The broker is starting. Try again.");
        }

        // A foreign page can make a browser send a POST, with the password that the browser remembers.
        if (!request.IsSameOrigin)
        {
            return Error(403, "Cross-origin requests are not allowed.");
        }

        var (user, mustLogIn) = await HttpLogin.AsOnKafkaAsync(
            backend.Logins, backend.Acls, options, request, cancellationToken);
        if (mustLogIn)
        {
            return Error(
                Unauthorized, "Unauthorized. Authenticate as on the Kafka listener: with a password (HTTP Basic), token or certificate.");
        }

        if (user is null && MayBeRebound(request))
        {
            return Error(
                403, "This request could be a cross-site request. Address the registry as localhost or by IP address, or use tls://.");
        }

        user ??= new HttpUser(ConnectionInfo.Anonymous, UserGroups.None);
        return await backend.Usage.ServeAsync(
            request, user.Principal, () => CallAsync(backend.Api, request, user, cancellationToken), cancellationToken);
    }

    private async Task<HttpAnswer> CallAsync(
        RegistryApi api, HttpRequest request, HttpUser user, CancellationToken cancellationToken)
    {
        await request.EnterAsync(_places, cancellationToken);
        if (!await request.TryReadBodyAsync(MaxBodyBytes))
        {
            return Error(413, $"The request body exceeds {MaxBodyBytes >> 20} MiB. Split the schema with references.");
        }

        var sender = new Requester(user.Principal, request.Client.Address);
        var call = new RegistryCall(request.Method, request.Path, request.Query, request.Body, sender);
        return Of(await api.AnswerAsync(call with { Groups = user.Groups }));
    }
}
