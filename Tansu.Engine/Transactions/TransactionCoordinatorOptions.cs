using Tansu.Domain;

namespace Tansu.Engine.Transactions;

/// <summary>Settings of a transaction coordinator.</summary>
public sealed record TransactionCoordinatorOptions
{
    /// <summary>
    /// Time between two searches for transactions that have timed out or are half ended. A search reads only memory.
    /// </summary>
    public TimeSpan LookInterval { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>Time that a broker has to finish a transaction before others do it.</summary>
    public TimeSpan EndingPatience { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Additional time before a broker acts that does not lead the shard. The leader may no longer exist.
    /// </summary>
    public TimeSpan ForeignDelay { get; init; } = TimeSpan.FromSeconds(3);

    /// <summary>Whether this broker leads a shard, and so acts first.</summary>
    public Func<int, bool> IsLeaderOf { get; init; } = static _ => true;

    /// <summary>
    /// The number of shards that the cluster was created with, which have all transactional ids; null for all shards.
    /// </summary>
    public int? FirstShards { get; init; }

    /// <summary>Opens the shards that were added since this broker last read the catalog, within a time.</summary>
    public Func<TimeSpan, Task> LearnShardsAsync { get; init; } = static _ => Task.CompletedTask;

    /// <summary>Finds a transactional id that may be in the archive.</summary>
    public Func<string, ValueTask<Transaction?>> FindIdleAsync { get; init; } = static _ => default;

    /// <summary>Whether other brokers may write to the logs. If not, their entries need not be looked for.</summary>
    public bool IsShared { get; init; } = true;

    /// <summary>The longest time that background commands wait for the store.</summary>
    public TimeSpan StoreTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>The clock.</summary>
    public TimeProvider TimeProvider { get; init; } = TimeProvider.System;

    /// <summary>Receives one line about each thing that an operator may want to know. Must not throw.</summary>
    public Action<string>? OnNotice { get; init; }
}
