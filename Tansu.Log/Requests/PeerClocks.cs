using System.Buffers.Binary;
using Tansu.Adapters.Links;
using Tansu.Domain.Writers;

namespace Tansu.Log;

/// <summary>
/// Exchanges the wall clock's time on each new link, and whenever it has moved by a minute. A resumed broker could
/// otherwise forward or append commands before it learns of its freeze. Safe to use from any thread.
/// </summary>
internal sealed class PeerClocks
{
    private const string Service = "time";

    private readonly Peers _peers;
    private readonly TimeProvider _clock;
    private readonly Lock _lock = new();
    private long _latestMs;
    private long _reportedMs;

    /// <param name="peers">The linked brokers.</param>
    /// <param name="clock">The machine's clocks.</param>
    /// <param name="onTime">Gets each time that a peer reports.</param>
    public PeerClocks(Peers peers, TimeProvider clock, Action<long> onTime)
    {
        _peers = peers;
        _clock = clock;
        peers.Listen(Service, (_, body) =>
        {
            var timeMs = BinaryPrimitives.TryReadInt64BigEndian(body.Span, out var read) ? read : 0;
            lock (_lock)
            {
                Volatile.Write(ref _latestMs, Math.Max(_latestMs, timeMs));
            }

            onTime(timeMs);
        });
        peers.Changed += (card, change) =>
        {
            if (change == PeerChange.Linked)
            {
                SendTime(peers.Find(card.Id));
            }
        };
    }

    /// <summary>The latest time that a peer's wall clock has shown, in milliseconds since 1970.</summary>
    public long LatestMs => Volatile.Read(ref _latestMs);

    /// <summary>Reports the time to all peers if their last report is outdated.</summary>
    public void Report(long wallMs)
    {
        if (Math.Abs(wallMs - Volatile.Read(ref _reportedMs)) < ClockLag.MaxSkewMs)
        {
            return;
        }

        foreach (var peer in _peers.Linked)
        {
            SendTime(peer);
        }

        // Set this last, so that no other thread forwards a command ahead of the report.
        Volatile.Write(ref _reportedMs, wallMs);
    }

    private void SendTime(Peer? peer)
    {
        Span<byte> body = stackalloc byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(body, _clock.GetUtcNow().ToUnixTimeMilliseconds());
        peer?.Send(Service, body);
    }
}
