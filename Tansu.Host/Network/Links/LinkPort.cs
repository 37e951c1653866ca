using System.Net;
using System.Net.Sockets;
using Serilog;
using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.CommandLine;

namespace Tansu.Host.Network;

/// <summary>Chooses and opens the port at which other brokers link with this one.</summary>
internal static class LinkPort
{
    private const int Backlog = 128;

    /// <summary>The variables in which Fly.io, and by habit Kubernetes, name a machine's private address.</summary>
    private static readonly string[] AddressVariables = ["FLY_PRIVATE_IP", "POD_IP"];

    /// <summary>
    /// Addresses that exist only in documentation. The system still says by which interface it would go.
    /// </summary>
    private static readonly string[] Elsewhere = ["192.0.2.1", "2001:db8::1"];

    /// <summary>Opens the port; null if the operator wants none, or no other broker can use the store.</summary>
    /// <param name="options">The command line's options.</param>
    /// <param name="kafka">The address on which the broker's first listener accepts clients.</param>
    /// <param name="store">The store, which holds the key of each new link for a moment.</param>
    /// <param name="log">The broker's log.</param>
    /// <exception cref="ListenException">The address that the operator has set cannot be used.</exception>
    public static ILinkNetwork? Open(BrokerOptions options, Endpoint kafka, IStore store, ILogger log)
    {
        // A store without marks ends with its process.
        if (!store.Limits.IsShared || store.Marks is null || options.Get(BrokerFlags.LinkUrl) is not { } wanted)
        {
            return null;
        }

        var isSet = options.Has(BrokerFlags.LinkUrl);
        var followsKafka = options.Has(BrokerFlags.ListenerUrl) && !IsWildcard(kafka.Host);
        var host = isSet ? wanted.Host : followsKafka ? kafka.Host : PrivateAddress();
        Socket socket;
        try
        {
            socket = Bind(new Endpoint(host, wanted.Port), mayTakeAnyPort: !isSet);
        }
        catch (ListenException refusal) when (!isSet)
        {
            log.Warning(
                "Inter-broker connections to this broker are disabled: {Reason:l}. Set --link-url", refusal.Message);
            return null;
        }

        var bound = (IPEndPoint)socket.LocalEndPoint!;
        var told = options.Get(BrokerFlags.AdvertisedLinkUrl)
            ?? new Endpoint(IsWildcard(host) ? PrivateAddress() : bound.Address.ToString(), bound.Port);
        log.Information("Inter-broker listener advertised as {Link:l}", told.Url);
        return new TcpLinkNetwork(socket, told.Text, new(store.FirstBlobs, TimeProvider.System));
    }

    /// <summary>Finds the address at which machines nearby reach this one. Sends nothing.</summary>
    private static string PrivateAddress()
    {
        foreach (var variable in AddressVariables)
        {
            if (IPAddress.TryParse(Environment.GetEnvironmentVariable(variable), out var named))
            {
                return named.ToString();
            }
        }

        foreach (var elsewhere in Elsewhere.Select(IPAddress.Parse))
        {
            try
            {
                using var probe = new Socket(elsewhere.AddressFamily, SocketType.Dgram, ProtocolType.Udp);
                probe.Connect(elsewhere, 9);
                return ((IPEndPoint)probe.LocalEndPoint!).Address.ToString();
            }
            catch (SocketException)
            {
                // The machine has no route for this kind of address.
            }
        }

        return IPAddress.Loopback.ToString();
    }

    private static bool IsWildcard(string host) =>
        IPAddress.TryParse(host, out var address)
        && (address.Equals(IPAddress.Any) || address.Equals(IPAddress.IPv6Any));

    private static Socket Bind(Endpoint endpoint, bool mayTakeAnyPort)
    {
        try
        {
            return ListenSocket.Bind(endpoint, Backlog, "--link-url");
        }
        catch (ListenException) when (mayTakeAnyPort)
        {
            // Another broker on this machine may have the usual port.
            return ListenSocket.Bind(new Endpoint(endpoint.Host, 0), Backlog, "--link-url");
        }
    }
}
