using System.Net;
using System.Security.Authentication;
using System.Text.RegularExpressions;
using Npgsql;

namespace Tansu.Adapters.Stores;

/// <summary>A server that a URL names.</summary>
/// <param name="Name">The server's name or address, or the directory of its Unix socket.</param>
/// <param name="Address">
/// The address to connect to, if the name only serves to check the certificate; otherwise null.
/// </param>
/// <param name="Port">The port, which is also part of the name of a Unix socket.</param>
internal readonly record struct PostgresHost(string Name, string? Address, int Port)
{
    /// <summary>Whether connections use a Unix socket. The name of an abstract socket begins with '@'.</summary>
    public bool IsSocket => Address is null && (Path.IsPathRooted(Name) || Name.StartsWith('@'));

    public override string ToString() => Name.Contains(':') && !Name.StartsWith('/') ? $"[{Name}]:{Port}" : $"{Name}:{Port}";
}

/// <summary>The settings in a PostgreSQL URL: the servers, and how to connect to each of them.</summary>
internal sealed partial class PostgresSettings
{
    public const int DefaultPort = 5432;

    private const int WriteBufferBytes = 128 * 1024;

    private readonly SslProtocols _tlsVersions;
    private readonly bool _usesSystemRoots;
    private readonly bool _withholdsCertificate;
    private readonly string? _certificate;

    /// <summary>Combines parameters into settings.</summary>
    /// <exception cref="StoreRefusedException">The parameters contradict one another.</exception>
    public PostgresSettings(PostgresParameters parameters)
    {
        Driver = parameters.Driver;
        Variables = parameters.Variables.Credentials;
        Driver.Username = Given(parameters.User) ?? Given(Variables.GetExactly("PGUSER")) ?? Environment.UserName;
        Driver.Password = Given(parameters.Password) ?? Given(Variables.GetExactly("PGPASSWORD"));
        Driver.Database = Given(parameters.Database) ?? Driver.Username;
        Driver.ApplicationName = Given(parameters.ApplicationName) ?? parameters.FallbackApplicationName;
        Driver.SearchPath = Given(parameters.SearchPath);
        SearchPath = Driver.SearchPath ?? SearchPathOf(Driver.Options);
        SharesSessions = parameters.SharesSessions;
        AllowsAsyncStandby = parameters.AllowsAsyncStandby;
        Notices = parameters.Notices;
        Hosts = HostsOf(parameters);
        var variables = new PostgresVariables(parameters, Hosts);
        variables.ApplySecurity();
        IgnoredLocation = variables.FindIgnoredLocation(Driver.Database);
        var serverOptions = Driver.Options ?? Variables.Unprefixed.Get("PGOPTIONS");
        EnvironmentSearchPath = SearchPathOf(serverOptions);
        Keepalives = new PostgresKeepalives(serverOptions);
        EnvironmentNote = variables.Applied.Count == 0
            ? IgnoredLocation?.Explanation
            : $"The environment sets {string.Join(", ", variables.Applied)}. {IgnoredLocation?.Explanation}".TrimEnd();
        try
        {
            parameters.Tls.Apply(Driver);
        }
        catch (StoreRefusedException conflict) when (EnvironmentNote is not null)
        {
            throw StoreEnvironment.Annotate(conflict, EnvironmentNote);
        }

        _usesSystemRoots = parameters.Tls.RootCertificate == PostgresTls.SystemRoots;
        _tlsVersions = parameters.Tls.Versions;

        // libpq connects without a client certificate if its file does not exist.
        _certificate = File.Exists(Driver.SslCertificate) ? Driver.SslCertificate : null;
        _withholdsCertificate = parameters.Tls.WithholdsCertificate || _certificate != Driver.SslCertificate;

        // The driver accepts an interval only together with a time.
        Driver.TcpKeepAliveTime = parameters.KeepAliveSeconds;
        Driver.TcpKeepAliveInterval = parameters.KeepAliveSeconds > 0 ? parameters.KeepAliveInterval : 0;

        // Every call has a time limit of its own, which PostgresCancellation enforces.
        Driver.CommandTimeout = 0;

        // The store changes only a session's keepalives, which must stay.
        Driver.NoResetOnClose = true;
        Driver.GssEncryptionMode = GssEncryptionMode.Disable;
        Driver.Enlist = false;
        Driver.Pooling = false;

        // The driver copies everything that it sends into this buffer, whatever its size, and sends one buffer after
        // another.
        Driver.WriteBufferSize = WriteBufferBytes;
    }

    /// <summary>The driver's settings, without a server.</summary>
    public NpgsqlConnectionStringBuilder Driver { get; }

    /// <summary>The variables with the user and the password, if the URL lacks them.</summary>
    public StoreEnvironment Variables { get; }

    /// <summary>The variables that select another server, database or schema; null if there are none.</summary>
    public IgnoredLocation? IgnoredLocation { get; }

    /// <summary>The search path in PGOPTIONS, which counts if <see cref="SearchPath"/> is null.</summary>
    public string? EnvironmentSearchPath { get; }

    /// <summary>The server's keepalives for the broker's own sessions.</summary>
    public PostgresKeepalives Keepalives { get; }

    /// <summary>Sentences that name the variables that may explain a failure to connect; null for none.</summary>
    public string? EnvironmentNote { get; }

    /// <summary>The servers, at least one. Of several, the store uses the one that accepts writes.</summary>
    public IReadOnlyList<PostgresHost> Hosts { get; }

    /// <summary>Whether a pooler lets connections share sessions; null if the broker has to find out.</summary>
    public bool? SharesSessions { get; }

    /// <inheritdoc cref="PostgresParameters.AllowsAsyncStandby"/>
    public bool AllowsAsyncStandby { get; }

    /// <summary>The schemas of the tables; null for the server's choice.</summary>
    public string? SearchPath { get; }

    /// <summary>A line for each parameter that has no effect here, or a harmful one.</summary>
    public IReadOnlyList<string> Notices { get; }

    /// <summary>Kind and place of the store, without secrets.</summary>
    public string Description => $"postgres {string.Join(',', Hosts)}/{Driver.Database}";

    /// <summary>The role.</summary>
    public string User => Driver.Username!;

    /// <summary>Prepares a source of connections to a server.</summary>
    /// <param name="host">The server.</param>
    /// <param name="address">The IP address to connect to, or the directory of the Unix socket.</param>
    /// <param name="change">Changes the driver's settings for these connections.</param>
    public NpgsqlDataSource SourceOf(PostgresHost host, string address, Action<NpgsqlConnectionStringBuilder>? change)
    {
        if (Variables.HasPrefix && Driver.Password is null && StoreEnvironment.OfProcess.Get("PGPASSWORD") is not null)
        {
            // The driver would send that password, which belongs to another server.
            throw Variables.LacksCredentials("PGPASSWORD");
        }

        var builder = new NpgsqlSlimDataSourceBuilder(Driver.ConnectionString);
        var settings = builder.ConnectionStringBuilder;
        settings.Host = address;
        settings.Port = host.Port;
        settings.SslCertificate = _certificate;
        PostgresVariables.HideUnusableFromDriver(hasCertificate: _certificate is not null);
        change?.Invoke(settings);
        if (settings.Password is null)
        {
            settings.Passfile = null;
            builder.UsePasswordProvider(
                _ => PostgresPasswordFile.Find(Driver, host),
                (_, _) => ValueTask.FromResult(PostgresPasswordFile.Find(Driver, host)));
        }

        // The driver's verify-full prefers PGSSLROOTCERT to the system's CAs, and takes "system" for a file. Its
        // require mode lets the callback restore .NET's own validation of the chain and the host name.
        if (_usesSystemRoots)
        {
            settings.SslMode = SslMode.Require;
        }

        builder.EnableTransportSecurity();
        builder.UseSslClientAuthenticationOptionsCallback(options =>
        {
            options.TargetHost = host.Name;
            options.EnabledSslProtocols = _tlsVersions;
            options.ClientCertificateContext = _withholdsCertificate ? null : options.ClientCertificateContext;
            if (_usesSystemRoots)
            {
                options.RemoteCertificateValidationCallback = null;
            }
        });

        // The store uses only built-in types, which the driver knows.
        builder.ConfigureTypeLoading(static loading => loading.EnableTypeLoading(false));
        return builder.Build();
    }

    private static string? Given(string? text) => string.IsNullOrEmpty(text) ? null : text;

    private static List<PostgresHost> HostsOf(PostgresParameters parameters)
    {
        var names = parameters.Hosts.Split(',');
        var addresses = parameters.Addresses.Split(',');
        var ports = parameters.Ports.Split(',');
        var count = Math.Max(names.Length, addresses.Length);
        if ((names.Length != count && parameters.Hosts.Length > 0)
            || (addresses.Length != count && parameters.Addresses.Length > 0)
            || (ports.Length != count && ports.Length != 1))
        {
            throw new StoreRefusedException(
                "The storage URL must specify one hostaddr per host, and either a single port or one port per host.");
        }

        var hosts = new List<PostgresHost>();
        for (var i = 0; i < count; i++)
        {
            var address = Given(addresses[Math.Min(i, addresses.Length - 1)].Trim());
            var name = Given(names[Math.Min(i, names.Length - 1)].Trim()) ?? address ?? "localhost";
            if (address is not null && !IPAddress.TryParse(address, out _))
            {
                throw PostgresParameters.Refused("hostaddr", "accepts only IP addresses; use host for host names");
            }

            // The driver would take everything after a colon for a port.
            if (name.Contains(':') && !name.StartsWith('/') && !IPAddress.TryParse(name, out _))
            {
                throw PostgresParameters.Refused(
                    "host",
                    "accepts host names, IP addresses or Unix socket directories; specify the port separately");
            }

            var port = ports[ports.Length == 1 ? 0 : i].Trim();
            hosts.Add(new PostgresHost(name, address, port.Length == 0 ? DefaultPort : PostgresParameters.Number("port", port, 1, IPEndPoint.MaxPort)));
        }

        return hosts;
    }

    /// <summary>
    /// Returns the last search path in options for the server: <c>-c name=value</c>, <c>-cname=value</c> or
    /// <c>--name=value</c>.
    /// </summary>
    private static string? SearchPathOf(string? options) =>
        options is not null && SearchPathOption().Matches(options) is [.., var last] ? EscapedCharacter().Replace(last.Groups[1].Value, "$1") : null;

    [GeneratedRegex(@"(?:^|\s)(?:-c\s*|--)search[_-]path=((?:\\.|[^\\\s])*)")]
    private static partial Regex SearchPathOption();

    [GeneratedRegex(@"\\(.)")]
    private static partial Regex EscapedCharacter();
}
