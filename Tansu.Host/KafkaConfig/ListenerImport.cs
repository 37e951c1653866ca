using System.Net;
using System.Net.Sockets;
using Tansu.CommandLine;

namespace Tansu.Host.KafkaConfig;

/// <summary>Translates Kafka's listeners. Those of the KRaft controller are not opened.</summary>
internal static class ListenerImport
{
    private const string AllAddresses = "[::]";
    private const string DefaultName = "PLAINTEXT";
    private const string DefaultPort = "9092";

    /// <summary>Any of these settings describes a node. Without them, the images advertise localhost.</summary>
    private static readonly string[] OfNode = ["process.roles", "zookeeper.connect", "node.id", "broker.id"];

    /// <summary>Sets the listener flags, and returns Kafka's listeners for clients.</summary>
    public static ListenerSpec[] Translate(KafkaSettings settings)
    {
        var protocols = settings.Use("listener.security.protocol.map");
        var (bound, advertised) = (settings.Use("listeners"), settings.Use("advertised.listeners"));
        var hasOwnUrl = settings.Own(BrokerFlags.ListenerUrl) is not null;
        var old = UseOldAddresses(settings, bound);
        advertised ??= old.Advertised;
        var implied = hasOwnUrl ? null
            : old.Bound ?? OfNode.Select(settings.Peek).OfType<KafkaSetting>().FirstOrDefault();
        if ((bound ?? advertised ?? implied ?? protocols) is not { } source)
        {
            return [];
        }

        // Apache's and Confluent's images bind the advertised ports. Kafka itself, as in Bitnami's, binds its default.
        var told = AddressesOf(advertised);
        var addresses = bound is not null ? AddressesOf(bound)
            : advertised is not null && advertised != old.Advertised
                && (advertised.IsPlainVariable || told is not [{ Name: DefaultName }])
                ? told.ConvertAll(static one => one with { Host = "" })
            : [new(DefaultName, settings.Peek("host.name")?.Value ?? "", settings.Peek("port")?.Value ?? DefaultPort)];
        var controllers = Controllers.NamesOf(settings, addresses.Select(static one => (one.Name, one.Port)));
        addresses.RemoveAll(one => controllers.Contains(one.Name));
        told.RemoveAll(one => controllers.Contains(one.Name));
        if (addresses.Count == 0)
        {
            throw source.Error("every listener belongs to the controller; add one for clients");
        }

        if (told.Find(one => !addresses.Exists(other => other.Name == one.Name)) is { } unbound)
        {
            throw advertised!.Error($"listener {unbound.Name} is not in {source.Name}");
        }

        var listeners = addresses.ConvertAll(one => new ListenerSpec(one.Name, ProtocolOf(one.Name, protocols, source))
        {
            IsOnLocalhost = !hasOwnUrl && Endpoint.NamesLoopback(one.Host),
        });
        if (hasOwnUrl && listeners.Exists(one => one.HasSasl || one.HasTls))
        {
            throw source.Error("--listener-url (LISTENER_URL) would override its TLS or SASL; set only one of them");
        }

        if (source == protocols && listeners is [{ HasSasl: false, HasTls: false }])
        {
            return [];
        }

        var followsAdvertised = (bound ?? old.Bound) is null
            && settings.Own(BrokerFlags.AdvertisedListenerUrl) is null
            && !settings.IsOn(BrokerFlags.ListenOnAllAddresses);
        var urls = listeners.Zip(addresses, (listener, address) => listener.Url(
            Bound(address, followsAdvertised ? told.Find(one => one.Name == address.Name) : null), address.Port));
        settings.Set(BrokerFlags.ListenerUrl, source, string.Join(',', urls));

        // As in Kafka, the default is the listener's own address, and a missing host means this machine's name.
        told = addresses.ConvertAll(address => told.Find(one => one.Name == address.Name) ?? address);
        var isImplied = !hasOwnUrl
            && settings.Own(BrokerFlags.AdvertisedListenerUrl) is null
            && told.TrueForAll(static one => one.Port != "0");
        urls = listeners.Zip(told, static (listener, address) =>
            listener.Url(address.IsWildcard ? MachineName() : address.Host, address.Port));
        settings.Set(
            BrokerFlags.AdvertisedListenerUrl, advertised ?? (isImplied ? source : null), string.Join(',', urls));
        return [.. listeners];
    }

    /// <summary>The machine's canonical name. In Kubernetes, only that one resolves in other pods.</summary>
    public static string MachineName()
    {
        var name = Dns.GetHostName();
        return TryResolve(name)?.HostName is { } canonical && canonical.StartsWith($"{name}.", StringComparison.Ordinal)
            ? canonical
            : name;
    }

    /// <summary>Reads the settings from before Kafka 3.0, which count only in place of the newer ones.</summary>
    private static (KafkaSetting? Bound, KafkaSetting? Advertised) UseOldAddresses(
        KafkaSettings settings, KafkaSetting? listeners)
    {
        var (host, port) = (settings.Use("host.name"), settings.Use("port"));
        var (toldHost, toldPort) = (settings.Use("advertised.host.name"), settings.Use("advertised.port"));
        var address = $"{DefaultName}://{(toldHost ?? host)?.Value}:{(toldPort ?? port)?.Value ?? DefaultPort}";
        var fits = listeners is null || AddressesOf(listeners).Exists(static one => one.Name == DefaultName);
        return (host ?? port, fits && (toldHost ?? toldPort) is { } told ? new(told.Name, told.Key, address) : null);
    }

    /// <summary>
    /// Java binds a wildcard on both families, and localhost only on IPv4. An address that is only advertised may stay
    /// local.
    /// </summary>
    private static string Bound(Address address, Address? advertised) =>
        Endpoint.NamesLoopback(address.Host) ? $"{IPAddress.Loopback}"
        : !address.IsWildcard ? address.Host
        : Endpoint.HostToBind(advertised?.Host ?? "") is var host && host != Endpoint.AllAddresses ? host
        : AllAddresses;

    private static IPHostEntry? TryResolve(string host)
    {
        try
        {
            return Dns.GetHostEntry(host);
        }
        catch (Exception unknown) when (unknown is SocketException or ArgumentException)
        {
            return null;
        }
    }

    private static List<Address> AddressesOf(KafkaSetting? setting) =>
    [
        .. from item in setting?.Items ?? []
           select item.Split("://") is [var name, var rest] && rest.LastIndexOf(':') is >= 0 and var colon
               ? new Address(name.ToUpperInvariant(), rest[..colon], rest[(colon + 1)..])
               : throw setting!.Error("expected NAME://host:port, separated by commas"),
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

    private sealed record Address(string Name, string Host, string Port)
    {
        public bool IsWildcard => Host is "" or "0.0.0.0" or AllAddresses;
    }
}
