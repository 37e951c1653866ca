using System.Security.Authentication;
using System.Text;
using Tansu.Client;
using Tansu.CommandLine;

namespace Tansu.Tool.Connecting;

/// <summary>Kafka's client properties, as far as they say how to reach a cluster. Messages name the property.</summary>
internal sealed class ClientProperties
{
    private const string Truststore = "ssl.truststore.location";
    private const string Keystore = "ssl.keystore.location";
    private const string Jaas = "sasl.jaas.config";
    private const string TokenUrl = "sasl.oauthbearer.token.endpoint.url";
    private const string LoginHandler = "sasl.login.callback.handler.class";
    private const string ClientHandler = "sasl.client.callback.handler.class";

    private static readonly HashSet<string> Understood = new(StringComparer.Ordinal)
    {
        "security.protocol", "sasl.mechanism", Jaas, LoginHandler, Truststore, "ssl.truststore.type", "ssl.truststore.password",
        "ssl.truststore.certificates", Keystore, "ssl.keystore.type", "ssl.keystore.password", "ssl.keystore.key",
        "ssl.keystore.certificate.chain", "ssl.key.password", "ssl.enabled.protocols", "ssl.endpoint.identification.algorithm",
        // Choices of parts of the Java machine, or the highest version of TLS.
        "ssl.protocol", "ssl.provider", "ssl.keymanager.algorithm", "ssl.trustmanager.algorithm", "ssl.secure.random.implementation",
    };

    // Kerberos is refused as a mechanism. The others say when and how Java fetches a new token.
    private static readonly string[] UnderstoodPrefixes =
    [
        "sasl.kerberos.", "sasl.oauthbearer.",
        "sasl.login.refresh.", "sasl.login.retry.", "sasl.login.connect.", "sasl.login.read.",
    ];

    private static readonly Dictionary<string, string> OfOtherClients = new(StringComparer.Ordinal)
    {
        ["sasl.mechanisms"] = "sasl.mechanism",
        ["sasl.username"] = Jaas,
        ["sasl.password"] = Jaas,
        ["ssl.ca.location"] = Truststore,
        ["ssl.ca.pem"] = "ssl.truststore.certificates",
        ["ssl.certificate.location"] = Keystore,
        ["ssl.key.location"] = Keystore,
    };

    private readonly string _file;
    private readonly Dictionary<string, string> _properties;

    /// <summary>Reads the text of a file.</summary>
    public ClientProperties(string file, string text)
    {
        _file = file;
        try
        {
            _properties = JavaProperties.Parse(text);
        }
        catch (FormatException failure)
        {
            throw ClientProtection.Refuse($"{file}: {failure.Message}", failure);
        }

        if (this["config.providers"] is not null)
        {
            throw Refuse("config.providers", "is not supported: use literal values");
        }
    }

    /// <summary>The value of a property; null if it is missing or empty.</summary>
    public string? this[string name] => _properties.TryGetValue(name, out var value) && value.Length > 0 ? value : null;

    /// <summary>The security protocol by Kafka's name; null if the file has none.</summary>
    public string? Protocol => this["security.protocol"]?.ToUpperInvariant() switch
    {
        null => null,
        "PLAINTEXT" or "SSL" or "SASL_PLAINTEXT" or "SASL_SSL" => this["security.protocol"]!.ToUpperInvariant(),
        _ => throw Refuse("security.protocol", $"is '{this["security.protocol"]}': expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"),
    };

    /// <summary>The brokers to ask for all others; null if the file names none.</summary>
    public IReadOnlyList<Endpoint>? BootstrapServers => this["bootstrap.servers"] is { } list
        ? CommandLine.BootstrapServers.Parse(list) ?? throw Refuse("bootstrap.servers", "is not a list of host:port")
        : null;

    /// <summary>Refuses properties that would change encryption or login, and that the client does not know.</summary>
    public void RefuseUnknown(bool hasTls, bool hasLogin)
    {
        foreach (var name in _properties.Keys)
        {
            var matters = name.StartsWith("security.", StringComparison.Ordinal)
                || (hasTls && name.StartsWith("ssl.", StringComparison.Ordinal))
                || (hasLogin && name.StartsWith("sasl.", StringComparison.Ordinal));
            if (!matters || this[name] is null || Understood.Contains(name) || (name == ClientHandler && IsOfMsk(name))
                || Array.Exists(UnderstoodPrefixes, prefix => name.StartsWith(prefix, StringComparison.Ordinal)))
            {
                continue;
            }

            throw Refuse(
                name,
                OfOtherClients.TryGetValue(name, out var kafkas) ? $"is not a Java client property: use {kafkas}" : "is not supported");
        }
    }

    /// <summary>Returns the settings for TLS.</summary>
    public TlsClient Tls()
    {
        var check = _properties.GetValueOrDefault("ssl.endpoint.identification.algorithm", "https");
        if (check.Length > 0 && !check.Equals("https", StringComparison.OrdinalIgnoreCase))
        {
            throw Refuse("ssl.endpoint.identification.algorithm", $"is '{check}': expected https, or an empty value to "
                + "disable hostname verification");
        }

        return new TlsClient
        {
            Authorities = this["ssl.truststore.certificates"] is { } pem
                ? CertificateFiles.Authorities(InFile("ssl.truststore.certificates"), Encoding.UTF8.GetBytes(pem), password: null)
                : this[Truststore] is { } truststore
                    ? CertificateFiles.Authorities(
                        InFile(Truststore), CertificateFiles.Read(InFile(Truststore), truststore), this["ssl.truststore.password"])
                    : null,
            Certificate = Certificate(),
            ChecksName = check.Length > 0,
            Versions = Versions(),
        };
    }

    /// <summary>Returns the login.</summary>
    /// <param name="asJavaReads">The login with the letters that Java reads; null if it cannot differ.</param>
    public SaslLogin Login(SaslLogin? asJavaReads)
    {
        var mechanism = this["sasl.mechanism"]?.ToUpperInvariant()
            ?? throw Refuse(
                "sasl.mechanism", $"is missing, and its default GSSAPI (Kerberos) is not supported: expected {SaslLogin.Mechanisms}");
        if (mechanism == SaslLogin.MskIam || (mechanism == SaslLogin.OAuthBearer && IsOfMsk(LoginHandler)))
        {
            // MSK takes IAM by both mechanisms at the same port.
            return LoginAtMsk(mechanism == SaslLogin.MskIam ? "IAMLoginModule" : "OAuthBearerLoginModule");
        }

        var module = mechanism switch
        {
            SaslLogin.Plain => "PlainLoginModule",
            SaslLogin.Scram256 or SaslLogin.Scram512 => "ScramLoginModule",
            SaslLogin.OAuthBearer => "OAuthBearerLoginModule",
            _ => throw Refuse("sasl.mechanism", $"is '{mechanism}', which is not supported: expected {SaslLogin.Mechanisms}"),
        };
        var handler = this[LoginHandler];
        var isJavasOwn = mechanism == SaslLogin.OAuthBearer
            && handler is not null
            && handler.EndsWith(".OAuthBearerLoginCallbackHandler", StringComparison.Ordinal);
        if (handler is not null && !isJavasOwn)
        {
            throw Refuse(LoginHandler, "is not supported");
        }

        if (mechanism == SaslLogin.OAuthBearer)
        {
            return new SaslLogin { Mechanism = mechanism, Token = TokenSource() };
        }

        var entry = Entry(module);
        string Option(string name) => entry.Options.GetValueOrDefault(name) ?? throw Refuse(Jaas, $"has no {name}=\"…\"");
        return new SaslLogin
        {
            Mechanism = mechanism,
            User = Option("username"),
            Password = Option("password"),
            IsDelegationToken = entry.Options.GetValueOrDefault("tokenauth")?.Equals("true", StringComparison.OrdinalIgnoreCase) ?? false,
            AsJavaReads = asJavaReads,
        };
    }

    private bool IsOfMsk(string handler) =>
        this[handler]?.StartsWith("software.amazon.msk.auth.iam.", StringComparison.Ordinal) == true;

    private SaslLogin LoginAtMsk(string module)
    {
        // Any other option would choose another identity.
        string[] known = ["awsProfileName", "awsDebugCreds", "awsMaxRetries", "awsMaxBackOffTimeMs", "awsStsRegion"];
        var options = this[Jaas] is null ? null : Entry(module).Options;
        return options?.Keys.Except(known).FirstOrDefault() is { } other
            ? throw Refuse(Jaas, $"has {other}, which is not supported: specify a profile with the role in "
                + "awsProfileName")
            : MskLogin.Of(options?.GetValueOrDefault(known[0]), Environment.GetEnvironmentVariable, TimeProvider.System);
    }

    private JaasEntry Entry(string module)
    {
        var text = this[Jaas]
            ?? throw Refuse(Jaas, $"is missing: expected org.apache.kafka.….{module} required username=\"…\" password=\"…\";");
        try
        {
            var entry = JaasEntry.Parse(text);
            return entry.Module == module ? entry : throw Refuse(Jaas, $"specifies {entry.Module}, but sasl.mechanism "
                + $"needs {module}");
        }
        catch (FormatException failure)
        {
            throw Refuse(Jaas, $"is malformed: {failure.Message}", failure);
        }
    }

    private Func<string> TokenSource()
    {
        var url = this[TokenUrl];
        if (!Uri.TryCreate(url, UriKind.Absolute, out var location) || !location.IsFile)
        {
            throw Refuse(TokenUrl, "must point to a file with the token, such as file:///run/token: tokens are not "
                + "fetched from a server");
        }

        return () => CertificateFiles.ReadText(InFile(TokenUrl), location.LocalPath).Trim();
    }

    private System.Net.Security.SslStreamCertificateContext? Certificate()
    {
        if (this["ssl.keystore.key"] is { } key)
        {
            const string chain = "ssl.keystore.certificate.chain";
            var pem = $"{key}\n{this[chain] ?? throw Refuse(chain, "is missing, but there is an ssl.keystore.key")}";
            return CertificateFiles.Own(
                InFile("ssl.keystore.key"), Encoding.UTF8.GetBytes(pem), password: null, this["ssl.key.password"]);
        }

        return this[Keystore] is { } keystore
            ? CertificateFiles.Own(
                InFile(Keystore),
                CertificateFiles.Read(InFile(Keystore), keystore),
                this["ssl.keystore.password"],
                this["ssl.key.password"])
            : null;
    }

    private SslProtocols Versions()
    {
        var versions = SslProtocols.None;
        foreach (var name in this["ssl.enabled.protocols"]?.Split(',', StringSplitOptions.TrimEntries) ?? [])
        {
            versions |= name switch
            {
                "TLSv1.2" => SslProtocols.Tls12,
                "TLSv1.3" => SslProtocols.Tls13,
                _ => throw Refuse("ssl.enabled.protocols", $"has '{name}': expected TLSv1.2 or TLSv1.3"),
            };
        }

        return versions;
    }

    private string InFile(string name) => $"{_file}: {name}";

    private KafkaClientException Refuse(string name, string reason, Exception? cause = null) =>
        ClientProtection.Refuse($"{InFile(name)} {reason}", cause);
}
