using Tansu.Adapters.Stores;

namespace Tansu.Log;

/// <summary>Limits the bytes of produce requests in flight to a remote store (decision 0072). Thread-safe.</summary>
public sealed class ProduceWindow
{
    /// <summary>A database gets these bytes beyond those that it has just taken.</summary>
    private const int UnprovenBytes = 2 * 1024 * 1024;

    /// <summary>Two full entries, one in flight and one waiting, keep a log of a database busy.</summary>
    private const long BytesPerShard = 16 * 1024 * 1024;

    /// <summary>A distant database may have the bytes in flight that this rate needs for one round trip.</summary>
    private const double DistantBytesPerSecond = 80e6;

    /// <summary>The part of its timeout that a request to a database keeps for its commit.</summary>
    private static readonly TimeSpan CommitTime = TimeSpan.FromSeconds(3);

    /// <summary>A quarter of the producers' default timeout.</summary>
    private static readonly TimeSpan ObjectStoreBacklog = TimeSpan.FromSeconds(7);

    private readonly TransferWindow _window;
    private readonly bool _isOfDatabase;

    private ProduceWindow(TimeSpan backlog, ReplicaOptions options)
    {
        // A database responds so quickly that one burst through a traffic shaper looks like a fast link. It may also
        // become slow at once, when its disk has used up its burst credits.
        double MaxBytes(double recentBytes) =>
            Math.Min(UnprovenBytes + recentBytes, (options.ShardCount() + 1) * BytesPerShard);

        double MinBytes() => Math.Min(options.EntrySize.RoundTrip.TotalSeconds * DistantBytesPerSecond, BytesPerShard);

        _isOfDatabase = options.DataObjectBytes == 0;
        _window = new(backlog + (2 * options.CommitInterval), initialBytes: 0, options.TimeProvider)
        {
            MaxBytes = _isOfDatabase ? MaxBytes : null,
            MinBytes = _isOfDatabase ? MinBytes : null,
        };
    }

    /// <summary>Creates the window for the store of these options; null for a local store.</summary>
    public static ProduceWindow? For(ReplicaOptions options) =>
        (options.DataObjectBytes > 0 ? ObjectStoreBacklog : options.EntryBacklog) is { } backlog
            ? new(backlog, options)
            : null;

    /// <summary>
    /// The longest wait for room of a request with this timeout. A database's short window fills early in an outage,
    /// which its requests should outlast if they can.
    /// </summary>
    public TimeSpan LongestWait(TimeSpan timeout) =>
        _isOfDatabase && timeout > 2 * CommitTime ? timeout - CommitTime : timeout / 2;

    /// <summary>Requests room for a produce request; null if the request needs none.</summary>
    /// <param name="bytes">The request's length.</param>
    /// <param name="bypassesLogStore">Whether the records go to a data store.</param>
    public TransferWindow.Slot? Enter(int bytes, bool bypassesLogStore)
    {
        if (_isOfDatabase && bypassesLogStore)
        {
            return null;
        }

        // A database commits a small request in less time than the request would wait for its turn.
        var mayPass = _isOfDatabase && bytes <= Allowance.SmallBytes;
        return _window.Enter(bytes, mayPass ? TransferPriority.Commit : TransferPriority.Client);
    }
}
