using System.Security.Cryptography;
using System.Text;
using Serilog;
using Serilog.Events;
using Tansu.Broker.Network;
using Tansu.CommandLine;
using Tansu.Web.Http;

namespace Tansu.Web.WebConsole;

/// <summary>The secret of <c>--web-console-token</c>, which opens the console of a broker without users.</summary>
/// <remarks>
/// Only the header <c>Authorization</c> carries the token. In a URL it would reach histories, referrers and the logs of
/// proxies.
/// </remarks>
internal sealed class ConsoleToken(string token, RateLimitedLog refusals)
{
    private const string Scheme = "Bearer ";

    // Compare hashes, so that the time of a comparison does not tell the token's length.
    private readonly byte[] _hash = HashOf(token);

    /// <summary>The secret that signs the logins which are made with this token.</summary>
    public byte[] Secret => _hash;

    /// <summary>Returns the token of the options, or null. Shows a random token, and never any other.</summary>
    public static ConsoleToken? Of(BrokerOptions options, ILogger log, TimeProvider clock)
    {
        var token = options.Get(BrokerFlags.WebConsoleToken);
        if (token == BrokerFlags.RandomToken)
        {
            // Keep the token out of the log, which operators pass on to others.
            token = RandomNumberGenerator.GetHexString(32, lowercase: true);
            Console.Error.WriteLine($"The console's token, until this broker stops: {token}");
        }

        return token is null ? null : new ConsoleToken(token, new RateLimitedLog(log, clock));
    }

    /// <summary>Rejects a request without this token. Call it for requests that have no valid login.</summary>
    public void Require(HttpRequest request)
    {
        if (ConsoleLogin.IsUsedBy(request))
        {
            // A client can sign a login with a token that it guesses.
            Warn(request, "the session has expired or was created with an invalid token");
        }

        var header = request.Header("Authorization");
        if (header?.StartsWith(Scheme, StringComparison.OrdinalIgnoreCase) != true)
        {
            throw Refusal("send the console's token (--web-console-token) in the header Authorization: Bearer TOKEN");
        }

        if (!CryptographicOperations.FixedTimeEquals(HashOf(header[Scheme.Length..].Trim()), _hash))
        {
            Warn(request, "invalid token");
            throw Refusal("invalid token");
        }
    }

    private void Warn(HttpRequest request, string reason) => refusals.Write(
        LogEventLevel.Warning,
        "The console rejected a request from {RemoteAddress}: {Reason:l}", request.Client.ToString(), reason);

    private static byte[] HashOf(string text) => SHA256.HashData(Encoding.UTF8.GetBytes(text));

    private static ConsoleException Refusal(string message) =>
        new(ConsoleException.Unauthorized, message) { Header = "WWW-Authenticate: Bearer realm=\"Tansu\"\r\n" };
}
