using System.Net;
using System.Net.Sockets;
using Serilog;
using Serilog.Events;
using Tansu.Broker.Network;
using Tansu.CommandLine;

namespace Tansu.Host.Network;

/// <summary>Binds the address of a Kafka listener, and accepts its TCP connections.</summary>
/// <param name="endpoint">The address. A host name is resolved, and port 0 selects a free port.</param>
/// <param name="options">The listener's options.</param>
/// <param name="threads">The threads that wait for clients.</param>
/// <exception cref="ListenException">The address is in use, not of this machine, or not allowed.</exception>
internal sealed class SocketAcceptor(Endpoint endpoint, NetworkOptions options, SharedReceivers threads) : IAcceptor
{
    private const string Flag = "--listener-url";

    // Accepting has probably failed for want of file descriptors, and trying again at once would keep a core busy.
    private static readonly TimeSpan AcceptRetryDelay = TimeSpan.FromMilliseconds(100);

    private readonly ClosablePort _port = new(endpoint, options.Backlog, Flag);

    /// <summary>The port that was bound.</summary>
    public int Port => _port.Number;

    /// <summary>Binds an address for the only listener of a broker.</summary>
    public static KafkaListener Bind(Endpoint endpoint, NetworkOptions options, ILogger log)
    {
        var listeners = new SocketListeners(options, log);
        listeners.Bind(Listener.Unnamed(ListenerProtocol.Tcp, endpoint), options);
        return listeners.All[0];
    }

    public async Task AcceptAsync(KafkaListener listener, CancellationToken stopping)
    {
        var receivers = options.HasReceiverThreads ? threads.Acquire(this) : null;
        var proxies = new ProxyGate(
            (socket, client) => Admit(socket, client, listener, receivers),
            options,
            listener.Resources,
            listener.Complaints,
            stopping);
        while (!stopping.IsCancellationRequested)
        {
            try
            {
                await listener.UntilRoomAsync(stopping).ConfigureAwait(false);
                Open(await _port.AcceptAsync(stopping).ConfigureAwait(false), listener, proxies, receivers);
            }
            catch (Exception error) when (stopping.IsCancellationRequested || error is ObjectDisposedException)
            {
                break;
            }
#pragma warning disable CA1031 // After any failure, such as too little memory, go on with the next connection.
            catch (Exception error)
#pragma warning restore CA1031
            {
                const string Why = "Cannot accept a connection on {Listener}: {Reason}";
                listener.Complaints.Write(LogEventLevel.Warning, Why, listener.Endpoint.Url, error.Message);
                await Task.Delay(AcceptRetryDelay, options.TimeProvider, CancellationToken.None).ConfigureAwait(false);
            }
        }

        await proxies.CloseAsync().ConfigureAwait(false);
    }

    public void SetRefusing(bool isRefusing) => _port.SetClosed(isRefusing);

    public void Unbind() => _port.Dispose();

    public void Dispose()
    {
        Unbind();
        threads.Release(this);
    }

    private static IPEndPoint Unmapped(IPEndPoint endpoint) =>
        endpoint.Address.IsIPv4MappedToIPv6 ? new IPEndPoint(endpoint.Address.MapToIPv4(), endpoint.Port) : endpoint;

    private void Open(Socket socket, KafkaListener listener, ProxyGate proxies, ReceiverThreads? receivers)
    {
        try
        {
            var peer = Unmapped((IPEndPoint)socket.RemoteEndPoint!);
            socket.NoDelay = true;
            if (proxies.IsProxy(peer.Address))
            {
                _ = proxies.OpenAsync(socket, peer);
            }
            else
            {
                Admit(socket, peer, listener, receivers);
            }
        }
        catch (SocketException)
        {
            // The client has closed the connection right after it was accepted.
            socket.Dispose();
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    private void Admit(Socket socket, IPEndPoint client, KafkaListener listener, ReceiverThreads? receivers) =>
        listener.Admit(new SocketTransport(socket, options, receivers), Unmapped(client));
}
