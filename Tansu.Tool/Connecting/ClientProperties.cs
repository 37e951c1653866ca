using System.Net.Security;
using System.Security.Authentication;
using System.Text;
using Tansu.Client;
using Tansu.Codec.Platform;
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
    private const string Protocols = "ssl.enabled.protocols";
    private const string Ciphers = "ssl.cipher.suites";

    /// <summary>The properties that replace Java's code for TLS or SASL, with Kafka's own classes.</summary>
    private static readonly (string Name, string BuiltIn)[] Plugins =
    [
        ("ssl.engine.factory.class", "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"),
        ("sasl.login.class", "org.apache.kafka.common.security.authenticator.DefaultLogin"),
        (ClientHandler, "org.apache.kafka.common.security.authenticator.SaslClientCallbackHandler"),
    ];

    /// <summary>The properties of librdkafka, with their equivalents in Java.</summary>
    private static readonly (string Name, string[] Equivalents)[] OfOtherClients =
    [
        ("sasl.mechanisms", ["sasl.mechanism"]),
        ("sasl.username", [Jaas]),
        ("sasl.password", [Jaas]),
        ("ssl.ca.location", [Truststore, "ssl.truststore.certificates"]),
        ("ssl.ca.pem", ["ssl.truststore.certificates", Truststore]),
        ("ssl.certificate.location", [Keystore, "ssl.keystore.key"]),
        ("ssl.key.location", [Keystore, "ssl.keystore.key"]),
    ];

    private readonly string _file;
    private readonly Dictionary<string, string> _properties;

    /// <summary>Reads the text of a file, and the properties that override it.</summary>
    public ClientProperties(string file, string text, KeyValuePair<string, string>[] overrides)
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

        foreach (var (name, value) in overrides)
        {
            _properties[name] = value.Trim();
        }
    }

    /// <summary>The value of a property; null if it is missing or empty.</summary>
    public string? this[string name] => _properties.GetValueOrDefault(name) switch
    {
        null or "" => null,
        var value when value.Contains("${", StringComparison.Ordinal)
            && _properties.GetValueOrDefault("config.providers") is { Length: > 0 } =>
            throw Refuse(name, "has a placeholder, but config.providers is not supported: use a literal value"),
        var value => value,
    };

    /// <summary>The security protocol by Kafka's name; null if the file has none.</summary>
    public string? Protocol => this["security.protocol"]?.ToUpperInvariant() switch
    {
        null => null,
        "PLAINTEXT" or "SSL" or "SASL_PLAINTEXT" or "SASL_SSL" => this["security.protocol"]!.ToUpperInvariant(),
        _ => throw Refuse("security.protocol", $"is '{this["security.protocol"]}': expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"),
    };

    /// <summary>The brokers to ask for all others; null if the file names none. librdkafka has two names.</summary>
    public IReadOnlyList<Endpoint>? BootstrapServers => this["bootstrap.servers"] is { } list
        ? CommandLine.BootstrapServers.Parse(list) ?? throw Refuse("bootstrap.servers", "is not a list of host:port")
        : this["metadata.broker.list"] is { } other ? CommandLine.BootstrapServers.Parse(other)
        : null;

    /// <summary>
    /// Rejects Java plugins, and librdkafka's properties in place of Java's. As in Kafka's tools, all other unknown
    /// properties are ignored, since one file often serves brokers and several kinds of clients.
    /// </summary>
    public void RejectUnsupported(bool hasTls, bool hasLogin)
    {
        foreach (var (name, builtIn) in Plugins)
        {
            if (Applies(name) && this[name] != builtIn && !IsOfMsk(name))
            {
                throw Refuse(name, "is not supported, since Java classes cannot be loaded");
            }
        }

        foreach (var (name, equivalents) in OfOtherClients)
        {
            if (Array.TrueForAll(equivalents, one => !_properties.ContainsKey(one)) && Applies(name))
            {
                throw Refuse(name, $"is not a Java client property: use {equivalents[0]}");
            }
        }

        bool Applies(string name) =>
            (name.StartsWith("ssl.", StringComparison.Ordinal) ? hasTls : hasLogin) && this[name] is not null;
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

        var suites = CipherSuites();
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
            Versions = Versions(suites),
            CipherSuites = suites,
        };
    }

    /// <summary>Returns the login.</summary>
    public SaslLogin Login()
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
        if (this[Jaas] is null && EntryOfJaasFile(module) is { } ofFile)
        {
            return ofFile;
        }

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

    /// <summary>Without the property, Kafka's tools log in with the JAAS file's section KafkaClient.</summary>
    private static JaasEntry? EntryOfJaasFile(string module)
    {
        const string Variable = "KAFKA_OPTS";
        if (JaasEntry.FileIn(Environment.GetEnvironmentVariable(Variable)) is not { } path)
        {
            return null;
        }

        try
        {
            return JaasEntry.ParseFile(CertificateFiles.ReadText(Variable, path))
                .Find(one => one.Section == "KafkaClient" && one.Entry.Module == module).Entry;
        }
        catch (FormatException failure)
        {
            throw ClientProtection.Refuse($"{Variable}: {path}: {failure.Message}", failure);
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

    private SslStreamCertificateContext? Certificate()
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

    private CipherSuitesPolicy? CipherSuites()
    {
        if (ListOf(Ciphers) is not { } names)
        {
            return null;
        }

        if (!TlsKeys.CanChooseCiphers)
        {
            throw Refuse(Ciphers, "is not supported on Windows, where the system chooses the cipher suites");
        }

        var policy = new CipherSuitesPolicy(Enum.GetValues<TlsCipherSuite>().Where(one => names.Contains($"{one}")));
        return policy.AllowedCipherSuites.Any()
            ? policy
            : throw Refuse(Ciphers, "has no supported cipher suite: expected names such as TLS_AES_256_GCM_SHA384");
    }

    /// <summary>Like Java, skips listed versions that are obsolete or have no enabled cipher suite.</summary>
    private SslProtocols Versions(CipherSuitesPolicy? suites)
    {
        var names = ListOf(Protocols) ?? (suites is null ? null : ["TLSv1.2", "TLSv1.3"]);
        if (names is null)
        {
            return SslProtocols.None;
        }

        var versions = SslProtocols.None;
        foreach (var name in names)
        {
            versions |= name switch
            {
                "TLSv1.2" when HasSuite(ofTls13: false) => SslProtocols.Tls12,
                "TLSv1.3" when HasSuite(ofTls13: true) => SslProtocols.Tls13,
                _ => SslProtocols.None,
            };
        }

        var condition = suites is null ? "" : $", with a matching suite in {Ciphers}";
        return versions != SslProtocols.None
            ? versions
            : throw Refuse(Protocols, $"is '{this[Protocols]}': expected TLSv1.2 or TLSv1.3{condition}");

        // The codes of TLS 1.3's suites start with 0x13 (RFC 8446, appendix B.4).
        bool HasSuite(bool ofTls13) => suites is null || !TlsKeys.CanChooseCiphers
            || suites.AllowedCipherSuites.Any(suite => ((int)suite >> 8 == 0x13) == ofTls13);
    }

    private string[]? ListOf(string name) => this[name]?.Split(',', StringSplitOptions.TrimEntries);

    private string InFile(string name) => $"{_file}: {name}";

    private KafkaClientException Refuse(string name, string reason, Exception? cause = null) =>
        ClientProtection.Refuse($"{InFile(name)} {reason}", cause);
}
