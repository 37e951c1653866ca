namespace Tansu.Adapters.Stores;

/// <summary>
/// The store has lost commits that this process has seen, or has failed over and may have. Nothing that was read from
/// the store can be trusted, so a broker discards its states and caches, and opens the store again.
/// </summary>
/// <param name="message">A line that says how the rollback was detected.</param>
public sealed class StoreRolledBackException(string message) : StoreRefusedException(message)
{
    /// <summary>The database's timeline now; 0 if unknown, and for other stores.</summary>
    public long Timeline { get; init; }
}
