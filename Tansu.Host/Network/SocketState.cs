using System.Net.Sockets;
using Tansu.Broker.Network;
using Tansu.Codec.Platform;

namespace Tansu.Host.Network;

/// <summary>Asks the kernel about a socket, Kafka's or HTTP's.</summary>
internal class SocketState(Socket socket) : IPeerState
{
    public bool HasHungUp => Ask(TcpSilence.HasEnded, ifClosed: true);

    /// <summary>The socket.</summary>
    protected Socket Socket => socket;

    public TimeSpan? Silence(Flow flow) => Ask(open => TcpSilence.Of(open, ModeOf(flow)), ifClosed: null);

    /// <inheritdoc cref="ITransport.IsReady"/>
    public bool IsReady(Flow flow) => Ask(open => open.Poll(0, ModeOf(flow)), ifClosed: true);

    /// <summary>Queries the socket, which either side may close at any time.</summary>
    protected T Ask<T>(Func<Socket, T> query, T ifClosed)
    {
        try
        {
            return query(socket);
        }
        catch (Exception error) when (error is SocketException or ObjectDisposedException)
        {
            return ifClosed;
        }
    }

    private static SelectMode ModeOf(Flow flow) =>
        flow == Flow.Inbound ? SelectMode.SelectRead : SelectMode.SelectWrite;
}
