using Tansu.Domain;

namespace Tansu.Engine.Groups;

/// <summary>Settings of a group coordinator.</summary>
public sealed record GroupCoordinatorOptions
{
    /// <summary>
    /// The first rebalance of an empty group waits this long after each member that joins (Kafka's
    /// <c>group.initial.rebalance.delay.ms</c>); zero for no wait.
    /// </summary>
    public TimeSpan InitialRebalanceDelay { get; init; }

    /// <summary>
    /// Whether members of one group may be connected to several brokers. If not, signs of life are never committed.
    /// </summary>
    public bool IsShared { get; init; } = true;

    /// <summary>Whether the cluster is a restore or a fork, so that members may come from its source.</summary>
    public Func<bool> IsCopy { get; init; } = static () => false;

    /// <summary>Finds out within a timeout whether a restore keeps a group empty (<see cref="GroupPause"/>).</summary>
    public Func<Group, TimeSpan, ValueTask<bool>> IsPausedAsync { get; init; } = static (_, _) => new(false);

    /// <summary>
    /// Additional time before a broker acts on groups without local members. The brokers that have the members act
    /// first.
    /// </summary>
    public TimeSpan ForeignDelay { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>A heartbeat reads new entries first if the last read was longer ago than this.</summary>
    public TimeSpan HeartbeatMaxAge { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Members get more time after a delay of this length. If this broker was asleep that much too long (a paused
    /// process, a suspended machine), all sessions start anew. If the store took that long to answer, silent members
    /// get a few seconds more, once until their next sign of life.
    /// </summary>
    public TimeSpan Oversleep { get; init; } = TimeSpan.FromSeconds(2);

    /// <summary>The longest time that background commands wait for the store.</summary>
    public TimeSpan StoreTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>The most memory for the states of all logs. The log names a group that takes much of it.</summary>
    public long StateBytes { get; init; } = long.MaxValue;

    /// <summary>Source of the random number that identifies this broker process; replaced in simulations.</summary>
    public Random Random { get; init; } = Random.Shared;

    /// <summary>The clock.</summary>
    public TimeProvider TimeProvider { get; init; } = TimeProvider.System;

    /// <summary>Receives one line about each thing that an operator may want to know. Must not throw.</summary>
    public Action<string>? OnNotice { get; init; }
}
