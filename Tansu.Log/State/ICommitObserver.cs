namespace Tansu.Log;

/// <summary>
/// Is told of every entry that a replica adds to its state, its own and other brokers', one at a time and in the order
/// of the log. Must not block or throw.
/// </summary>
/// <typeparam name="TEvent">The type of the log's events.</typeparam>
public interface ICommitObserver<TEvent>
{
    /// <summary>
    /// Called while the store works on an entry of this broker, which may still fail, and for an entry that its writer
    /// has pushed. The observer can prepare what the commit will need.
    /// </summary>
    /// <param name="entryNumber">The entry's number.</param>
    /// <param name="events">The entry's events.</param>
    /// <param name="written">The record batches of the entry and of its data objects, valid during the call.</param>
    void OnAppending(long entryNumber, IReadOnlyList<TEvent> events, IReadOnlyList<WrittenPayload> written);

    /// <summary>Called when the entry is in the store, before readers see it.</summary>
    /// <param name="entryNumber">The entry's number.</param>
    /// <param name="events">The entry's events.</param>
    /// <param name="isPrepared">Whether this is the entry of the last call of <see cref="OnAppending"/>.</param>
    void OnCommitted(long entryNumber, IReadOnlyList<TEvent> events, bool isPrepared);

    /// <summary>Called when readers see the entry.</summary>
    /// <param name="events">The entry's events.</param>
    /// <param name="isOwn">Whether all events come from commands that were submitted at this broker.</param>
    void OnPublished(IReadOnlyList<TEvent> events, bool isOwn);

    /// <summary>
    /// Called when readers see a newer state from a snapshot, since the entries between were trimmed. Anything may have
    /// changed.
    /// </summary>
    void OnSkipped();

    /// <summary>Called with the state of each snapshot that is loaded, before any later entry.</summary>
    /// <param name="state">The log's state.</param>
    /// <param name="timeMs">The time of the state's last entry, in milliseconds since 1970.</param>
    void OnRestored(object? state, long timeMs)
    {
    }
}

/// <summary>An observer that does nothing.</summary>
/// <typeparam name="TEvent">The type of the log's events.</typeparam>
public sealed class NoObserver<TEvent> : ICommitObserver<TEvent>
{
    /// <inheritdoc/>
    public void OnAppending(long entryNumber, IReadOnlyList<TEvent> events, IReadOnlyList<WrittenPayload> written)
    {
    }

    /// <inheritdoc/>
    public void OnCommitted(long entryNumber, IReadOnlyList<TEvent> events, bool isPrepared)
    {
    }

    /// <inheritdoc/>
    public void OnPublished(IReadOnlyList<TEvent> events, bool isOwn)
    {
    }

    /// <inheritdoc/>
    public void OnSkipped()
    {
    }
}
