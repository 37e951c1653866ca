using Tansu.Adapters.Memory;
using Tansu.Engine.Copies;
using Tansu.Log;

namespace Tansu.Engine.Standby;

/// <summary>The limits of following.</summary>
internal sealed record FollowOptions : CopyOptions
{
    public FollowOptions(long memoryBytes) => Memory = new ByteBudget(memoryBytes);

    /// <summary>The upper limit of <see cref="FollowScope.PayloadBytes"/>.</summary>
    public int PayloadBytes { get; init; } = 4 * 1024 * 1024;

    /// <summary>The bytes of events in an entry, and in all unwritten entries before it.</summary>
    public int HeadBytes { get; init; } = 1024 * 1024;

    /// <summary>The clock, the distance of snapshots, and the length of the history. Null saves no snapshot.</summary>
    public ReplicaOptions? Upkeep { get; init; }

    /// <summary>The longest time between two listings. A suspended follower may write an object very late.</summary>
    public TimeSpan SweepEvery { get; init; } = TimeSpan.FromHours(6);

    public TimeProvider TimeProvider { get; init; } = TimeProvider.System;

    public long NowMs => TimeProvider.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>Receives whether the stores have diverged, after each comparison of their timelines.</summary>
    public Action<bool>? OnCompared { get; init; }
}
