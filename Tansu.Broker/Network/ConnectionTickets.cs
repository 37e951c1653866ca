using Tansu.Log;

namespace Tansu.Broker.Network;

/// <summary>Issues tickets for the requests on one connection, Kafka's or HTTP's, one at a time.</summary>
internal sealed class ConnectionTickets
{
    /// <summary>A request arrived after the one before it. If that was this recent, no system call is needed.</summary>
    private const long RecentMs = 250;

    /// <summary>The time to read the records with acks=0 that follow a stale request.</summary>
    private static readonly TimeSpan ClosingDelay = TimeSpan.FromMilliseconds(500);

    private readonly IPeerState _peer;
    private readonly Disruptions _disruptions;
    private readonly RequestSource _source;
    private long _arrivedAtMs;

    /// <param name="peer">A connection on which the broker has sent nothing yet.</param>
    /// <param name="disruptions">The disruptions of this broker.</param>
    /// <param name="clock">The clock.</param>
    /// <param name="close">Closes the connection after a stale request. Must not throw.</param>
    public ConnectionTickets(IPeerState peer, Disruptions disruptions, TimeProvider clock, Action close)
    {
        (_peer, _disruptions) = (peer, disruptions);
        _source = new(disruptions, peer.Silence(Flow.Outbound), () => peer.HasHungUp, () => _ = CloseSoonAsync());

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
            _arrivedAtMs = nowMs - (long)(_peer.Silence(Flow.Inbound)?.TotalMilliseconds ?? 0);
            return _source.Admit(_arrivedAtMs);
        }

        return _source.Admit(nowMs);
    }
}
