using System.Net.Sockets;
using System.Runtime.InteropServices;

namespace Tansu.Host.Network;

/// <summary>Gathers replies and sends them with as few system calls as possible. Used by one loop.</summary>
internal sealed class ReplySender(Socket socket, TlsConnection? tls, Action onActivity)
{
    // The kernel takes at most 1,024 pieces at once (IOV_MAX).
    private const int MaxPieces = 512;

    /// <summary>The most bytes of ready replies that are gathered before they are sent. 256 KiB.</summary>
    public const int GatherBytes = 256 * 1024;

    // Send no more with one call, since each call counts as one sign of life of the client. A slow client that takes
    // its reply must be seen to do so.
    private const int MaxPieceBytes = 256 * 1024;

    // After a reply of this length the socket is made to send nothing. A socket of .NET keeps its last buffer, or list
    // of buffers, until it sends something else. With many connections that is much memory, which no limit counts.
    private const int LetGoBytes = 32 * 1024;

    private static readonly ArraySegment<byte>[] Nothing = [new([])];

    private readonly List<ArraySegment<byte>> _pieces = [];
    private volatile bool _isSending;

    /// <summary>The number of gathered bytes.</summary>
    public long GatheredBytes { get; private set; }

    /// <summary>Whether a send is in progress, so that the client has to take bytes.</summary>
    public bool IsSending => _isSending;

    /// <summary>Adds a reply. Its memory must stay valid until <see cref="SendAsync"/> has completed.</summary>
    public void Gather(Reply reply)
    {
        var frame = reply.Frame;
        for (var i = 0; i < frame.Count; i++)
        {
            var piece = frame[i];
            if (piece.Length > 0)
            {
                Add(MemoryMarshal.TryGetArray(piece, out var array) ? array : new ArraySegment<byte>(piece.ToArray()));
            }
        }
    }

    /// <summary>Sends the gathered replies.</summary>
    /// <exception cref="SocketException">The connection is broken.</exception>
    public async ValueTask SendAsync()
    {
        onActivity();
        _isSending = true;
        try
        {
            if (tls is not null)
            {
                await tls.SendAsync(_pieces, MaxPieceBytes, onActivity).ConfigureAwait(false);
                return;
            }

            for (var first = 0; first < _pieces.Count;)
            {
                var count = CountToSend(first);
                var sent = count == 1
                    ? await socket.SendAsync(_pieces[first].AsMemory(), SocketFlags.None).ConfigureAwait(false)
                    : await socket.SendAsync(Pieces(first, count), SocketFlags.None).ConfigureAwait(false);
                onActivity();
                first = Skip(first, sent);
            }

            if (GatheredBytes >= LetGoBytes)
            {
                await socket.SendAsync(ReadOnlyMemory<byte>.Empty, SocketFlags.None).ConfigureAwait(false);
                await socket.SendAsync(Nothing, SocketFlags.None).ConfigureAwait(false);
            }
        }
        finally
        {
            _isSending = false;
            _pieces.Clear();
            GatheredBytes = 0;
        }
    }

    private void Add(ArraySegment<byte> piece)
    {
        GatheredBytes += piece.Count;
        for (; piece.Count > MaxPieceBytes; piece = piece[MaxPieceBytes..])
        {
            _pieces.Add(piece[..MaxPieceBytes]);
        }

        _pieces.Add(piece);
    }

    private int CountToSend(int first)
    {
        var count = 0;
        for (var bytes = 0; count < MaxPieces && first + count < _pieces.Count && bytes < MaxPieceBytes; count++)
        {
            bytes += _pieces[first + count].Count;
        }

        return count;
    }

    private List<ArraySegment<byte>> Pieces(int first, int count) =>
        first == 0 && count == _pieces.Count ? _pieces : _pieces.GetRange(first, count);

    // A send may take only some of the bytes. The next send then begins with the rest of the piece.
    private int Skip(int first, int sent)
    {
        while (sent > 0)
        {
            var piece = _pieces[first];
            if (sent < piece.Count)
            {
                _pieces[first] = piece[sent..];
                break;
            }

            sent -= piece.Count;
            first++;
        }

        return first;
    }
}
