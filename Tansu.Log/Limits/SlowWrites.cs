using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Domain.Writers;

namespace Tansu.Log;

/// <summary>
/// Follows the <see cref="Speed.SlowWrites"/> to a database, of this broker and of linked ones. Thread-safe.
/// </summary>
internal sealed class SlowWrites
{
    private const string Service = "slow-write";

    private readonly Peers? _peers;
    private long _own;
    private long _ofPeers;
    private double _probedAt = double.MinValue;

    public SlowWrites(Peers? peers)
    {
        _peers = peers;
        peers?.Listen(Service, (_, _) => Interlocked.Increment(ref _ofPeers));
    }

    /// <summary>A number that grows while producers saturate the database.</summary>
    public long Count => Interlocked.Read(ref _own) + Interlocked.Read(ref _ofPeers);

    /// <summary>Starts a small write, whose time tells a late database from a thin line.</summary>
    public Func<Task>? Probe { get; set; }

    /// <summary>Tells the peers of a new slow write, and probes the database if that is due.</summary>
    public void Note(Speed speed)
    {
        if (Interlocked.Exchange(ref _own, speed.SlowWrites) < speed.SlowWrites)
        {
            foreach (var peer in _peers?.Linked ?? [])
            {
                peer.Send(Service, ReadOnlySpan<byte>.Empty);
            }
        }

        if (SpeedModule.isProbeDue(_probedAt, speed))
        {
            _probedAt = speed.LongWriteAt;
            _ = ProbeAsync();
        }
    }

    private async Task ProbeAsync()
    {
        // No client waits for the probe, so the time for its new connection is no disruption.
        BackgroundTraffic.IsCurrent = true;
        await (Probe?.Invoke() ?? Task.CompletedTask);
    }
}
