using System.Net.Sockets;
using Tansu.Codec.Platform;
using Tansu.Log;

namespace Tansu.Host.Network;

/// <summary>Issues tickets for the requests on one socket, Kafka's or HTTP's, one at a time.</summary>
internal sealed class SocketTickets
{
    /// <summary>A request arrived after the one before it. If that was this recent, no system call is needed.</summary>
    private const long RecentMs = 250;

    /// <summary>The time to read the records with acks=0 that follow a stale request.</summary>
    private static readonly TimeSpan ClosingDelay = TimeSpan.FromMilliseconds(500);

    private readonly Socket _socket;
    private readonly Disruptions _disruptions;
    private readonly RequestSource _source;
    private long _arrivedAtMs;

    /// <param name="socket">A socket on which the broker has sent nothing yet.</param>
    /// <param name="disruptions">The disruptions of this broker.</param>
    /// <param name="clock">The clock.</param>
    /// <param name="close">Closes the connection after a stale request. Must not throw.</param>
    public SocketTickets(Socket socket, Disruptions disruptions, TimeProvider clock, Action close)
    {
        (_socket, _disruptions) = (socket, disruptions);
        _source = new(disruptions, Silence(SelectMode.SelectWrite), HasHungUp, () => _ = CloseSoonAsync());

        async Task CloseSoonAsync()
        {
            await Task.Delay(ClosingDelay, clock).ConfigureAwait(false);
            close();
        }
    }

    /// <inheritdoc cref="RequestSource.IsStale"/>
    public bool IsStale => _source.IsStale;

    /// <summary>Issues the ticket of the request whose first bytes were just read.</summary>
    public RequestTicket Next()
    {
        var nowMs = _disruptions.NowMs();
        if (nowMs - _arrivedAtMs >= RecentMs)
        {
            _arrivedAtMs = nowMs - (long)(Silence(SelectMode.SelectRead)?.TotalMilliseconds ?? 0);
            return _source.Admit(_arrivedAtMs);
        }

        return _source.Admit(nowMs);
    }

    private TimeSpan? Silence(SelectMode direction)
    {
        try
        {
            return TcpSilence.Of(_socket, direction);
        }
        catch (Exception error) when (error is SocketException or ObjectDisposedException)
        {
            return null;
        }
    }

    private bool HasHungUp()
    {
        try
        {
            return TcpSilence.HasEnded(_socket);
        }
        catch (Exception error) when (error is SocketException or ObjectDisposedException)
        {
            return true;
        }
    }
}
