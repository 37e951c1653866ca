using System.Text;
using Tansu.Broker.Login;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.CommandLine;

namespace Tansu.Web.Http;

/// <summary>
/// Asks clients of the metrics port for a user of the cluster, where the settings say so.
/// </summary>
/// <param name="auth">The pages that need a user (<c>--metrics-auth</c>).</param>
/// <param name="metrics">Knows the broker, once the store is open.</param>
internal sealed class HttpLogin(MetricsAuth auth, BrokerMetrics metrics)
{
    private const string Scheme = "Basic ";
    private const string TokenScheme = "Bearer ";

    private static readonly HttpAnswer Starting = new("503 Service Unavailable", "starting: users are not loaded yet\n");

    private static readonly HttpAnswer NoLogin = Unauthorized("authenticate as a cluster user with HTTP Basic (Prometheus: basic_auth, curl: --user)\n");

    private static readonly HttpAnswer WrongLogin = Unauthorized("invalid username or password (`tansu user create` creates a user or resets a password)\n");

    /// <summary>Judges a request for a page.</summary>
    /// <param name="request">The request.</param>
    /// <param name="cancellationToken">Ends the waiting.</param>
    /// <returns>The refusal; null if the client may read the page.</returns>
    public async ValueTask<HttpAnswer?> RefuseAsync(HttpRequest request, CancellationToken cancellationToken)
    {
        var isMetrics = request.Path == "/metrics";
        if (auth == MetricsAuth.None || (auth == MetricsAuth.Metrics && !isMetrics))
        {
            return null;
        }

        if (metrics.Broker is not { } broker)
        {
            // A health check must not kill a broker that is still starting.
            return isMetrics ? Starting : null;
        }

        HttpUser? user;
        try
        {
            user = await SenderOfAsync(broker.Logins, request, cancellationToken);
        }
        catch (CloseConnectionException busy)
        {
            return new HttpAnswer("503 Service Unavailable", $"{busy.Message}\n");
        }

        if (user is not { Principal: var principal })
        {
            return Read(request) is null ? NoLogin : WrongLogin;
        }

        request.Identify(principal);
        var context = RequestContext.OfHttp(principal, request.Client.Address, user.Groups, broker.TimeProvider);
        return broker.Authorizer.Allows(context, Operation.Describe, ResourceType.Cluster, null)
            ? null
            : new HttpAnswer("403 Forbidden", $"{principal} needs an ACL for Describe on the cluster: tansu acl create {principal} --operation describe --cluster\n");
    }

    /// <summary>
    /// Finds the sender of a request by a password (RFC 7617), a token (RFC 6750), or else the client's certificate.
    /// </summary>
    /// <returns>The user; null if the request has none of these, or a wrong one.</returns>
    /// <exception cref="CloseConnectionException">Too many passwords wait for their check.</exception>
    public static async ValueTask<HttpUser?> SenderOfAsync(
        Authenticator logins, HttpRequest request, CancellationToken cancellationToken)
    {
        if (Read(request) is var (user, password))
        {
            return HttpUser.Of(
                await logins.CheckAsync(request.Client, request.Slot, user, password, cancellationToken));
        }

        return TokenOf(request) is { } token
            ? await logins.CheckTokenAsync(request.Client, request.Slot, token, cancellationToken)
            : HttpUser.Of(request.CertificatePrincipal);
    }

    /// <summary>
    /// Finds the sender on a port that lets in no more than the Kafka listeners do. Without SASL there, passwords count
    /// for nothing here.
    /// </summary>
    /// <returns>The user, or null; and whether a client without one must be rejected.</returns>
    /// <exception cref="CloseConnectionException">Too many passwords wait for their check.</exception>
    public static async ValueTask<(HttpUser? User, bool MustLogIn)> AsOnKafkaAsync(
        Authenticator logins, AclSettings acls, BrokerOptions options, HttpRequest request, CancellationToken token)
    {
        var user = acls.HasLogin
            ? await SenderOfAsync(logins, request, token)
            : HttpUser.Of(request.CertificatePrincipal);
        return (user, user is null && (acls.HasLogin || options.Tls.ClientAuth == TlsClientAuth.Required));
    }

    /// <summary>Reads the bearer token; null if the request has none.</summary>
    public static string? TokenOf(HttpRequest request) => request.Header("Authorization") is { } header
        && header.StartsWith(TokenScheme, StringComparison.OrdinalIgnoreCase)
            ? header[TokenScheme.Length..]
            : null;

    private static HttpAnswer Unauthorized(string body) => new("401 Unauthorized", body)
    {
        Header = "WWW-Authenticate: Basic realm=\"Tansu\", charset=\"UTF-8\"\r\n",
    };

    /// <summary>Reads user and password; null if the request has none.</summary>
    public static (string User, string Password)? Read(HttpRequest request)
    {
        var authorization = request.Header("Authorization");
        if (authorization?.StartsWith(Scheme, StringComparison.OrdinalIgnoreCase) != true)
        {
            return null;
        }

        var encoded = authorization[Scheme.Length..].Trim();
        var bytes = new byte[encoded.Length];
        if (!Convert.TryFromBase64String(encoded, bytes, out var length))
        {
            return null;
        }

        var text = Encoding.UTF8.GetString(bytes, 0, length);
        var colon = text.IndexOf(':', StringComparison.Ordinal);
        return colon < 0 ? null : (text[..colon], text[(colon + 1)..]);
    }
}
