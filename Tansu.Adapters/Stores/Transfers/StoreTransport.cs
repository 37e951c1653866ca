using System.Collections.Concurrent;
using Tansu.Codec.Network;
using Tansu.Domain.Writers;

namespace Tansu.Adapters.Stores;

/// <summary>Describes a request to <see cref="StoreTransport"/>.</summary>
/// <param name="Key">The object's key or the statement's description, by which a retry is recognized.</param>
/// <param name="Bytes">The length of the body in either direction; 0 if unknown.</param>
/// <param name="IsUpload">Whether the request writes an object.</param>
/// <param name="IsCommit">Whether the write is conditional, as that of a log entry is.</param>
internal readonly record struct TransferRequest(
    string Key, long Bytes = 0, bool IsUpload = false, bool IsCommit = false)
{
    /// <summary>The time for which the server may work on the request, beyond the usual timeout.</summary>
    public TimeSpan ServerTime { get; init; }
}

/// <summary>A request was cancelled because its connection seemed dead. The request may have taken effect.</summary>
internal sealed class ConnectionDroppedException(Exception cause)
    : TimeoutException("The connection to the store stopped responding.", cause);

/// <summary>A request was not sent, because the pool gave it a connection that the server is closing.</summary>
internal sealed class ConnectionRetiredException() : IOException("The store has closed the connection.");

/// <summary>
/// Carries all requests to one object store or database: adapts the bytes in flight in each direction, times requests
/// out on lack of progress, and replaces dead connections (decision 0072). Thread-safe.
/// </summary>
/// <param name="timeout">The longest time without progress.</param>
/// <param name="clock">The clock.</param>
internal sealed class StoreTransport(TimeSpan timeout, TimeProvider clock)
{
    private const int InitialUploadBytes = 32 * 1024 * 1024;
    private const int InitialDownloadBytes = 8 * 1024 * 1024;

    /// <summary>A connection with a more recent response has survived whatever dropped another one.</summary>
    private static readonly TimeSpan RecentResponse = TimeSpan.FromSeconds(1);

    private readonly Direction _up = new(new(clock) { InitialBytes = () => InitialUploadBytes }, new(clock));
    private readonly Direction _down = new(new(clock) { InitialBytes = () => InitialDownloadBytes }, new(clock));
    private readonly ConcurrentDictionary<WatchedConnection, bool> _connections = new();
    private long _respondedAt = long.MinValue;

    /// <inheritdoc cref="IStore.Speed"/>
    public Speed Speed => _up.Window.Speed;

    /// <summary>Opens a connection for <see cref="SocketsHttpHandler.ConnectCallback"/>.</summary>
    public async ValueTask<Stream> ConnectAsync(SocketsHttpConnectionContext context, CancellationToken token)
    {
        var server = context.DnsEndPoint;
        var lookup = HostResolver.OfSystem.Start(server.Host, timeout * 0.8);
        var socket = await Dialer.ConnectAsync(lookup, server.Port, token).ConfigureAwait(false);
        var connection = new WatchedConnection(socket, clock, closed => _connections.TryRemove(closed, out _));
        _connections[connection] = true;
        return connection;
    }

    /// <summary>Waits for room on the link, and makes one attempt.</summary>
    /// <exception cref="OperationCanceledException">The request timed out, or the caller cancelled it.</exception>
    /// <exception cref="ConnectionDroppedException">A retry will use a new connection.</exception>
    public async Task<T> SendAsync<T>(
        TransferRequest request, Func<CancellationToken, Task<T>> send, CancellationToken token)
    {
        var direction = request.IsUpload ? _up : _down;
        using var slot = Enter(direction.Window, request);
        if (slot is not null)
        {
            await slot.Admitted.WaitAsync(token).ConfigureAwait(false);
        }

        using var transfer = new Transfer(slot, timeout + request.ServerTime, direction.Drops.For(request.Key), clock)
        {
            ExpectsSilence = request.ServerTime > TimeSpan.Zero,
        };
        using var link = token.UnsafeRegister(static own => ((Transfer)own!).Cancel(), transfer);
        Transfer.Current = transfer;
        try
        {
            var result = await send(transfer.Token).ConfigureAwait(false);
            if (request.IsUpload)
            {
                var took = clock.GetElapsedTime(transfer.StartedAt);
                direction.Window.NoteWrite(request.Bytes, took, request.IsCommit || !BackgroundTraffic.IsCurrent);
            }

            transfer.Slot?.Complete();
            return result;
        }
        catch (Exception error) when (transfer.Stall != TransferStall.None && !token.IsCancellationRequested)
        {
            OnStalled(direction, request, transfer);
            if (transfer.Stall == TransferStall.Dropped)
            {
                throw new ConnectionDroppedException(error);
            }

            throw;
        }
        finally
        {
            if (!transfer.Token.IsCancellationRequested)
            {
                Volatile.Write(ref _respondedAt, clock.GetTimestamp());
                direction.Drops.OnResponse(transfer.ServerTime - request.ServerTime);
            }
        }
    }

    /// <summary>Counts the body of the current request's response, whose length was unknown until now.</summary>
    public void ExpectDownload(long bytes)
    {
        if (bytes >= SpeedModule.BulkBytes)
        {
            Transfer.Current!.Slot = _down.Window.Enter(bytes, TransferPriority.Commit);
        }
    }

    private static TransferWindow.Slot? Enter(TransferWindow window, TransferRequest request)
    {
        var isBackground = BackgroundTraffic.IsCurrent;
        if (!isBackground && request.Bytes > 0)
        {
            window.NoteClient();
        }

        var priority = request.IsCommit ? TransferPriority.Commit
            : isBackground ? TransferPriority.Background
            : TransferPriority.Client;
        return request.Bytes < SpeedModule.BulkBytes ? null : window.Enter(request.Bytes, priority);
    }

    private void OnStalled(Direction direction, TransferRequest request, Transfer transfer)
    {
        // A NAT that has forgotten one connection has usually forgotten the whole pool.
        foreach (var connection in _connections.Keys)
        {
            connection.RetireIfIdle(RecentResponse);
        }

        if (transfer.Stall == TransferStall.Dropped)
        {
            direction.Drops.OnDropped(request.Key);
            return;
        }

        if (Volatile.Read(ref _respondedAt) <= transfer.StartedAt)
        {
            direction.Window.FailWaiting();
        }

        transfer.Slot?.TimeOut();
    }

    private sealed record Direction(TransferWindow Window, DropTimeout Drops);
}
