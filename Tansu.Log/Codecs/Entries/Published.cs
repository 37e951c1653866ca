using Tansu.Domain;

namespace Tansu.Log;

/// <summary>A state that the store is known to hold. Immutable, so that readers need no lock.</summary>
/// <typeparam name="TState">The type of the log's state.</typeparam>
/// <param name="State">The state after all entries up to <paramref name="EntryNumber"/>.</param>
/// <param name="EntryNumber">The last entry in the state; 0 before the first.</param>
/// <param name="TimeMs">The time of that entry, in milliseconds since 1970.</param>
public sealed record Published<TState>(TState State, long EntryNumber, long TimeMs)
{
    /// <summary>The id of the last entry; unknown after a snapshot below format level 4.</summary>
    public CommitId CommitId { get; init; }

    /// <summary>The timelines that have led to the state.</summary>
    public Lineage Lineage { get => field ?? Lineages.unknownUntil(TimeMs); init; }

    /// <summary>The memory of the state.</summary>
    public StateSize Size { get; init; }

    /// <summary>The note in the last entry; null if it has none.</summary>
    public StandbyNote? Note { get; init; }

    /// <summary>The role of the log, if this is its last entry.</summary>
    public StoreRole Role => Note?.Role ?? StoreRole.Open;
}
