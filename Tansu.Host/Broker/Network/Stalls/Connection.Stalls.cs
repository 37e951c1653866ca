using System.Net.Sockets;
using Serilog.Events;
using Tansu.Adapters.Memory;
using Tansu.Codec.Platform;
using Tansu.Engine.Reading;

namespace Tansu.Host.Network;

/// <content>Tells the <see cref="StallWatch"/> whether the client has stalled. Safe to use from any thread.</content>
internal sealed partial class Connection
{
    /// <summary>
    /// The bytes of a budget that a begun request holds, if the client has stopped sending it; else 0.
    /// </summary>
    public long StalledRequestBytes(ByteBudget budget) =>
        _reader.IsStarved && _reader.HeldBytesOf(budget) is > 0 and var bytes && IsSilent(ref _lastProgress, SelectMode.SelectRead) ? bytes : 0;

    /// <summary>The bytes of the replies that the client has stopped taking; else 0.</summary>
    public long StalledReplyBytes() => _sender.IsSending && IsSilent(ref _lastTaken, SelectMode.SelectWrite) ? _sender.GatheredBytes : 0;

    /// <summary>Closes the connection, because others need its memory.</summary>
    public void CloseStalled(bool isInReply)
    {
        IsTooSlow |= isInReply;
        _complaints.Write(
            LogEventLevel.Warning,
            "Closing the connection from {RemoteAddress}: it has stopped {Activity:l}, and others wait for the memory",
            _info.RemoteAddress,
            isInReply ? "taking its replies" : "sending its request");
        Abort();
    }

    /// <summary>
    /// Whether no byte has moved in one direction for a while, and the client is the cause. Only the kernel can tell
    /// a slow client from a stalled one: a send may wait until a megabyte of the socket's buffer is free.
    /// </summary>
    private bool IsSilent(ref long lastProgress, SelectMode direction)
    {
        if (Since(ref lastProgress) < _options.SilenceTimeout)
        {
            return false;
        }

        try
        {
            // A socket that is ready waits for the broker.
            return TcpSilence.Of(_socket, direction) >= _options.SilenceTimeout && !_socket.Poll(0, direction);
        }
        catch (Exception error) when (error is SocketException or ObjectDisposedException)
        {
            return false;
        }
    }
}
