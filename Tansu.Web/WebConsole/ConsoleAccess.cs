using System.Net;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using Serilog;
using Tansu.Broker.Login;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.Codec;
using Tansu.CommandLine;
using Tansu.Engine;
using Tansu.Tool.Terminal;
using Tansu.Web.Http;

namespace Tansu.Web.WebConsole;

/// <summary>The sender of a request to the console.</summary>
/// <param name="User">The principal and address for the broker's handlers; null if only metrics may be shown.</param>
internal sealed record Visitor(ConnectionInfo? User)
{
    /// <summary>The reason why a visitor has no user.</summary>
    public const string NotLocal =
        "without authentication, the console shows topics, records and groups only at http://localhost on the "
        + "broker's own machine, and not through a proxy or a container's published port. Use an SSH tunnel, or "
        + "start the broker with --web-console-token random (docs/operations/console.md)";

    /// <summary>Returns the user, or refuses the request.</summary>
    public ConnectionInfo RequireUser() => User ?? throw new ConsoleException(ConsoleException.Forbidden, NotLocal);
}

/// <summary>Decides who may use the console's API, and as which principal (docs/operations/console.md).</summary>
internal sealed class ConsoleAccess(
    Cluster cluster,
    BrokerSettings settings,
    IAuthorizer authorizer,
    Authenticator logins,
    ConsoleToken? consoleToken,
    ConsoleLogouts logouts,
    ILogger log,
    TimeProvider expiryClock)
{
    private const string Unauthorized = ConsoleException.Unauthorized;
    private const string UserPrefix = "User:";

    private static readonly string[] ProxyHeaders = ["Forwarded:", "Via:", "X-Forwarded-", "X-Real-IP:", "X-Envoy-", "CF-Connecting-IP:", "Fly-Client-IP:"];

    private readonly byte[] _secret = RandomNumberGenerator.GetBytes(32);
    private readonly ConsoleLogin _userLogin = new(logins.Users.FindSigningSecret, expiryClock);

    private ConsoleLogin TokenLogin => new(_ => consoleToken?.Secret, expiryClock);

    private bool IsProtected =>
        settings.Acls.HasLogin
        || settings.Options.Tls.ClientAuth != TlsClientAuth.None
        || settings.Get(BrokerFlags.MetricsAuthentication) != MetricsAuth.None
        || authorizer is not AclAuthorizer { IsOpenToAll: true };

    /// <summary>Tells the operator why the console's token opens nothing.</summary>
    public void WarnIfTokenIsUseless()
    {
        if (consoleToken is not null && IsProtected)
        {
            log.Warning(
                "--web-console-token has no effect, because this broker has authentication or ACLs. The console "
                + "accepts only cluster users");
        }
    }

    /// <summary>Finds the sender of a request.</summary>
    /// <exception cref="ConsoleException">The request is refused.</exception>
    public async Task<Visitor> AdmitAsync(HttpRequest request, CancellationToken cancellationToken)
    {
        if (!request.IsSameOrigin)
        {
            throw new ConsoleException(ConsoleException.Forbidden, "the request is cross-origin, or a proxy changed its Host header");
        }

        // Another broker may have taken the first permission.
        await cluster.CatalogNotOlderThanAsync(cluster.MaxCatalogAge);
        var principal = TakesCertificateOf(request) ? request.CertificatePrincipal
            : TakesPasswordsFrom(request) ? await LogInAsync(request, cancellationToken)
            : await PrincipalWithoutUserAsync(request);
        var visitor = new Visitor(principal is null
            ? null
            : new ConnectionInfo(0, request.Client.ToString(), settings.Listeners[0].Name, cancellationToken)
            {
                Principal = principal,
                Address = request.Client.Address,
                TimeProvider = TimeProvider.System,
            });
        return request.Method == "GET" || HasToken(request, visitor.RequireUser())
            ? visitor
            : throw new ConsoleException(ConsoleException.Forbidden, "changes require the token from /api/session in the X-Tansu-Token header");
    }

    /// <summary>Writes the visitor's principal, token and listeners, or the reason why there are none.</summary>
    public void WriteSession(Utf8JsonWriter json, Visitor visitor)
    {
        json.WriteString("principal", visitor.User?.Principal);
        json.WriteString("token", visitor.User is { } user ? TokenOf(user) : null);
        json.WriteString("limited", visitor.User is null ? Visitor.NotLocal : null);
        json.WriteObjects("listeners", visitor.User is null ? [] : settings.Listeners, listener =>
        {
            json.WriteString("protocol", Listener.SchemeOf(listener.Protocol));
            json.WriteString("address", listener.Told.Text);
        });
    }

    /// <summary>Writes the ticket of a new login, and returns the header line with its cookie.</summary>
    public string BeginLogin(HttpRequest request, Utf8JsonWriter json, Visitor visitor)
    {
        // A login must not prolong itself, so the request needs the password or token that has admitted it.
        var takesPasswords = TakesPasswordsFrom(request);
        if (request.Header("Authorization") is null || (!takesPasswords && consoleToken is null))
        {
            throw new ConsoleException(
                ConsoleException.Forbidden, "logging in requires a password or the console token");
        }

        var (ticket, header) = takesPasswords
            ? _userLogin.Begin(request, visitor.RequireUser().Principal[UserPrefix.Length..])
            : TokenLogin.Begin(request, "");
        json.WriteString("ticket", ticket);
        return header;
    }

    /// <summary>Ends a request's login on all brokers, and returns the header line that removes its cookie.</summary>
    public async Task<string> EndLoginAsync(HttpRequest request, Utf8JsonWriter json)
    {
        var login = _userLogin.Find(request) ?? TokenLogin.Find(request);
        json.WriteBoolean("stored", login is null || await logouts.EndAsync(login));
        return ConsoleLogin.End(request);
    }

    /// <summary>Refuses a visitor who may not read <c>/metrics</c>.</summary>
    public void RequireMetrics(Visitor visitor)
    {
        if (settings.Get(BrokerFlags.MetricsAuthentication) != MetricsAuth.None)
        {
            Require(visitor, Operation.Describe);
        }
    }

    /// <summary>Refuses a visitor who lacks a permission for the cluster.</summary>
    public void Require(Visitor visitor, Operation operation)
    {
        var user = visitor.RequireUser();
        if (!authorizer.Allows(new RequestContext(user, 0, 0, null), operation, ResourceType.Cluster, null))
        {
            throw new ConsoleException(ConsoleException.Forbidden, $"{user.Principal} needs an ACL for {operation} on the cluster");
        }
    }

    /// <summary>Whether a request comes straight from this machine, and is meant for it.</summary>
    internal static bool IsLocal(HttpRequest request) =>
        // Sidecars of service meshes relay from other loopback addresses, such as 127.0.0.6.
        (request.Client.Address.Equals(IPAddress.Loopback) || request.Client.Address.Equals(IPAddress.IPv6Loopback))
        // A foreign page can have its own name resolve to this machine (DNS rebinding), but cannot change the header.
        && request.HostName is "localhost" or "127.0.0.1" or "[::1]"
        // Browsers never speak HTTP/1.0. Many versions of nginx do by default, and add no header.
        && request.Version != "HTTP/1.0"
        && !Array.Exists(request.Headers, static line => Array.Exists(ProxyHeaders, name => line.StartsWith(name, StringComparison.OrdinalIgnoreCase)));

    // A password must open no more here than at a listener. Beside client certificates a user may exist only for
    // /metrics, while the cluster has no permissions that would hold that user back.
    private bool TakesPasswordsFrom(HttpRequest request) =>
        settings.Login.Mechanisms.Any(static mechanism => mechanism != BearerExchange.Name)
        && settings.Listeners.Any(listener => listener.RequiresLogin && Reaches(request, listener));

    private bool TakesCertificateOf(HttpRequest request) =>
        request.CertificatePrincipal is not null
        && request.Header("Authorization") is null
        && settings.Listeners.Any(listener => listener.Protocol == ListenerProtocol.Tls && Reaches(request, listener));

    private static bool Reaches(HttpRequest request, Listener listener) => IsLocal(request) || listener.Address.Host is "::" or "0.0.0.0";

    private async Task<string?> PrincipalWithoutUserAsync(HttpRequest request)
    {
        if (IsProtected)
        {
            throw new ConsoleException(
                ConsoleException.Forbidden,
                "the console is unavailable: this broker restricts access but has no listener with password "
                + "authentication (docs/operations/console.md)");
        }

        // With a token the address counts for nothing: a proxy on this machine may look like a local browser.
        if (consoleToken is not null && await FindUserAsync(TokenLogin, request) is null)
        {
            consoleToken.Require(request);
        }

        return consoleToken is not null || IsLocal(request) ? ConnectionInfo.Anonymous : null;
    }

    private async Task<string?> FindUserAsync(ConsoleLogin kind, HttpRequest request) =>
        ConsoleLogin.IsUsedBy(request) && kind.Find(request) is { } login && await logouts.HoldsAsync(login)
            ? login.User
            : null;

    private async Task<string> LogInAsync(HttpRequest request, CancellationToken cancellationToken)
    {
        if (ConsoleLogin.IsUsedBy(request))
        {
            return UserPrefix + (await FindUserAsync(_userLogin, request) ?? throw ConsoleLogin.Ended());
        }

        var (user, password) = HttpLogin.Read(request) ?? throw new ConsoleException(Unauthorized, "log in as a cluster user");

        // HTTP Basic ends the name at its first colon, so a name with colons also comes in a header of its own.
        var (name, both) = (Uri.UnescapeDataString(request.Header("X-Tansu-User") ?? ""), $"{user}:{password}");
        if (both.StartsWith($"{name}:", StringComparison.Ordinal))
        {
            (user, password) = (name, both[(name.Length + 1)..]);
        }

        try
        {
            return await logins.CheckAsync(request.Client, request.Slot, user, password, cancellationToken)
                ?? throw new ConsoleException(Unauthorized, "invalid username or password");
        }
        catch (CloseConnectionException busy)
        {
            throw new ConsoleException(ConsoleException.TooMany, busy.Message);
        }
    }

    private bool HasToken(HttpRequest request, ConnectionInfo user) =>
        CryptographicOperations.FixedTimeEquals(Encoding.UTF8.GetBytes(request.Header("X-Tansu-Token") ?? ""), Encoding.UTF8.GetBytes(TokenOf(user)));

    // A load balancer may send a change, such as a logout, to another broker than the one that gave the token.
    private string TokenOf(ConnectionInfo user)
    {
        var shared = user.Principal == ConnectionInfo.Anonymous
            ? consoleToken?.Secret
            : cluster.Catalog.Security.DecoySecret;
        byte[] key = [.. shared is { Length: > 0 } ? shared : _secret, .. "console token"u8];
        return Convert.ToHexString(HMACSHA256.HashData(key, Encoding.UTF8.GetBytes(user.Principal)));
    }
}
