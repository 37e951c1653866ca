using Tansu.Client;
using Tansu.Codec.Text;
using Tansu.CommandLine;

namespace Tansu.Tool.Connecting;

/// <summary>
/// The encryption and login of a client's connections, from Kafka's client properties or from environment variables.
/// </summary>
internal sealed class ClientProtection
{
    private const string Plaintext = "PLAINTEXT";

    /// <summary>The settings for TLS; null for plain connections.</summary>
    public TlsClient? Tls { get; private init; }

    /// <summary>The login; null for none.</summary>
    public SaslLogin? Login { get; private init; }

    /// <summary>The client id in the properties; null if they have none.</summary>
    public string? ClientId { get; private init; }

    /// <summary>The brokers in the properties; null if they name none.</summary>
    public IReadOnlyList<Endpoint>? BootstrapServers { get; private init; }

    /// <summary>The properties themselves, which a pipe yields only once; null for settings from variables.</summary>
    public ClientProperties? Properties { get; private init; }

    /// <summary>Reads the settings of the user.</summary>
    /// <param name="asked">The flags and variables.</param>
    /// <param name="askPassword">Asks for the password of a user; returns null if nobody can be asked.</param>
    /// <exception cref="KafkaClientException">A setting is wrong, or the client does not support it.</exception>
    public static ClientProtection Read(ClientSecurity asked, Func<string, string?> askPassword) =>
        asked.PropertiesFile is not null ? OfProperties(asked, overrides: []) : OfVariables(asked, askPassword);

    /// <summary>Creates an exception for a wrong setting.</summary>
    public static KafkaClientException Refuse(string line, Exception? cause = null) => new(line, isRetriable: false, cause);

    /// <summary>Reads the properties file, if there is one, and the properties from a Kafka tool's flags.</summary>
    /// <exception cref="KafkaClientException">A property is wrong, or the client does not support it.</exception>
    public static ClientProtection OfProperties(ClientSecurity asked, KeyValuePair<string, string>[] overrides)
    {
        var scheme = asked.Protocol;
        var file = asked.PropertiesFile ?? "client properties";
        var bytes = asked.PropertiesFile is null ? [] : CertificateFiles.Read("--command-config", file);
        var properties = new ClientProperties(file, TextFiles.Decode(bytes), overrides);
        var protocol = properties.Protocol ?? scheme ?? Plaintext;
        if (scheme is not null && scheme != protocol)
        {
            throw Refuse(
                $"{file}: security.protocol is {protocol}, but the bootstrap server address specifies {scheme}");
        }

        properties.RejectUnsupported(HasTls(protocol), HasLogin(protocol));
        return new ClientProtection
        {
            Tls = HasTls(protocol) ? properties.Tls() : null,
            Login = HasLogin(protocol) ? properties.Login() : null,
            ClientId = properties["client.id"],
            BootstrapServers = properties.BootstrapServers,
            Properties = properties,
        };
    }

    private static ClientProtection OfVariables(ClientSecurity asked, Func<string, string?> askPassword)
    {
        var protocol = asked.Protocol ?? Plaintext;
        if (!HasLogin(protocol) && (asked.User ?? asked.Token) is not null)
        {
            throw Refuse(
                "BOOTSTRAP_USER and BOOTSTRAP_TOKEN need an address such as sasl+tls://host:port, "
                + "or sasl+tcp://host:port without encryption");
        }

        if (!HasTls(protocol) && asked.AuthorityFile is not null)
        {
            throw Refuse("BOOTSTRAP_CA needs an address such as tls://host:port or sasl+tls://host:port");
        }

        return new ClientProtection
        {
            Tls = HasTls(protocol)
                ? new TlsClient
                {
                    Authorities = asked.AuthorityFile is { } file
                        ? CertificateFiles.Authorities("BOOTSTRAP_CA", CertificateFiles.Read("BOOTSTRAP_CA", file), password: null)
                        : null,
                }
                : null,
            Login = HasLogin(protocol) ? LoginOf(asked, askPassword) : null,
        };
    }

    private static SaslLogin LoginOf(ClientSecurity asked, Func<string, string?> askPassword)
    {
        if (asked.Token is { } token && asked.Mechanism is null or SaslLogin.OAuthBearer)
        {
            return new SaslLogin { Mechanism = SaslLogin.OAuthBearer, Token = () => token };
        }

        var mechanism = asked.Mechanism?.ToUpperInvariant() ?? SaslLogin.Scram512;
        if (mechanism == SaslLogin.MskIam)
        {
            return MskLogin.Of(profile: null, Environment.GetEnvironmentVariable, TimeProvider.System);
        }

        if (mechanism is not (SaslLogin.Plain or SaslLogin.Scram256 or SaslLogin.Scram512))
        {
            throw Refuse(
                $"BOOTSTRAP_MECHANISM: '{asked.Mechanism}' is not allowed: expected {SaslLogin.Mechanisms}, the last with BOOTSTRAP_TOKEN");
        }

        var user = asked.User
            ?? throw Refuse("the address requires SASL credentials: set BOOTSTRAP_USER and BOOTSTRAP_PASSWORD, or use "
                + "--command-config");
        return new SaslLogin
        {
            Mechanism = mechanism,
            User = user,
            Password = asked.Password ?? askPassword(user) ?? throw Refuse("BOOTSTRAP_PASSWORD is not set"),
        };
    }

    private static bool HasTls(string protocol) => protocol is "SSL" or "SASL_SSL";

    private static bool HasLogin(string protocol) => protocol is "SASL_PLAINTEXT" or "SASL_SSL";
}
