using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Rollbacks;

/// <summary>The last entry of a log that a broker had seen.</summary>
/// <param name="Number">The entry's number; 0 for none.</param>
/// <param name="TimeMs">The entry's time, in milliseconds since 1970.</param>
/// <param name="Id">The entry's commit id, if known.</param>
public readonly record struct SeenEnd(long Number, long TimeMs, CommitId Id)
{
    internal static SeenEnd Of<TState>(Published<TState>? state) =>
        state is null ? default : new(state.EntryNumber, state.TimeMs, state.CommitId);
}

/// <summary>A broker's view of the cluster before it reloads. The next start compares the store with it.</summary>
/// <param name="Cluster">The end offsets and open transactions.</param>
/// <param name="Catalog">The end of the metadata log.</param>
/// <param name="Schemas">The end of the log of schemas.</param>
/// <param name="Shards">The end of each shard's log.</param>
public sealed record ViewBeforeRollback(
    SeenCluster Cluster, SeenEnd Catalog, SeenEnd Schemas, IReadOnlyList<SeenEnd> Shards)
{
    /// <summary>The database's timeline after the rollback; 0 if unknown.</summary>
    public long NewTimeline { get; init; }
}
