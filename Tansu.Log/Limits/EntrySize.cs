using Tansu.Adapters.Links;
using Tansu.Domain.Writers;

namespace Tansu.Log;

/// <summary>
/// Adapts the payload of entries to the speed of a remote store, so that no entry holds up the log for long. All
/// replicas of one broker share the object. Safe to use from any thread.
/// </summary>
internal sealed class EntrySize
{
    /// <summary>A smaller write says nothing about the bandwidth.</summary>
    private const int LargeBytes = 256 * 1024;

    private const string SlowService = "slow-write";

    private static readonly TimeSpan SlowTime = TimeSpan.FromMilliseconds(250);

    private volatile int _maxBytes = int.MaxValue;
    private volatile int _databaseBytes = int.MaxValue;
    private long _slowWrites;
    private long _quickestTicks;
    private Peers? _peers;

    /// <summary>The payload that the store has lately taken in good time, in bytes.</summary>
    public int MaxBytes => _maxBytes;

    /// <summary>The time of the quickest small write, which load does not explain; zero before the first.</summary>
    public TimeSpan RoundTrip => TimeSpan.FromTicks(Volatile.Read(ref _quickestTicks));

    /// <summary>Half a second's worth at the speed of the last large write, and enough for a large one.</summary>
    public int DatabaseBytes => _databaseBytes;

    /// <summary>The count of large and slow writes, which grows while producers saturate a database.</summary>
    public long SlowWrites => Interlocked.Read(ref _slowWrites);

    /// <summary>Counts the slow writes of linked brokers too. Older brokers ignore the message.</summary>
    public void ShareWith(Peers peers)
    {
        _peers = peers;
        peers.Listen(SlowService, (_, _) => Interlocked.Increment(ref _slowWrites));
    }

    /// <summary>Notes an append or an upload that has succeeded.</summary>
    public void Note(long bytes, TimeSpan took)
    {
        _maxBytes = RecordShares.entryBytes(_maxBytes, bytes, took);
        if (bytes < LargeBytes)
        {
            // A lost update does no harm.
            if (RoundTrip == TimeSpan.Zero || took < RoundTrip)
            {
                Volatile.Write(ref _quickestTicks, took.Ticks);
            }

            return;
        }

        var sending = TimeSpan.FromTicks(Math.Max(1, (took - RoundTrip).Ticks));
        _databaseBytes = (int)Math.Clamp(bytes / sending.TotalSeconds / 2, 2 * LargeBytes, int.MaxValue);
        if (sending >= SlowTime)
        {
            Interlocked.Increment(ref _slowWrites);
            foreach (var peer in _peers?.Linked ?? [])
            {
                peer.Send(SlowService, ReadOnlySpan<byte>.Empty);
            }
        }
    }
}
