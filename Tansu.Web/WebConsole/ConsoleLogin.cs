using System.Buffers.Text;
using System.Globalization;
using System.Security.Cryptography;
using System.Text;
using Tansu.Web.Http;

namespace Tansu.Web.WebConsole;

/// <summary>A login whose signature is valid.</summary>
/// <param name="User">The user; empty for a login with the console's token.</param>
/// <param name="BegunMs">The time of the login, in milliseconds since 1970.</param>
/// <param name="EndMs">The time at which the login expires.</param>
/// <param name="Id">A hash of the ticket, in hexadecimal digits.</param>
internal sealed record LoginTicket(string User, long BegunMs, long EndMs, string Id);

/// <summary>
/// Keeps a browser logged in, so that the page need not keep a password or token. See
/// docs/decisions/0033-logins-of-the-console.md.
/// </summary>
/// <remarks>
/// A login has two halves. The ticket names the user and the end, and the page sends it in a header. The ticket's
/// signature is in a cookie, which no script can read. Each broker can verify a login by itself.
/// </remarks>
/// <param name="secretOf">Finds the secret that signs a user's tickets; null if there is no such user.</param>
/// <param name="timeProvider">The clock.</param>
internal sealed class ConsoleLogin(Func<string, byte[]?> secretOf, TimeProvider timeProvider)
{
    private const string TicketHeader = "X-Tansu-Login";
    private const int NonceBytes = 16;
    private const long LifetimeMs = 12 * TimeSpan.MillisecondsPerHour;

    private long NowMs => timeProvider.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>Whether a request relies on a login, and not on a password or token.</summary>
    public static bool IsUsedBy(HttpRequest request) =>
        request.Header(TicketHeader) is not null && request.Header("Authorization") is null;

    /// <summary>Makes the header line that removes the cookie.</summary>
    public static string End(HttpRequest request) => CookieLine(request, "; Max-Age=0");

    /// <summary>Rejects a request whose login has ended, or has never begun.</summary>
    public static ConsoleException Ended() =>
        new(ConsoleException.Unauthorized, "the session has expired: log in again");

    /// <summary>Makes a ticket for a user who has just shown the password, and the header line of its cookie.</summary>
    public (string Ticket, string Header) Begin(HttpRequest request, string user)
    {
        var endMs = NowMs + LifetimeMs;
        var nonce = Base64Url.EncodeToString(RandomNumberGenerator.GetBytes(NonceBytes));
        var ticket = string.Create(CultureInfo.InvariantCulture, $"{endMs}.{nonce}.{Uri.EscapeDataString(user)}");
        return (ticket, CookieLine(request, SignatureOf(ticket, user) ?? throw Ended()));
    }

    /// <summary>Finds a request's login, even after its logout; null if it is forged or has expired.</summary>
    public LoginTicket? Find(HttpRequest request)
    {
        var ticket = request.Header(TicketHeader) ?? "";
        if (ticket.Split('.', 3) is not [var end, _, var escaped]
            || !long.TryParse(end, NumberStyles.None, CultureInfo.InvariantCulture, out var endMs)
            || endMs <= NowMs)
        {
            return null;
        }

        var user = Uri.UnescapeDataString(escaped);
        if (SignatureOf(ticket, user) is not { } signature)
        {
            return null;
        }

        var expected = Encoding.UTF8.GetBytes($"{CookieNameOf(request)}={signature}");
        var cookies = (request.Header("Cookie") ?? "").Split(';', StringSplitOptions.TrimEntries);
        bool IsExpected(string cookie) =>
            CryptographicOperations.FixedTimeEquals(Encoding.UTF8.GetBytes(cookie), expected);
        var id = Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(ticket)));
        return Array.Exists(cookies, IsExpected) ? new(user, endMs - LifetimeMs, endMs, id) : null;
    }

    // All ports of a host share their cookies, and tunnels to several clusters differ only in the port.
    private static string CookieNameOf(HttpRequest request) =>
        "tansu-login-" + string.Concat(request.Header("Host")?[request.HostName.Length..].Where(char.IsDigit) ?? []);

    // Without a Path the cookie goes only to the API, also behind a proxy that adds a prefix.
    private static string CookieLine(HttpRequest request, string value)
    {
        var secure = request.Header("Origin")?.StartsWith("https:", StringComparison.Ordinal) == true ? "; Secure" : "";
        return $"Set-Cookie: {CookieNameOf(request)}={value}; HttpOnly; SameSite=Strict{secure}\r\n";
    }

    private string? SignatureOf(string ticket, string user) => secretOf(user) is { } secret
        ? Convert.ToHexString(HMACSHA256.HashData(secret, Encoding.UTF8.GetBytes($"console login {ticket}")))
        : null;
}
