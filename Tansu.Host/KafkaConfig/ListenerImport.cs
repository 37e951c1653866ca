using System.Net;
using Tansu.CommandLine;

namespace Tansu.Host.KafkaConfig;

/// <summary>Translates Kafka's listeners. Those of the KRaft controller are not opened.</summary>
internal static class ListenerImport
{
    private const string AllAddresses = "[::]";

    /// <summary>Sets the listener flags, and returns Kafka's listeners for clients.</summary>
    public static ListenerSpec[] Translate(KafkaSettings settings)
    {
        var (bound, advertised) = (settings.Use("listeners"), settings.Use("advertised.listeners"));
        var protocols = settings.Use("listener.security.protocol.map");
        if ((bound ?? advertised) is not { } source)
        {
            // Kafka's default listener is named PLAINTEXT, whatever its protocol.
            return protocols is not null
                && new ListenerSpec("", ProtocolOf("PLAINTEXT", protocols, protocols)) is var fallback
                && (fallback.HasSasl || fallback.HasTls)
                ? throw protocols.Error("TLS or SASL needs explicit listeners, such as listeners=PLAINTEXT://:9092")
                : [];
        }

        var controllers = settings.Peek("controller.listener.names")?.Items ?? [];
        var (addresses, told) = (AddressesOf(source, controllers), AddressesOf(advertised, controllers));
        if (told.Find(one => !addresses.Exists(other => other.Name == one.Name)) is { } unbound)
        {
            throw advertised!.Error($"listener {unbound.Name} is not in {source.Name}");
        }

        var listeners =
            addresses.ConvertAll(one => new ListenerSpec(one.Name, ProtocolOf(one.Name, protocols, source)));
        if (settings.Own(BrokerFlags.ListenerUrl) is not null && listeners.Exists(one => one.HasSasl || one.HasTls))
        {
            throw source.Error("--listener-url (LISTENER_URL) would override its TLS or SASL; set only one of them");
        }

        // Without listeners, the images bind the advertised ports on all addresses.
        var urls = listeners.Zip(addresses, (listener, address) =>
            listener.Url(bound is null || address.Host.Length == 0 ? AllAddresses : address.Host, address.Port));
        settings.Set(BrokerFlags.ListenerUrl, source, string.Join(',', urls));

        // As in Kafka, the default is the listener's own address, and a missing host means this machine's name.
        told = addresses.ConvertAll(address => told.Find(one => one.Name == address.Name) ?? address);
        var isImplied = settings.Own(BrokerFlags.ListenerUrl) is null
            && settings.Own(BrokerFlags.AdvertisedListenerUrl) is null
            && told.TrueForAll(static one => one.Port != "0");
        urls = listeners.Zip(told, static (listener, address) => listener.Url(
            address.Host is "" or "0.0.0.0" or AllAddresses ? Dns.GetHostName() : address.Host, address.Port));
        settings.Set(
            BrokerFlags.AdvertisedListenerUrl, advertised ?? (isImplied ? source : null), string.Join(',', urls));
        return [.. listeners];
    }

    private static List<Address> AddressesOf(KafkaSetting? setting, string[] controllers) =>
    [
        .. from item in setting?.Items ?? []
           let address = item.Split("://") is [var name, var rest] && rest.LastIndexOf(':') is >= 0 and var colon
               ? new Address(name.ToUpperInvariant(), rest[..colon], rest[(colon + 1)..])
               : throw setting!.Error("expected NAME://host:port, separated by commas")
           where !controllers.Contains(address.Name, StringComparer.OrdinalIgnoreCase)
           select address,
    ];

    private static ListenerProtocol ProtocolOf(string name, KafkaSetting? protocols, KafkaSetting source)
    {
        var mapped = protocols?.Items
            .Select(static item => item.ToUpperInvariant().Split(':', StringSplitOptions.TrimEntries))
            .LastOrDefault(pair => pair[0] == name)?[^1];
        return Array.FindAll(Enum.GetValues<ListenerProtocol>(), one => Listener.KafkaNameOf(one) == (mapped ?? name))
            is [var protocol]
            ? protocol
            : throw (protocols ?? source).Error(
                $"listener {name} needs PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL in listener.security.protocol.map");
    }

    private sealed record Address(string Name, string Host, string Port);
}
