using Tansu.Adapters.Memory;
using Tansu.Domain;

namespace Tansu.Engine.Standby;

/// <summary>The two stores of a follower, and the newest cut that it knows in the standby.</summary>
internal sealed class FollowScope(TrackedStore source, TrackedStore target, FollowOptions options)
{
    private const int MinPayloadBytes = 2 * 1024 * 1024;

    /// <summary>Larger entries gain nothing in a directory or a database.</summary>
    private const int MaxLocalPayloadBytes = 8 * 1024 * 1024;

    public TrackedStore Source => source;

    public TrackedStore Target => target;

    public FollowOptions Options => options;

    public StandbyCut Cut { get; set; } = StandbyCut.Nothing;

    /// <summary>The entry that names the newest planned cut. No later entry of any log is appended before it.</summary>
    public EntryProgress CutEntry { get; set; } = EntryProgress.Done;

    /// <summary>The location of a writable source; null if the caller has ruled out that it is a copy.</summary>
    public StorePlace? SourcePlace { get; init; }

    /// <summary>The number of shards that have new entries in this round.</summary>
    public int BusyShards { get; set; }

    /// <summary>The half of the memory that objects may take while they are copied ahead of their entries.</summary>
    public ByteBudget ObjectShare { get; } = new(Math.Max(1, options.Memory.LimitBytes / 2));

    /// <summary>A busy shard's part of the other half.</summary>
    public long PayloadShareBytes => options.Memory.LimitBytes / 2 / Math.Max(1, BusyShards);

    /// <summary>The bytes of records in an entry, unless one entry of the source has more.</summary>
    public long PayloadBytes => Math.Min(
        options.PayloadBytes,
        Math.Clamp(
            PayloadShareBytes,
            MinPayloadBytes,
            target.Store.Limits.DataObjectBytes > 0 ? int.MaxValue : MaxLocalPayloadBytes));
}
