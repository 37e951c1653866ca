using System.Net;
using System.Net.Sockets;
using Serilog.Events;

namespace Tansu.Host.Network;

/// <content>Connections of trusted proxies, which name their clients before anything else.</content>
public sealed partial class KafkaListener
{
    /// <summary>The number of connections that wait for their header, and one for the loop that accepts.</summary>
    private int _openingCount = 1;

    /// <summary>Completes when the listener has stopped, and opens no more connections.</summary>
    private readonly TaskCompletionSource _allOpened = new(TaskCreationOptions.RunContinuationsAsynchronously);

    private bool IsProxy(IPAddress address) =>
        _options.Proxies.Count > 0 && _options.Proxies.Any(range => range.Contains(address));

    /// <summary>Waits for the header, and then serves the client that it names. Never throws.</summary>
    private async Task OpenProxiedAsync(Socket socket, IPEndPoint proxy, IRequestProcessor processor)
    {
        Interlocked.Increment(ref _openingCount);
        _resources.CountConnection(1);
        try
        {
            using var late = new CancellationTokenSource(_options.HandshakeTimeout, _options.TimeProvider);
            using var ended = CancellationTokenSource.CreateLinkedTokenSource(late.Token, _stopping.Token);
            var client = await ProxyHeader.ReadAsync(socket, ended.Token).ConfigureAwait(false);
            Admit(socket, client is null ? proxy : Unmapped(client), processor);
        }
#pragma warning disable CA1031 // The connection is the boundary, and ends after any exception.
        catch (Exception error)
#pragma warning restore CA1031
        {
            // Say nothing of health checks, which connect and leave.
            if (error is not (EndOfStreamException or SocketException) && !_stopping.IsCancellationRequested)
            {
                var reason = error is OperationCanceledException
                    ? $"no PROXY header within {(long)_options.HandshakeTimeout.TotalMilliseconds} ms"
                    : error.Message;
                _complaints.Write(
                    LogEventLevel.Warning,
                    "Closing the connection from {RemoteAddress}: {Reason:l}",
                    proxy.ToString(),
                    reason);
            }

            socket.Dispose();
        }
        finally
        {
            _resources.CountConnection(-1);
            EndOpening();
        }
    }

    private void EndOpening()
    {
        if (Interlocked.Decrement(ref _openingCount) == 0)
        {
            _allOpened.SetResult();
        }
    }
}
