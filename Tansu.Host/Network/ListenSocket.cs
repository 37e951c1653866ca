using System.Net;
using System.Net.Sockets;
using Tansu.CommandLine;

namespace Tansu.Host.Network;

/// <summary>Claims an address for accepting connections.</summary>
internal static class ListenSocket
{
    /// <summary>Creates a listening socket. A host name is looked up, and port 0 takes any free port.</summary>
    /// <param name="endpoint">The address.</param>
    /// <param name="backlog">The most connections that the operating system holds until they are accepted.</param>
    /// <param name="flag">The command-line flag for another address, for the error text.</param>
    /// <exception cref="ListenException">The address is in use, not of this machine, or not allowed.</exception>
    public static Socket Bind(Endpoint endpoint, int backlog, string flag)
    {
        Socket? socket = null;
        try
        {
            var address = Resolve(endpoint.Host);
            socket = new Socket(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            if (address.AddressFamily == AddressFamily.InterNetworkV6)
            {
                // [::] means every address of the machine, IPv4 ones included.
                socket.DualMode = address.Equals(IPAddress.IPv6Any);
            }

            socket.Bind(new IPEndPoint(address, endpoint.Port));
            socket.Listen(backlog);
            return socket;
        }
        catch (SocketException error)
        {
            socket?.Dispose();
            throw new ListenException($"cannot listen on {endpoint.Url}: {Reason(error, flag)}", error);
        }
    }

    private static IPAddress Resolve(string host)
    {
        // The default address must not depend on the resolver.
        if (Endpoint.NamesLoopback(host))
        {
            return IPAddress.Loopback;
        }

        // Prefer the IPv4 address of a name, as Kafka does.
        var all = IPAddress.TryParse(host, out var parsed) ? [parsed] : Dns.GetHostAddresses(host);
        var address = Array.Find(all, static one => one.AddressFamily == AddressFamily.InterNetwork) ?? all[0];
        return address.Equals(IPAddress.IPv6Any) && !Socket.OSSupportsIPv6 ? IPAddress.Any : address;
    }

    private static string Reason(SocketException error, string flag) => error.SocketErrorCode switch
    {
        SocketError.AddressAlreadyInUse =>
            $"the port is in use; stop the other process or choose another port with {flag}",
        SocketError.AddressNotAvailable => "this machine does not have that address",
        SocketError.AccessDenied => "permission denied; ports below 1024 need privileges",
        SocketError.HostNotFound or SocketError.NoData => "the host name cannot be resolved",
        _ => error.Message,
    };
}
