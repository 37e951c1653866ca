using System.Text;
using Tansu.Broker.Login;
using Tansu.Broker.Network;
using Tansu.Broker.Settings;
using Tansu.Codec.Text;
using Tansu.CommandLine;
using Tansu.Web.Http;

namespace Tansu.Web.Tables;

/// <summary>
/// Authenticates the clients of the broker's Iceberg catalog. Many engines lack HTTP Basic, so the token endpoint takes
/// a user and a password as OAuth's client credentials (RFC 6749, 4.4).
/// </summary>
internal sealed class CatalogLogin(BrokerSettings settings, Authenticator logins, TimeProvider expiryClock)
{
    private const int MaxFormBytes = 16 * 1024;

    /// <summary>The grant of RFC 8693, with which Iceberg's Java client renews its token.</summary>
    private const string Exchange = "urn:ietf:params:oauth:grant-type:token-exchange";

    private readonly CatalogTokens _tokens = new(logins.Users.FindSigningSecret, expiryClock);

    /// <summary>Whether clients need a user. The port lets in no more than the Kafka listeners do.</summary>
    private bool HasLogin =>
        settings.Acls.HasLogin || settings.Get(BrokerFlags.MetricsAuthentication) != MetricsAuth.None;

    /// <summary>Finds the sender of a request; null if the sender must authenticate first.</summary>
    public async ValueTask<HttpUser?> SenderOfAsync(HttpRequest request, CancellationToken cancellationToken) =>
        !HasLogin ? HttpUser.Of(request.CertificatePrincipal
            ?? (settings.Options.Tls.ClientAuth == TlsClientAuth.Required ? null : ConnectionInfo.Anonymous))
        : _tokens.FindUser(HttpLogin.TokenOf(request)) is { } user ? HttpUser.Of($"User:{user}")
        : await HttpLogin.SenderOfAsync(logins, request, cancellationToken);

    /// <summary>Answers a request for a token, with a status and JSON.</summary>
    public async Task<(int Status, byte[] Body)> IssueAsync(HttpRequest request, CancellationToken cancellationToken)
    {
        if (!await request.TryReadBodyAsync(MaxFormBytes))
        {
            return Error(400, "invalid_request", $"The form has more than {MaxFormBytes} bytes.");
        }

        // A form is encoded as a query is.
        var form = new HttpRequest("", "?" + Encoding.UTF8.GetString(request.Body), "", [], request.Client);
        if (form.Parameter("grant_type") is not ("client_credentials" or Exchange))
        {
            return Error(400, "unsupported_grant_type", "Send a form with grant_type=client_credentials.");
        }

        // An open cluster checks no token, but some engines cannot do without one.
        var token = !HasLogin ? "anonymous"
            : await UserOfAsync(request, form, cancellationToken) is { } user ? _tokens.Issue(user)
            : null;
        return token is null
            ? Error(
                401, "invalid_client", "Send a cluster username as client_id and its password as client_secret.")
            : (200, JsonOutput.ObjectBytes(json =>
            {
                json.WriteString("access_token", token);
                json.WriteString("token_type", "bearer");
                json.WriteString("issued_token_type", "urn:ietf:params:oauth:token-type:access_token");
                json.WriteNumber("expires_in", CatalogTokens.LifetimeSeconds);
            }));
    }

    private static (int Status, byte[] Body) Error(int status, string code, string description) =>
        (status, JsonOutput.ObjectBytes(json =>
        {
            json.WriteString("error", code);
            json.WriteString("error_description", description);
        }));

    private async Task<string?> UserOfAsync(HttpRequest request, HttpRequest form, CancellationToken cancellationToken)
    {
        var credentials = form.Parameter("client_secret") is { } secret
            ? (form.Parameter("client_id") ?? "", secret)
            : HttpLogin.Read(request);
        if (credentials is not var (user, password))
        {
            return _tokens.FindUser(form.Parameter("subject_token"));
        }

        var principal = await logins.CheckAsync(request.Client, request.Slot, user, password, cancellationToken);
        return principal == $"User:{user}" ? user : null;
    }
}
