namespace Tansu.Adapters.Stores;

/// <summary>A saved state of a log. Snapshots only save reading the log from its start; the truth is the log.</summary>
/// <param name="Number">The last entry that the state includes.</param>
/// <param name="Content">The saved bytes. The store has checked them for damage.</param>
public sealed record Snapshot(long Number, ReadOnlyMemory<byte> Content)
{
    /// <summary>The number of the snapshot before this one; 0 if there is none, or the store does not say.</summary>
    public long Previous { get; init; }

    /// <summary>Whether the store has found no later entry while it loaded the snapshot.</summary>
    public bool WasEnd { get; init; }
}
