using Tansu.Adapters.Stores;
using Tansu.Domain.Writers;

namespace Tansu.Log;

/// <summary>Limits the bytes of produce requests in flight to a remote store (decision 0072). Thread-safe.</summary>
public sealed class ProduceWindow
{
    /// <summary>A database gets these bytes beyond those that it has just taken.</summary>
    private const int UnprovenBytes = 2 * 1024 * 1024;

    /// <summary>Two full entries, one in flight and one waiting, keep a log of a database busy.</summary>
    private const long BytesPerShard = 16 * 1024 * 1024;

    /// <summary>A burst to a distant database may have the bytes that this rate needs for one round trip.</summary>
    private const double BurstBytesPerSecond = 80e6;

    /// <summary>A request may wait for the upload and the entry in flight, and for its own two.</summary>
    private const int RoundTripsPerRequest = 4;

    /// <summary>The part of its timeout that a request to a near database keeps for its commit.</summary>
    private static readonly TimeSpan CommitTime = TimeSpan.FromSeconds(3);

    /// <summary>A sixth of the producers' default timeout, since merging can take two thirds of the line.</summary>
    private static readonly TimeSpan ObjectStoreBacklog = TimeSpan.FromSeconds(5);

    private readonly ReplicaOptions _options;
    private readonly TransferWindow _window;

    private ProduceWindow(TimeSpan backlog, ReplicaOptions options)
    {
        _options = options;
        _window = new(options.TimeProvider)
        {
            Horizon = () => (backlog + LateBacklog + (2 * options.CommitInterval)).TotalSeconds,
            Latency = () => RoundTripsPerRequest * RoundTrip,
            InitialBytes = () => IsOfDatabase ? BurstBytes : 0,
            MaxBytes = IsOfDatabase ? MaxBytes : null,
            EndsInBursts = !IsOfDatabase,
        };
    }

    private bool IsOfDatabase => _options.DataObjectBytes == 0;

    private double RoundTrip => SpeedModule.allowedRoundTrip(_options.Speed());

    /// <summary>The further backlog of a late store. Uploads to an object store overlap.</summary>
    private TimeSpan LateBacklog =>
        TimeSpan.FromSeconds(IsOfDatabase ? SpeedModule.databaseBacklogSeconds(_options.Speed()) : 2 * RoundTrip);

    private double BurstBytes => Math.Min(RoundTrip * BurstBytesPerSecond, BytesPerShard);

    /// <summary>Creates the window for the store of these options; null for a local store.</summary>
    public static ProduceWindow? For(ReplicaOptions options) =>
        (options.DataObjectBytes > 0 ? ObjectStoreBacklog : options.EntryBacklog) is { } backlog
            ? new(backlog, options)
            : null;

    /// <summary>
    /// The longest wait for room of a request with this timeout. A database's short window fills early in an outage,
    /// which its requests should outlast if they can. On an object store they should outlast a merged segment's upload.
    /// </summary>
    public TimeSpan LongestWait(TimeSpan timeout)
    {
        if (!IsOfDatabase)
        {
            return timeout * 2 / 3;
        }

        var kept = CommitTime + LateBacklog;
        return timeout > 2 * kept ? timeout - kept : timeout / 2;
    }

    /// <summary>Says why requests find no room, and what the operator can do.</summary>
    public string DescribeOverload() => _options.Speed() switch
    {
        var speed when !SpeedModule.isLate(_options.InlinePayloadBytes, speed) =>
            "The produce rate exceeds the available bandwidth to storage, or the store is not responding. Check "
            + "`tansu cluster` for an outage. Otherwise reduce the rate, enable compression, or add bandwidth.",
        var speed when SpeedModule.mayBeQueued(speed) =>
            $"Small writes to the store take {speed.RoundTrip * 1000:F0} ms, and large ones much longer, or it is not "
            + "responding. Check `tansu cluster` for an outage. Otherwise check the store's load and distance, and "
            + "whether the connection to it is saturated.",
        var speed =>
            $"The store has a write latency of {speed.RoundTrip * 1000:F0} ms, which limits the produce rate, or it "
            + "is not responding. Check `tansu cluster` for an outage. Otherwise check the store's load and "
            + "distance, enable compression, or add shards.",
    };

    /// <summary>Requests room for a produce request; null if the request needs none.</summary>
    /// <param name="bytes">The request's length.</param>
    /// <param name="bypassesLogStore">Whether the records go to a data store.</param>
    public TransferWindow.Slot? Enter(int bytes, bool bypassesLogStore)
    {
        if (IsOfDatabase && bypassesLogStore)
        {
            return null;
        }

        // A database commits a small request in less time than the request would wait for its turn.
        var small = IsOfDatabase ? TransferPriority.Commit : TransferPriority.Small;
        return _window.Enter(bytes, bytes <= Allowance.SmallBytes ? small : TransferPriority.Client);
    }

    /// <summary>
    /// A database responds so quickly that one burst through a traffic shaper looks like a fast link. It may also
    /// become slow at once, when its disk has used up its burst credits.
    /// </summary>
    private double MaxBytes(double recentBytes) =>
        Math.Min(Math.Max(UnprovenBytes + recentBytes, BurstBytes), (_options.ShardCount() + 1) * BytesPerShard);
}
