using System.Security.Authentication;
using Npgsql;

namespace Tansu.Adapters.Stores;

/// <summary>
/// The URL's parameters for encryption, certificates and proofs of identity, which depend on one another.
/// </summary>
internal sealed class PostgresTls
{
    public const string SystemRoots = "system";

    private SslProtocols _highest;

    /// <summary>
    /// Whether connections are encrypted, and how strictly the server is checked (<c>sslmode</c>); null for the
    /// default.
    /// </summary>
    public SslMode? Mode { get; private set; }

    /// <summary>Whether the mode is <c>no-verify</c>, which ignores any CA file.</summary>
    public bool IsUnchecked { get; private set; }

    /// <summary>The file of the authority's certificate, or <c>system</c>.</summary>
    public string? RootCertificate { get; set; }

    /// <summary>Whether the server must prove, on the same connection, that it knows the password.</summary>
    public ChannelBinding ChannelBinding { get; set; } = ChannelBinding.Prefer;

    /// <summary>
    /// The ways in which the server may authenticate the client, in the driver's words; null for any way.
    /// </summary>
    public string? RequireAuth { get; private set; }

    /// <summary>Whether encryption begins at once, without first asking whether the server supports it.</summary>
    public bool IsDirect { get; set; }

    /// <summary>Whether to send no client certificate, even if there is one.</summary>
    public bool WithholdsCertificate { get; set; }

    /// <summary>Whether TLS 1.3 is the lowest version that is allowed.</summary>
    public bool IsNewestOnly { get; set; }

    /// <summary>The allowed versions of TLS; none for the system's choice.</summary>
    public SslProtocols Versions => IsNewestOnly ? SslProtocols.Tls13 : _highest;

    public void SetMode(string name, string value)
    {
        Mode = PostgresParameters.OneOf(
            name,
            value,
            ("disable", SslMode.Disable),
            ("allow", SslMode.Allow),
            ("prefer", SslMode.Prefer),
            ("require", SslMode.Require),
            ("no-verify", SslMode.Require),
            ("verify-ca", SslMode.VerifyCA),
            ("verify-full", SslMode.VerifyFull));
        IsUnchecked = value == "no-verify";
    }

    public void SetHighestVersion(string name, string value)
    {
        if (PostgresParameters.OneOf(name, value, ("TLSv1.3", 3), ("TLSv1.2", 2), ("TLSv1.1", 1), ("TLSv1", 1)) is var version and < 3)
        {
            _highest = version == 2
                ? SslProtocols.Tls12
                : throw PostgresParameters.Refused(name, "requests an insecure TLS version: remove it");
        }
    }

    /// <summary>
    /// Sets the allowed ways of authentication from a list such as <c>scram-sha-256,md5</c> or <c>!password</c>.
    /// </summary>
    public void SetRequiredAuthentication(string name, string value)
    {
        var isNegative = value.StartsWith('!');
        var ways = new List<string>();
        foreach (var part in value.Split(',', StringSplitOptions.TrimEntries))
        {
            if (part.StartsWith('!') != isNegative)
            {
                throw PostgresParameters.Refused(name, "cannot mix allowed methods with methods negated by '!'");
            }

            var way = PostgresParameters.OneOf(
                name,
                part.TrimStart('!'),
                ("scram-sha-256", "ScramSHA256"),
                ("md5", "MD5"),
                ("password", "Password"),
                ("none", "None"),
                ("gss", "GSS"),
                ("sspi", "SSPI"),
                ("oauth", ""));
            if (way.Length > 0)
            {
                ways.Add(isNegative ? "!" + way : way);
            }
        }

        RequireAuth = ways.Count > 0 || isNegative
            ? string.Join(',', ways)
            : throw PostgresParameters.Refused(
                name,
                "allows only OAuth, which is not supported: use a role with a password or a client certificate");
    }

    /// <summary>Writes these parameters into the driver's settings.</summary>
    public void Apply(NpgsqlConnectionStringBuilder driver)
    {
        if (RootCertificate == SystemRoots)
        {
            // A well-known authority gives certificates to everybody, so only the name in a certificate proves
            // anything.
            if ((Mode ?? SslMode.VerifyFull) != SslMode.VerifyFull)
            {
                throw PostgresParameters.Refused("sslrootcert", "is 'system', which needs sslmode=verify-full");
            }

            Mode = SslMode.VerifyFull;
        }
        else
        {
            driver.RootCertificate = RootCertificate;

            // Do as PostgreSQL's own clients: if the URL names an authority, that authority must have signed the
            // certificate.
            Mode = Mode == SslMode.Require && RootCertificate is not null && !IsUnchecked ? SslMode.VerifyCA : Mode;
        }

        driver.SslMode = Mode ?? SslMode.Prefer;

        // Always set the negotiation, or the driver would let PGSSLNEGOTIATION override the URL.
        driver.SslNegotiation = SslNegotiation.Postgres;
        if (IsDirect)
        {
            driver.SslNegotiation = driver.SslMode >= SslMode.Require
                ? SslNegotiation.Direct
                : throw PostgresParameters.Refused("sslnegotiation", "is 'direct', which needs sslmode=require or stricter");
        }

        // The driver binds only SCRAM to the channel, and would follow a server that asks for another way to
        // authenticate.
        driver.ChannelBinding = ChannelBinding;
        driver.RequireAuth = ChannelBinding == ChannelBinding.Require ? "ScramSHA256" : RequireAuth;
    }
}
