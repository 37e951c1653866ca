using System.Net.Sockets;
using Tansu.Broker.Network;

namespace Tansu.Host.Network;

/// <summary>An accepted socket of a Kafka listener, with or without TLS.</summary>
internal sealed class SocketTransport : SocketState, ITransport
{
    // The kernel takes at most 1,024 pieces at once (IOV_MAX).
    private const int MaxPieces = 512;

    // After a reply of this length the socket is made to send nothing. A socket of .NET keeps its last buffer, or list
    // of buffers, until it sends something else. With many connections that is much memory, which no limit counts.
    private const int LetGoBytes = 32 * 1024;

    // Up to this length, copying replies costs less than an asynchronous send.
    private const int SmallBytes = 2048;

    private static readonly ArraySegment<byte>[] Nothing = [new([])];

    private readonly Receiver _receiver;
    private readonly TlsConnection? _tls;

    /// <summary>Takes ownership of the socket.</summary>
    public SocketTransport(Socket socket, NetworkOptions options, ReceiverThreads? threads)
        : base(socket)
    {
        _receiver = new Receiver(socket, threads);
        _tls = options.Tls is null ? null : new TlsConnection(options.Tls, socket, _receiver, options.TimeProvider);
    }

    public ITlsSession? Tls => _tls;

    public bool IsDrained => Ask(
        open => open.Poll(0, SelectMode.SelectRead) && (open.Available == 0 || _tls is { IsNextAnAlert: true }),
        ifClosed: true);

    public bool IsDisconnect(Exception error) => error is SocketException;

    public ValueTask WaitAsync() => _tls?.WaitAsync() ?? _receiver.WaitAsync();

    public bool TryReceive(Span<byte> destination, out int received) =>
        _tls is null ? _receiver.TryReceive(destination, out received) : _tls.TryReceive(destination, out received);

    public ValueTask SendAsync(List<ArraySegment<byte>> pieces, Action onProgress)
    {
        if (_tls is not null)
        {
            return _tls.SendAsync(pieces, ReplySender.MaxPieceBytes, onProgress);
        }

        var first = Skip(pieces, 0, SendIfSmall(pieces));
        return first == pieces.Count ? ValueTask.CompletedTask : SendPlainAsync(pieces, first, onProgress);
    }

    public void StopReceiving()
    {
        try
        {
            Socket.Shutdown(SocketShutdown.Receive);
        }
        catch (Exception error) when (error is SocketException or ObjectDisposedException)
        {
        }
    }

    public void Dispose()
    {
        Socket.Dispose();
        _receiver.Dispose();
    }

    /// <summary>Sends small replies as one piece, without waiting. Returns the bytes that the kernel took.</summary>
    private int SendIfSmall(List<ArraySegment<byte>> pieces)
    {
        Span<byte> joined = stackalloc byte[SmallBytes];
        var length = 0;
        foreach (var piece in pieces)
        {
            if (!piece.AsSpan().TryCopyTo(joined[length..]))
            {
                return 0;
            }

            length += piece.Count;
        }

        // After an error nothing is sent, and the asynchronous call waits or throws.
        return length == 0 ? 0 : Socket.Send(joined[..length], SocketFlags.None, out _);
    }

    private async ValueTask SendPlainAsync(List<ArraySegment<byte>> pieces, int first, Action onProgress)
    {
        var totalBytes = 0L;
        while (first < pieces.Count)
        {
            var count = CountToSend(pieces, first);
            var sent = count == 1
                ? await Socket.SendAsync(pieces[first].AsMemory(), SocketFlags.None).ConfigureAwait(false)
                : await Socket.SendAsync(count == pieces.Count ? pieces : pieces.GetRange(first, count))
                    .ConfigureAwait(false);
            onProgress();
            totalBytes += sent;
            first = Skip(pieces, first, sent);
        }

        if (totalBytes >= LetGoBytes)
        {
            await Socket.SendAsync(ReadOnlyMemory<byte>.Empty, SocketFlags.None).ConfigureAwait(false);
            await Socket.SendAsync(Nothing, SocketFlags.None).ConfigureAwait(false);
        }
    }

    private static int CountToSend(List<ArraySegment<byte>> pieces, int first)
    {
        var count = 0;
        var most = Math.Min(MaxPieces, pieces.Count - first);
        for (var bytes = 0; count < most && bytes < ReplySender.MaxPieceBytes; count++)
        {
            bytes += pieces[first + count].Count;
        }

        return count;
    }

    // A send may take only some of the bytes. The next send then begins with the rest of the piece.
    private static int Skip(List<ArraySegment<byte>> pieces, int first, int sent)
    {
        while (sent > 0)
        {
            var piece = pieces[first];
            if (sent < piece.Count)
            {
                pieces[first] = piece[sent..];
                break;
            }

            sent -= piece.Count;
            first++;
        }

        return first;
    }
}
