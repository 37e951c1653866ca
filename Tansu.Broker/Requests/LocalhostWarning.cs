using System.Net;
using System.Net.NetworkInformation;
using Serilog;
using Tansu.Broker.Network;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Engine.Nodes;

namespace Tansu.Broker.Requests;

/// <summary>
/// Warns once when a client on another machine is told to connect to <c>localhost</c>, where it finds no broker.
/// </summary>
/// <param name="listeners">The broker's listeners.</param>
/// <param name="log">The broker's log.</param>
internal sealed class LocalhostWarning(IReadOnlyList<Listener> listeners, ILogger log)
{
    private readonly Lazy<HashSet<IPAddress>> _nearby = new(FindNearby);
    private int _isWritten;

    /// <summary>Checks the addresses that a client is told.</summary>
    public void Check(ConnectionInfo client, LiveNodes nodes)
    {
        if (client.IsOverHttp || IPAddress.IsLoopback(client.Address) || Volatile.Read(ref _isWritten) != 0)
        {
            return;
        }

        if (nodes.All.FirstOrDefault(IsLocalhost) is { } node
            && !_nearby.Value.Contains(client.Address)
            && Interlocked.Exchange(ref _isWritten, 1) == 0)
        {
            var name = listeners.Count > 1 ? client.Listener + "=" : "";
            log.Warning(
                "The client at {RemoteAddress} was given the advertised address {Host:l}:{Port}, which points to "
                + "the client's own machine instead of broker {NodeId}. Start that broker with "
                + "--advertised-listener-url {Name:l}tcp://<name or IP address of its machine>:{Port}",
                client.RemoteAddress, node.Host, node.Port, node.Id, name, node.Port);
        }
    }

    private static bool IsLocalhost(Node node) =>
        Endpoint.NamesLoopback(node.Host)
        || (IPAddress.TryParse(node.Host, out var address) && IPAddress.IsLoopback(address));

    /// <summary>
    /// Finds the addresses of this machine and of its gateways. In a container the gateway is the machine around it,
    /// from which <c>localhost</c> leads to a published port.
    /// </summary>
    private static HashSet<IPAddress> FindNearby()
    {
        try
        {
            return
            [
                .. from card in NetworkInterface.GetAllNetworkInterfaces()
                   let properties = card.GetIPProperties()
                   from address in properties.UnicastAddresses.Select(static own => own.Address)
                       .Concat(properties.GatewayAddresses.Select(static gateway => gateway.Address))
                   select address,
            ];
        }
        catch (Exception error) when (error is NetworkInformationException or IOException or UnauthorizedAccessException)
        {
            return [];
        }
    }
}
