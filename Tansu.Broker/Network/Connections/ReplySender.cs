using System.Runtime.InteropServices;

namespace Tansu.Broker.Network;

/// <summary>Gathers replies and sends them with as few system calls as possible. Used by one loop.</summary>
internal sealed class ReplySender(ITransport transport, Action onActivity)
{
    /// <summary>The most bytes of ready replies that are gathered before they are sent. 256 KiB.</summary>
    public const int GatherBytes = 256 * 1024;

    /// <summary>
    /// The most bytes in one call, since each call counts as one sign of life of the client. A slow client that takes
    /// its reply must be seen to do so.
    /// </summary>
    public const int MaxPieceBytes = 256 * 1024;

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
    public async ValueTask SendAsync()
    {
        onActivity();
        _isSending = true;
        try
        {
            await transport.SendAsync(_pieces, onActivity).ConfigureAwait(false);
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
}
