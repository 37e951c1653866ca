using System.Collections.Frozen;
using System.Globalization;
using Npgsql;
using Setter = System.Action<Tansu.Adapters.Stores.PostgresParameters, string, string>;

namespace Tansu.Adapters.Stores;

/// <summary>The parameters that a store's URL may have. Of two with the same name, the later one counts.</summary>
/// <remarks>
/// Most are those of PostgreSQL's own clients (libpq). Others come from URLs that providers give for other software.
/// See <c>docs/guides/storage-postgres.md</c> for their meaning.
/// </remarks>
internal sealed class PostgresParameters(Func<string, string?> variables)
{
    public const int DefaultPoolSize = 16;
    public const string AllowAsyncStandby = "allow_async_standby";

    private const int MaxPoolSize = 1000;
    private const int FewConnections = 4;
    private const int MaxConnectSeconds = 1000;
    private const int MaxKeepAliveSeconds = 32767;

    private static readonly FrozenDictionary<string, Setter> Known = new Dictionary<string, Setter>
    {
        ["host"] = static (all, _, value) => all.Hosts = value,
        ["hostaddr"] = static (all, _, value) => all.Addresses = value,
        ["port"] = static (all, _, value) => all.Ports = value,
        ["dbname"] = static (all, _, value) => all.Database = value,
        ["user"] = static (all, _, value) => all.User = value,
        ["password"] = static (all, _, value) => all.Password = value,
        ["env"] = static (all, name, value) => all.Variables =
            StoreEnvironment.Of($"?env={value}", all.Variables.Unprefixed.GetExactly) is { HasPrefix: true } named
                ? named
                : throw Refused(name, "is not a valid environment variable prefix: use letters, digits and '_'"),
        ["passfile"] = static (all, _, value) => all.Driver.Passfile = value,
        ["application_name"] = static (all, _, value) => all.ApplicationName = value,
        ["fallback_application_name"] = static (all, _, value) => all.FallbackApplicationName = value,
        ["options"] = static (all, _, value) => all.Driver.Options = value,
        ["schema"] = static (all, _, value) => all.SearchPath = value == "public" ? "" : value,
        ["connect_timeout"] = SetConnectTimeout,
        ["maximum_pool_size"] = static (all, name, value) => all.Driver.MaxPoolSize = Number(name, value, 1, MaxPoolSize),
        ["connection_limit"] = SetConnectionLimit,
        ["pgbouncer"] = static (all, name, value) => all.SharesSessions = Switch(name, value),
        [AllowAsyncStandby] = static (all, name, value) => all.AllowsAsyncStandby = Switch(name, value),
        ["keepalives"] = static (all, name, value) => all.Driver.TcpKeepAlive = Switch(name, value),
        ["keepalives_idle"] = static (all, name, value) => all.KeepAliveSeconds = Number(name, value, 0, MaxKeepAliveSeconds),
        ["keepalives_interval"] = static (all, name, value) => all.KeepAliveInterval = Number(name, value, 0, MaxKeepAliveSeconds),

        // Encryption, certificates and proofs of identity.
        ["sslmode"] = static (all, name, value) => all.Tls.SetMode(name, value),
        ["ssl"] = static (all, name, value) => all.Tls.SetMode("sslmode", value == "no-verify" ? value : Switch(name, value) ? "require" : "prefer"),
        ["requiressl"] = static (all, name, value) => all.Tls.SetMode("sslmode", Switch(name, value) ? "require" : "prefer"),
        ["sslnegotiation"] = static (all, name, value) => all.Tls.IsDirect = OneOf(name, value, ("postgres", false), ("direct", true)),
        ["sslrootcert"] = static (all, _, value) => all.Tls.RootCertificate = value,
        ["sslcert"] = static (all, _, value) => all.Driver.SslCertificate = value,
        ["sslkey"] = static (all, _, value) => all.Driver.SslKey = value,
        ["sslpassword"] = static (all, _, value) => all.Driver.SslPassword = value,
        ["sslcertmode"] = static (all, name, value) => all.Tls.WithholdsCertificate = OneOf(name, value, ("allow", 0), ("disable", 1), ("require", 2)) switch
        {
            0 => false,
            1 => true,
            _ => throw Refused(name, "requests an unsupported check that adds no security: remove it"),
        },
        ["ssl_min_protocol_version"] = static (all, name, value) =>
            all.Tls.IsNewestOnly = OneOf(name, value, ("TLSv1.3", true), ("TLSv1.2", false), ("TLSv1.1", false), ("TLSv1", false)),
        ["ssl_max_protocol_version"] = static (all, name, value) => all.Tls.SetHighestVersion(name, value),
        ["channel_binding"] = static (all, name, value) => all.Tls.ChannelBinding = OneOf(
            name, value, ("require", ChannelBinding.Require), ("prefer", ChannelBinding.Prefer), ("disable", ChannelBinding.Disable)),
        ["require_auth"] = static (all, name, value) => all.Tls.SetRequiredAuthentication(name, value),

        // Parameters or values that are refused, because they promise something that this program does not do.
        ["target_session_attrs"] = SetWantedServer,
        ["replication"] = Unless(
            static (name, value) => value is not "database" && !Switch(name, value),
            "requests a replication connection, which a broker cannot use: remove it"),
        ["gssencmode"] = Unless(
            static (name, value) => !OneOf(name, value, ("disable", false), ("prefer", false), ("require", true)),
            "requests GSSAPI encryption, which is not supported: remove it and set sslmode"),
        ["min_protocol_version"] = Unless(
            static (name, value) => !OneOf(name, value, ("3.0", false), ("3.2", true), ("latest", true)),
            "requests a protocol version above 3.0, which is not supported: remove it"),
        ["sslsni"] = Unless(Switch, "disables SNI, which is not supported: remove it"),
        ["sslaccept"] = Unless(
            static (name, value) => !OneOf(name, value, ("accept_invalid_certs", false), ("strict", true)),
            "belongs to another driver: use sslmode=verify-full instead"),
        ["sslcrl"] = Unless(
            null,
            "requests certificate revocation lists, which are not supported: remove it, and replace the CA if a "
            + "certificate is compromised"),
        ["sslcrldir"] = Unless(
            null,
            "requests certificate revocation lists, which are not supported: remove it, and replace the CA if a "
            + "certificate is compromised"),
        ["requirepeer"] = Unless(
            null,
            "requests a check of the server's OS user, which is not supported: remove it, and allow only that user to "
            + "write to the socket's directory"),
        ["service"] = Unless(
            null,
            "refers to a connection service file, which is not supported: replace it with parameters in the URL"),
        ["servicefile"] = Unless(
            null,
            "refers to a connection service file, which is not supported: replace it with parameters in the URL"),
        ["scram_client_key"] = Unless(
            null,
            "requests authentication with SCRAM keys, which is not supported: specify the password"),
        ["scram_server_key"] = Unless(
            null,
            "requests authentication with SCRAM keys, which is not supported: specify the password"),
        ["oauth_issuer"] = Unless(null, WithoutOAuth),
        ["oauth_client_id"] = Unless(null, WithoutOAuth),
        ["oauth_client_secret"] = Unless(null, WithoutOAuth),
        ["oauth_scope"] = Unless(null, WithoutOAuth),
        ["oauth_ca_file"] = Unless(null, WithoutOAuth),

        // Parameters that have no effect here, which a notice reports.
        ["krbsrvname"] = Unused,
        ["gsslib"] = Unused,
        ["gssdelegation"] = Unused,
        ["sslkeylogfile"] = Unused,

        // Parameters that can be ignored without loss: text is UTF-8, requests have time limits of their own, and the
        // broker uses one server at a time.
        ["client_encoding"] = Ignored,
        ["keepalives_count"] = Ignored,
        ["tcp_user_timeout"] = Ignored,
        ["load_balance_hosts"] = Ignored,
        ["max_protocol_version"] = Ignored,
        ["sslcompression"] = Ignored,

        // Parameters about other software's prepared statements, pools and versions, which are ignored.
        ["pool_timeout"] = Ignored,
        ["socket_timeout"] = Ignored,
        ["statement_cache_size"] = Ignored,
        ["prepared_statements"] = Ignored,
        ["pool"] = Ignored,
        ["uselibpqcompat"] = Ignored,
        ["supa"] = Ignored,
        ["workaround"] = Ignored,
        ["serverVersion"] = Ignored,
        ["charset"] = Ignored,
        ["encoding"] = Ignored,
    }.ToFrozenDictionary();

    private const string WithoutOAuth =
        "requests OAuth authentication, which is not supported: use a role with a password or a client certificate";

    private readonly HashSet<string> _given = [];

    /// <summary>The names of all parameters.</summary>
    public static IEnumerable<string> Names => Known.Keys;

    /// <summary>The driver's settings that depend on a single parameter.</summary>
    public NpgsqlConnectionStringBuilder Driver { get; } = new() { TcpKeepAlive = true, MaxPoolSize = DefaultPoolSize };

    /// <summary>The variables for the parameters that the URL omits.</summary>
    public StoreEnvironment Variables { get; private set; } = new(variables);

    /// <summary>Settings for encryption and proofs of identity.</summary>
    public PostgresTls Tls { get; } = new();

    /// <summary>The role; empty for the one that the environment names.</summary>
    public string User { get; set; } = "";

    /// <summary>The role's password; empty for the one in the environment or in the password file.</summary>
    public string Password { get; set; } = "";

    /// <summary>
    /// Names, addresses or socket directories of the servers, separated by commas; empty for this machine.
    /// </summary>
    public string Hosts { get; set; } = "";

    /// <summary>
    /// Numeric addresses to connect to, one for each host, so that the hosts' names need not be resolved; empty for
    /// none.
    /// </summary>
    public string Addresses { get; private set; } = "";

    /// <summary>Ports, one for each host or one for all. An empty one means the default port.</summary>
    public string Ports { get; set; } = "";

    /// <summary>The database; empty for the one with the role's name.</summary>
    public string Database { get; set; } = "";

    /// <summary>The name of the broker's sessions on the server.</summary>
    public string ApplicationName { get; private set; } = "";

    /// <summary>The name of the broker's sessions if <see cref="ApplicationName"/> is empty.</summary>
    public string FallbackApplicationName { get; private set; } = "tansu";

    /// <summary>The schema for the tables; empty for the server's choice.</summary>
    public string SearchPath { get; private set; } = "";

    /// <summary>Whether a pooler lets connections share sessions; null if the broker has to find out.</summary>
    public bool? SharesSessions { get; private set; }

    /// <summary>Whether the operator accepts that a failover of the database loses records.</summary>
    public bool AllowsAsyncStandby { get; private set; }

    /// <summary>Seconds of silence after which a connection is tested; 0 for the system's choice.</summary>
    public int KeepAliveSeconds { get; private set; }

    /// <summary>Seconds between two tests of a silent connection; 0 for the system's choice.</summary>
    public int KeepAliveInterval { get; private set; }

    /// <summary>A line for each parameter that has no effect here, or a harmful one.</summary>
    public List<string> Notices { get; } = [];

    /// <summary>Whether a parameter has been set.</summary>
    public bool Has(string name) => _given.Contains(name);

    /// <summary>Sets a parameter from the URL, or from the given variable. An empty value changes nothing.</summary>
    /// <returns>False if no parameter has this name.</returns>
    /// <exception cref="StoreRefusedException">
    /// The value is not allowed, or asks for something that this program cannot do.
    /// </exception>
    public bool TrySet(string name, string value, string? variable = null)
    {
        if (!Known.TryGetValue(name, out var set))
        {
            return false;
        }

        if (value.Length > 0)
        {
            set(this, variable ?? name, value);
            _given.Add(name);
        }

        return true;
    }

    /// <summary>Makes the refusal of a parameter. The message does not repeat the value, which may be secret.</summary>
    public static StoreRefusedException Refused(string name, string why) => new($"{Subject(name)} {why}.");

    /// <summary>Returns the meaning of a word, which must be one of those allowed.</summary>
    public static T OneOf<T>(string name, string value, params ReadOnlySpan<(string Word, T Meaning)> allowed)
    {
        var words = new List<string>();
        foreach (var (word, meaning) in allowed)
        {
            if (word == value)
            {
                return meaning;
            }

            words.Add(word);
        }

        throw Refused(name, $"must be one of {string.Join(", ", words)}");
    }

    /// <summary>Parses a whole number, which must be within a range.</summary>
    public static int Number(string name, string value, int lowest, int highest) =>
        int.TryParse(value, NumberStyles.None, CultureInfo.InvariantCulture, out var number) && number >= lowest && number <= highest
            ? number
            : throw Refused(name, $"must be an integer from {lowest} to {highest}");

    private static string Subject(string name) =>
        Known.ContainsKey(name) ? $"The storage URL parameter {name}" : $"The environment variable {name}";

    private static bool Switch(string name, string value) =>
        OneOf(name, value, ("1", true), ("0", false), ("true", true), ("false", false), ("on", true), ("off", false), ("yes", true), ("no", false));

    /// <summary>
    /// Sets the time limit for connecting. Zero or less means no limit, so that only the request's own limit counts.
    /// </summary>
    private static void SetConnectTimeout(PostgresParameters all, string name, string value) =>
        all.Driver.Timeout = value == "0" || value.StartsWith('-') ? MaxConnectSeconds : Number(name, value, 1, MaxConnectSeconds);

    private static void SetConnectionLimit(PostgresParameters all, string name, string value)
    {
        all.Driver.MaxPoolSize = Number(name, value, 1, MaxPoolSize);
        if (all.Driver.MaxPoolSize < FewConnections)
        {
            all.Notices.Add(
                $"The storage URL parameter {name}={value} will slow the broker down: the default is {DefaultPoolSize} "
                + "connections");
        }
    }

    private static void SetWantedServer(PostgresParameters all, string name, string value)
    {
        var wish = OneOf(name, value, ("any", 0), ("read-write", 0), ("primary", 0), ("prefer-standby", 1), ("read-only", 2), ("standby", 2));
        if (wish == 2)
        {
            throw Refused(name, "requests a read-only server, which a broker cannot use: remove it");
        }

        if (wish == 1)
        {
            Unused(all, name, value);
        }
    }

    private static Setter Unless(Func<string, string, bool>? isHarmless, string why) => (_, name, value) =>
    {
        if (isHarmless is null || !isHarmless(name, value))
        {
            throw Refused(name, why);
        }
    };

    private static void Unused(PostgresParameters all, string name, string value) =>
        all.Notices.Add($"{Subject(name)} is ignored");

    private static void Ignored(PostgresParameters all, string name, string value)
    {
    }
}
