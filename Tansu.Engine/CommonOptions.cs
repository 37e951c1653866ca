using Tansu.Adapters.Stores;
using Tansu.Domain;

namespace Tansu.Engine;

/// <summary>The settings that all parts of the engine share: time, and the receivers of notices.</summary>
public record CommonOptions
{
    /// <summary>The clock.</summary>
    public TimeProvider TimeProvider { get; init; } = TimeProvider.System;

    /// <summary>The clock to which the store of the logs reports its time; null if there is none.</summary>
    public StoreClock? StoreClock { get; init; }

    /// <summary>Time that background work waits for the store to answer.</summary>
    public TimeSpan StoreTimeout { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>
    /// Time for which opening the cluster retries while the store fails. With <see cref="StorePatience.None"/> the
    /// first failure ends it, and registering the node may take as long as <see cref="StoreTimeout"/>.
    /// </summary>
    public StorePatience Patience { get; init; } = StorePatience.None;

    /// <summary>Receives one line about each pass that compacted something. Must not throw.</summary>
    public Action<string>? OnCompacted { get; init; }

    /// <summary>Receives each change in the audit trail that no client's request has made. Must not throw.</summary>
    public Action<Actor, AuditedChange>? OnAudited { get; init; }

    /// <summary>Receives one line about each thing that an operator may want to know. Must not throw.</summary>
    public Action<string>? OnNotice { get; init; }

    /// <summary>Receives one line about each failed request to the store that is retried. Must not throw.</summary>
    public Action<string>? OnTrouble { get; init; }
}
