using System.Net;
using System.Net.Sockets;
using Serilog.Events;
using Tansu.Broker.Network;

namespace Tansu.Host.Network;

/// <summary>Holds the connections of trusted proxies until they have named their clients.</summary>
internal sealed class ProxyGate(
    Action<Socket, IPEndPoint> admit,
    NetworkOptions options,
    NetworkResources resources,
    RateLimitedLog complaints,
    CancellationToken stopping)
{
    /// <summary>The number of connections that wait for their header, and one for the loop that accepts.</summary>
    private int _openingCount = 1;

    /// <summary>Completes when the listener has stopped, and opens no more connections.</summary>
    private readonly TaskCompletionSource _allOpened = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Whether connections from an address must begin with a header.</summary>
    public bool IsProxy(IPAddress address) =>
        options.Proxies.Count > 0 && options.Proxies.Any(range => range.Contains(address));

    /// <summary>Waits for the header, and then serves the client that it names. Never throws.</summary>
    public async Task OpenAsync(Socket socket, IPEndPoint proxy)
    {
        Interlocked.Increment(ref _openingCount);
        resources.CountConnection(1);
        try
        {
            using var late = new CancellationTokenSource(options.HandshakeTimeout, options.TimeProvider);
            using var ended = CancellationTokenSource.CreateLinkedTokenSource(late.Token, stopping);
            var client = await ProxyHeader.ReadAsync(socket, ended.Token).ConfigureAwait(false);
            admit(socket, client ?? proxy);
        }
#pragma warning disable CA1031 // The connection is the boundary, and ends after any exception.
        catch (Exception error)
#pragma warning restore CA1031
        {
            // Say nothing of health checks, which connect and leave.
            if (error is not (EndOfStreamException or SocketException) && !stopping.IsCancellationRequested)
            {
                var reason = error is OperationCanceledException
                    ? $"no PROXY header within {(long)options.HandshakeTimeout.TotalMilliseconds} ms"
                    : error.Message;
                complaints.Write(
                    LogEventLevel.Warning,
                    "Closing the connection from {RemoteAddress}: {Reason:l}",
                    proxy.ToString(),
                    reason);
            }

            socket.Dispose();
        }
        finally
        {
            resources.CountConnection(-1);
            EndOpening();
        }
    }

    /// <summary>Waits until no connection waits for its header. To be called once, when no more are accepted.</summary>
    public Task CloseAsync()
    {
        EndOpening();
        return _allOpened.Task;
    }

    private void EndOpening()
    {
        if (Interlocked.Decrement(ref _openingCount) == 0)
        {
            _allOpened.SetResult();
        }
    }
}
