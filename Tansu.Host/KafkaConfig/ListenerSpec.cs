using Tansu.CommandLine;

namespace Tansu.Host.KafkaConfig;

/// <summary>The name and protocol of a listener for clients.</summary>
internal sealed record ListenerSpec(string Name, ListenerProtocol Protocol)
{
    /// <summary>Whether Kafka's settings give the host as localhost, which is bound as 127.0.0.1.</summary>
    public bool IsOnLocalhost { get; init; }

    /// <summary>The prefix of the settings that apply only to this listener.</summary>
    public string Prefix => PrefixOf(Name);

    /// <summary>Whether clients connect with TLS.</summary>
    public bool HasTls => Protocol is ListenerProtocol.Tls or ListenerProtocol.SaslTls;

    /// <summary>Whether clients authenticate with SASL.</summary>
    public bool HasSasl => Protocol is ListenerProtocol.SaslTcp or ListenerProtocol.SaslTls;

    /// <summary>The prefix of the settings that apply only to the listener of this name.</summary>
    public static string PrefixOf(string name) => $"listener.name.{KafkaSetting.Normalize(name)}.";

    /// <summary>Formats an address for <c>--listener-url</c> or <c>--advertised-listener-url</c>.</summary>
    public string Url(string host, string port) => $"{Name}={Listener.SchemeOf(Protocol)}://{host}:{port}";
}
