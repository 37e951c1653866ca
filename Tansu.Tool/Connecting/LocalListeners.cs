using Tansu.Codec.Platform;
using Tansu.CommandLine;

namespace Tansu.Tool.Connecting;

/// <summary>
/// Finds the broker of this container, for Kafka's tools that are given only ZooKeeper's address. The broker lists its
/// listeners on a local socket, since its start script may have set them. The socket grants no access.
/// </summary>
internal static class LocalListeners
{
    private const string Purpose = "listeners";
    private const string UsualPort = ":9092";

    private const string UsersRemedy =
        "To create users at startup, set KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS for the broker";

    /// <summary>Starts to list the URLs at which the broker's own container reaches it.</summary>
    /// <param name="listeners">The bound listeners.</param>
    /// <param name="onLocalhost">The names of those whose setting, and so their certificate, says localhost.</param>
    public static ContainerSocket? TryServe(Listener[] listeners, string[] onLocalhost) => ContainerSocket.TryOpen(
        Purpose, () => Task.FromResult(string.Join(',', listeners.Select(one => UrlOf(one, onLocalhost)))));

    /// <summary>Returns the address to use, and a note for the user.</summary>
    /// <param name="hasProperties">Whether the tool has a properties file, which may configure TLS or a login.</param>
    /// <exception cref="Client.KafkaClientException">Every listener needs properties, and there are none.</exception>
    public static (string Address, string Note) Choose(bool hasProperties)
    {
        if (Ask() is not [var first, ..] urls)
        {
            // A broker in another container may share this network.
            return ($"localhost{UsualPort}",
                $"Tansu has no ZooKeeper, and no broker runs in this container, so trying localhost{UsualPort}. "
                + $"Select a running broker with --bootstrap-server HOST:PORT. {UsersRemedy}");
        }

        var usable = Array.FindAll(urls, url => hasProperties || url.StartsWith("tcp:", StringComparison.Ordinal));
        var chosen = Array.Find(usable, static url => url.EndsWith(UsualPort, StringComparison.Ordinal))
            ?? usable.FirstOrDefault()
            ?? throw ClientProtection.Refuse(
                "Tansu has no ZooKeeper, and every listener of this broker requires SASL or TLS. "
                + $"Use --bootstrap-server {AddressOf(first)} --command-config FILE. {UsersRemedy}");
        return (AddressOf(chosen),
            $"Tansu has no ZooKeeper, so this tool uses {AddressOf(chosen)}, where ACLs apply; "
            + "to log in, use --bootstrap-server and --command-config");
    }

    private static string AddressOf(string url) => url.Split("://")[^1];

    private static string UrlOf(Listener listener, string[] onLocalhost)
    {
        var isNamed = listener.Address.Host is "::" or "0.0.0.0"
            || onLocalhost.Contains(listener.Name, StringComparer.OrdinalIgnoreCase);
        var address = isNamed ? $"{Endpoint.Loopback}:{listener.Address.Port}" : listener.Address.Text;
        return $"{Listener.SchemeOf(listener.Protocol)}://{address}";
    }

    private static string[] Ask() =>
        ContainerSocket.Ask(Purpose, out _)?.Split(',', StringSplitOptions.RemoveEmptyEntries) ?? [];
}
