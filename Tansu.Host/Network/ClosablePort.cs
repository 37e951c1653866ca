using System.Net.Sockets;
using Tansu.CommandLine;

namespace Tansu.Host.Network;

/// <summary>
/// A listening port that can refuse connections for a while. The kernel completes handshakes even if nothing accepts
/// them, so the socket has to be closed and bound again. Safe to use from any thread.
/// </summary>
internal sealed class ClosablePort : IDisposable
{
    private readonly Lock _lock = new();
    private readonly Func<ListeningPort> _bindAgain;
    private ListeningPort? _socket;
    private TaskCompletionSource? _reopened;
    private bool _isDisposed;

    /// <inheritdoc cref="ListenSocket.Bind"/>
    public ClosablePort(Endpoint endpoint, int backlog, string flag)
    {
        _socket = new ListeningPort(endpoint, backlog, flag);
        var bound = _socket.Bound;
        Number = bound.Port;
        _bindAgain = () => new ListeningPort(bound, backlog, flag);
    }

    /// <summary>The port that was bound.</summary>
    public int Number { get; }

    /// <summary>Waits until the port is open, and then for a connection.</summary>
    /// <exception cref="ListenException">Another process has taken the port. The next call tries again.</exception>
    public async ValueTask<Socket> AcceptAsync(CancellationToken stopping)
    {
        while (true)
        {
            ListeningPort? socket;
            Task? closed;
            lock (_lock)
            {
                ObjectDisposedException.ThrowIf(_isDisposed, this);
                closed = _reopened?.Task;
                _socket ??= closed is null ? _bindAgain() : null;
                socket = _socket;
            }

            if (socket is null)
            {
                await closed!.WaitAsync(stopping).ConfigureAwait(false);
                continue;
            }

            try
            {
                return await socket.AcceptAsync(stopping).ConfigureAwait(false);
            }
            catch (Exception) when (socket != Volatile.Read(ref _socket))
            {
                // The port was closed during the wait.
            }
        }
    }

    /// <summary>Closes the port, or lets <see cref="AcceptAsync"/> bind it again.</summary>
    public void SetClosed(bool isClosed)
    {
        ListeningPort? former = null;
        lock (_lock)
        {
            if (isClosed)
            {
                _reopened ??= new(TaskCreationOptions.RunContinuationsAsynchronously);
                former = Interlocked.Exchange(ref _socket, null);
            }
            else
            {
                _reopened?.SetResult();
                _reopened = null;
            }
        }

        former?.Dispose();
    }

    public void Dispose()
    {
        lock (_lock)
        {
            _isDisposed = true;
        }

        Interlocked.Exchange(ref _socket, null)?.Dispose();
        SetClosed(false);
    }
}
