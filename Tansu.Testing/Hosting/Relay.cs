using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using Tansu.CommandLine;

namespace Tansu.Testing.Hosting;

/// <summary>
/// Stands between clients and the broker, and makes the faults of a network. The relay keeps its port while the broker
/// restarts or refuses, so no other test can take that port.
/// </summary>
internal sealed class Relay : IAsyncDisposable
{
    private const int BufferBytes = 64 * 1024;
    private static readonly TimeSpan AcceptRetryDelay = TimeSpan.FromMilliseconds(10);

    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly CancellationTokenSource _stopping = new();
    private readonly Lock _lock = new();
    private readonly Faults _faults;
    private readonly Task _accepting;

    /// <summary>Ends the connections that are open now.</summary>
    private CancellationTokenSource _dropping = new();
    private int? _brokerPort;

    /// <summary>Listens on a free port.</summary>
    public Relay(Faults faults)
    {
        _faults = faults;
        _listener.Start();
        Address = new Endpoint("127.0.0.1", ((IPEndPoint)_listener.LocalEndpoint).Port);
        _accepting = AcceptAsync();
    }

    /// <summary>The address for clients.</summary>
    public Endpoint Address { get; }

    /// <summary>Closes all connections, and leads new ones to this port. With null they are closed too.</summary>
    public void LeadTo(int? brokerPort)
    {
        lock (_lock)
        {
            _brokerPort = brokerPort;
            DropConnections();
        }
    }

    /// <summary>Closes all connections.</summary>
    public void DropConnections()
    {
        lock (_lock)
        {
            _dropping.Cancel();
            _dropping = new CancellationTokenSource();
        }
    }

    /// <summary>Frees the port and closes all connections.</summary>
    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _accepting;
        _listener.Dispose();
        _stopping.Dispose();
        DropConnections();
    }

    private async Task AcceptAsync()
    {
        while (!_stopping.IsCancellationRequested)
        {
            try
            {
                _ = ServeAsync(await _listener.AcceptTcpClientAsync(_stopping.Token));
            }
            catch (OperationCanceledException)
            {
                return;
            }
            catch (SocketException)
            {
                // The client has gone already, or the process is short of file descriptors.
                await Task.Delay(AcceptRetryDelay);
            }
        }
    }

    private (int? Port, CancellationToken Dropped) Route()
    {
        lock (_lock)
        {
            return (_faults.RefusesConnections ? null : _brokerPort, _dropping.Token);
        }
    }

    private async Task ServeAsync(TcpClient client)
    {
        try
        {
            if (Route() is not ({ } port, var dropped))
            {
                return;
            }

            client.NoDelay = true;
            using var ended = CancellationTokenSource.CreateLinkedTokenSource(dropped);
            using var broker = new TcpClient(AddressFamily.InterNetwork) { NoDelay = true };
            await broker.ConnectAsync(IPAddress.Loopback, port, ended.Token);
            var (outer, inner) = (client.GetStream(), broker.GetStream());
            Task[] directions = [PassRequestsAsync(outer, inner, ended.Token), PassRepliesAsync(inner, outer, ended.Token)];
            await Task.WhenAny(directions);
            await ended.CancelAsync();
            await Task.WhenAll(directions);
        }
        catch (Exception end) when (end is IOException or SocketException or OperationCanceledException)
        {
            // The client, the broker or the test has ended the connection.
        }
        finally
        {
            client.Dispose();
        }
    }

    private async Task PassRequestsAsync(NetworkStream client, NetworkStream broker, CancellationToken ended)
    {
        var buffer = new byte[BufferBytes];
        while (await client.ReadAsync(buffer, ended) is > 0 and var length)
        {
            await _faults.UntilResumedAsync(ended);
            await broker.WriteAsync(buffer.AsMemory(0, length), ended);
        }
    }

    /// <summary>Passes whole frames, so that a long reply is delayed only once.</summary>
    private async Task PassRepliesAsync(NetworkStream broker, NetworkStream client, CancellationToken ended)
    {
        var length = new byte[sizeof(int)];
        while (true)
        {
            await broker.ReadExactlyAsync(length, ended);
            var frame = new byte[sizeof(int) + BinaryPrimitives.ReadInt32BigEndian(length)];
            length.CopyTo(frame, 0);
            await broker.ReadExactlyAsync(frame.AsMemory(sizeof(int)), ended);
            await _faults.HoldReplyAsync(ended);
            await client.WriteAsync(frame, ended);
        }
    }
}
