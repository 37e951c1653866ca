using System.Net.Sockets;
using Tansu.Codec.Platform;

namespace Tansu.Adapters.Stores;

/// <summary>
/// A connection to an object store that reports its progress. HTTP/1.1 sends one request at a time, so the connection
/// belongs to the <see cref="Transfer"/> that wrote to it last.
/// </summary>
internal sealed class WatchedConnection(Socket socket, TimeProvider clock, Action<WatchedConnection> onClosed)
    : NetworkStream(socket, ownsSocket: true)
{
    private readonly Lock _ownership = new();
    private volatile Transfer? _owner;
    private volatile bool _isRetired;
    private long _written;
    private long _received;
    private long _receivedAt = clock.GetTimestamp();
    private long _bytesOfEarlierOwners;

    public long OpenedAt { get; } = clock.GetTimestamp();

    public Transfer? Owner => _owner;

    /// <summary>Measures the owner's progress. Bytes in the kernel's send buffer do not count.</summary>
    public (long MovedBytes, bool IsSending, bool IsUnacknowledged) Measure()
    {
        var written = Volatile.Read(ref _written);
        var (sent, retransmissions) = TcpDelivery.Of(Socket) ?? new TcpDelivery(written, 0);
        var moved = sent + Volatile.Read(ref _received) - Volatile.Read(ref _bytesOfEarlierOwners);
        return (moved, sent < written, retransmissions > 1);
    }

    /// <summary>Makes the pool discard the connection if it has been idle for this long.</summary>
    public void RetireIfIdle(TimeSpan time)
    {
        lock (_ownership)
        {
            if (_owner is { HasEnded: false } || clock.GetElapsedTime(Volatile.Read(ref _receivedAt)) < time)
            {
                return;
            }

            // The pool may hand the connection out before it notices the shutdown.
            Retire();
        }

        UnlessClosed(() => Socket.Shutdown(SocketShutdown.Both));
    }

    /// <summary>Lets the owner finish, and fails any later request before its first byte is sent.</summary>
    public void Retire() => _isRetired = true;

    public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        if (Transfer.Current is var writer && writer != _owner)
        {
            lock (_ownership)
            {
                if (_isRetired)
                {
                    return ValueTask.FromException(new ConnectionRetiredException());
                }

                Volatile.Write(ref _bytesOfEarlierOwners, _written + Volatile.Read(ref _received));
                _owner = writer;
            }

            writer?.Watch(this);
        }

        Interlocked.Add(ref _written, buffer.Length);
        return base.WriteAsync(buffer, cancellationToken);
    }

    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        var count = await base.ReadAsync(buffer, cancellationToken).ConfigureAwait(false);
        Interlocked.Add(ref _received, count);
        Volatile.Write(ref _receivedAt, clock.GetTimestamp());
        return count;
    }

    protected override void Dispose(bool disposing)
    {
        if (disposing)
        {
            onClosed(this);
            if (Measure().IsSending)
            {
                // Reset the connection, or the kernel would keep sending megabytes of an abandoned request.
                UnlessClosed(() => Socket.Close(timeout: 0));
            }
        }

        base.Dispose(disposing);
    }

    private static void UnlessClosed(Action action)
    {
        try
        {
            action();
        }
        catch (Exception closed) when (closed is SocketException or ObjectDisposedException)
        {
            // The peer or the pool has closed the connection first.
        }
    }
}
