using System.Net;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.CommandLine;
using Tansu.Engine.Nodes;

namespace Tansu.Broker.Access;

/// <summary>Finds the zone of a client by its <c>client.id</c>, or else by its address.</summary>
internal static class ClientZone
{
    private const string Key = "az=";

    /// <summary>Gives the roles to the nodes in the client's zone, if it has one with live nodes.</summary>
    public static LiveNodes Narrow(LiveNodes nodes, RequestContext context, BrokerSettings settings) => nodes.InZone(
        OfId(context.ClientId, nodes.Zones)
        ?? OfAddress(context.Connection.Address, settings.Get(BrokerFlags.RackCidrs)));

    /// <summary>
    /// Finds the zone after <c>az=</c>. The key may end a longer one, such as <c>ws_az</c> or <c>automq_az</c>. Kafka
    /// Streams and Spring append their own text to an id, so the longest zone with which the value begins counts.
    /// </summary>
    public static string? OfId(string? clientId, IEnumerable<string> zones)
    {
        var id = clientId ?? "";
        var at = id.IndexOf(Key, StringComparison.Ordinal);
        while (at > 0 && char.IsAsciiLetterOrDigit(id[at - 1]))
        {
            at = id.IndexOf(Key, at + Key.Length, StringComparison.Ordinal);
        }

        var value = at < 0 ? "" : id[(at + Key.Length)..];
        return zones
            .Where(zone => value.StartsWith(zone, StringComparison.Ordinal)
                && (value.Length == zone.Length || !char.IsAsciiLetterOrDigit(value[zone.Length])))
            .MaxBy(static zone => zone.Length);
    }

    /// <summary>Finds the zone of the smallest subnet that has the address.</summary>
    public static string? OfAddress(IPAddress address, (string Zone, IPNetwork Subnet)[] subnets)
    {
        var (found, longest) = ((string?)null, -1);
        foreach (var (zone, subnet) in subnets)
        {
            if (subnet.PrefixLength > longest && subnet.Contains(address))
            {
                (found, longest) = (zone, subnet.PrefixLength);
            }
        }

        return found;
    }
}
