using Tansu.Client;
using Tansu.CommandLine;

namespace Tansu.Tool.Connecting;

/// <summary>Makes clients from the settings of a command.</summary>
internal static class Clients
{
    /// <summary>Creates a client for the cluster in the settings.</summary>
    /// <exception cref="KafkaClientException">The settings for encryption or login are wrong.</exception>
    public static KafkaClient ClientOf(ClientSettings settings, string version) => new(OptionsOf(settings, version));

    /// <summary>Makes the options of clients for the cluster in the settings.</summary>
    /// <exception cref="KafkaClientException">The settings for encryption or login are wrong.</exception>
    public static ClientOptions OptionsOf(ClientSettings settings, string version) =>
        OptionsOf(settings, version, ClientProtection.Read(settings.Security, PasswordPrompt.Ask));

    /// <summary>Makes the options of clients whose encryption and login have been read already.</summary>
    public static ClientOptions OptionsOf(ClientSettings settings, string version, ClientProtection protection)
    {
        var servers = settings.HasBootstrapServers ? null : protection.BootstrapServers;
        return new ClientOptions
        {
            BootstrapServers = [.. (servers ?? settings.BootstrapServers).Select(ClientValues.ToAddress)],
            Timeout = TimeSpan.FromMilliseconds(settings.TimeoutMs),
            Tls = protection.Tls,
            Login = protection.Login,
            ClientId = protection.ClientId ?? ClientOptions.DefaultClientId,
            SoftwareVersion = version,
        };
    }
}
