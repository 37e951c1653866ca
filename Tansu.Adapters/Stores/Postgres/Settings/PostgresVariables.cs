using System.Globalization;
using Npgsql;
using Tansu.Codec.Platform;

namespace Tansu.Adapters.Stores;

/// <summary>Applies libpq's environment variables to the parameters that a URL omits.</summary>
/// <remarks>See https://www.postgresql.org/docs/current/libpq-envars.html.</remarks>
internal sealed class PostgresVariables(PostgresParameters parameters, IReadOnlyList<PostgresHost> hosts)
{
    /// <summary>The variables and default files that have been applied.</summary>
    public List<string> Applied { get; } = [];

    /// <summary>
    /// Unsets the process's variables that libpq treats as absent. The driver reads them itself and would fail, and no
    /// setting of it overrides a variable with nothing.
    /// </summary>
    public static void HideUnusableFromDriver(bool hasCertificate)
    {
        foreach (var name in (ReadOnlySpan<string>)["PGSSLCERT", "PGSSLKEY", "PGSSLROOTCERT"])
        {
            if (Environment.GetEnvironmentVariable(name) is { } file
                && (file.Length == 0 || (name == "PGSSLCERT" && !hasCertificate && !File.Exists(file))))
            {
                Environment.SetEnvironmentVariable(name, null);
            }
        }
    }

    /// <summary>Applies the variables for encryption and authentication.</summary>
    /// <exception cref="StoreRefusedException">A variable is invalid, or requests an unsupported feature.</exception>
    public void ApplySecurity()
    {
        Apply("PGSERVICE", "service");
        Apply("PGPASSFILE", "passfile");
        Apply("PGCHANNELBINDING", "channel_binding");
        Apply("PGGSSENCMODE", "gssencmode");
        Apply("PGTARGETSESSIONATTRS", "target_session_attrs");
        Apply("PGMINPROTOCOLVERSION", "min_protocol_version");

        // The driver's own spellings, such as ScramSHA256 and Direct, have always worked.
        Apply("PGREQUIREAUTH", "require_auth", static value =>
            value.ToLowerInvariant().Replace("scramsha256", "scram-sha-256", StringComparison.Ordinal));

        // libpq checks the peer only on Unix sockets, and uses TLS only on TCP.
        if (hosts.Any(static host => host.IsSocket))
        {
            Apply("PGREQUIREPEER", "requirepeer");
        }

        if (hosts.Any(static host => !host.IsSocket))
        {
            ApplyTls();
        }
    }

    /// <summary>Finds the variables with which libpq would use another server, database or schema.</summary>
    public IgnoredLocation? FindIgnoredLocation(string database)
    {
        var own = parameters.Variables;
        var names = new List<string>();
        var port = PostgresSettings.DefaultPort.ToString(CultureInfo.InvariantCulture);
        Compare("PGHOST", parameters.Hosts, string.Join(',', hosts.Select(static host => host.Name)));
        Compare("PGHOSTADDR", parameters.Addresses, string.Join(',', hosts.Select(static host => host.Name)));
        Compare("PGPORT", parameters.Ports, port);
        Compare("PGDATABASE", parameters.Database, database);

        // The driver itself applies PGOPTIONS, but knows no prefix.
        Compare("PGOPTIONS", parameters.Driver.Options, own.Unprefixed.Get("PGOPTIONS") ?? "");
        return names.Count == 0
            ? null
            : new(string.Join(", ", names), "put the intended value in the storage URL, or unset the variable");

        void Compare(string variable, string? inUrl, string used)
        {
            if (string.IsNullOrEmpty(inUrl) && own.Get(variable) is { } value && Canonical(value) != Canonical(used))
            {
                names.Add(own.NameOf(variable));
            }
        }

        static string Canonical(string value) => value is "127.0.0.1" or "::1" ? "localhost" : value;
    }

    private static string TlsVersion(string value) => value.Replace("tlsv", "TLSv", StringComparison.OrdinalIgnoreCase);

    private void ApplyTls()
    {
        var tls = parameters.Tls;
        if (tls.Mode is null)
        {
            Apply("PGSSLMODE", "sslmode");
        }

        if (tls.Mode is null)
        {
            Apply("PGREQUIRESSL", "sslmode", static value => value.StartsWith('1') ? "require" : null);
        }

        if (tls.Mode is null && parameters.Variables.Unprefixed.Get("PGSSLMODE") is not null)
        {
            parameters.Notices.Add(
                $"PGSSLMODE does not apply to a storage URL with env: set {parameters.Variables.NameOf("PGSSLMODE")}");
        }

        if (tls.Mode == SslMode.Disable)
        {
            return;
        }

        // With sslmode=require, libpq verifies the certificate only if the CA file exists.
        Apply("PGSSLROOTCERT", "sslrootcert", file =>
            tls.Mode != SslMode.Require || file == PostgresTls.SystemRoots || File.Exists(file) ? file : null);
        if (tls is { Mode: SslMode.Require, RootCertificate: null, IsUnchecked: false }
            && SourceOf("PGSSLROOTCERT").Get("PGSSLROOTCERT") is null
            && File.Exists(LocalPaths.PostgresRootCertificate))
        {
            tls.RootCertificate = LocalPaths.PostgresRootCertificate;
            Applied.Add($"the CA in {tls.RootCertificate} (override it with sslrootcert)");
        }

        Apply("PGSSLCERT", "sslcert");
        Apply("PGSSLKEY", "sslkey");
        Apply("PGSSLCERTMODE", "sslcertmode");
        Apply("PGSSLSNI", "sslsni");
        Apply("PGSSLNEGOTIATION", "sslnegotiation", static value => value.ToLowerInvariant());
        Apply("PGSSLMINPROTOCOLVERSION", "ssl_min_protocol_version", TlsVersion);
        Apply("PGSSLMAXPROTOCOLVERSION", "ssl_max_protocol_version", TlsVersion);
        if (tls.Mode > SslMode.Require || tls.RootCertificate is not null)
        {
            Apply("PGSSLCRL", "sslcrl");
            Apply("PGSSLCRLDIR", "sslcrldir");
        }
    }

    // Shared credentials keep the settings that protect them.
    private StoreEnvironment SourceOf(string variable) =>
        parameters.Variables.Get(variable) is null ? parameters.Variables.Credentials : parameters.Variables;

    /// <summary>Sets a parameter from a variable, unless the URL has it or the conversion returns null.</summary>
    private void Apply(string variable, string parameter, Func<string, string?>? convert = null)
    {
        var source = SourceOf(variable);
        if (!parameters.Has(parameter)
            && source.Get(variable) is { } text
            && (convert is null ? text : convert(text)) is { } value)
        {
            parameters.TrySet(parameter, value, source.NameOf(variable));
            Applied.Add(source.NameOf(variable));
        }
    }
}
