namespace Tansu.Adapters.Stores;

/// <summary>
/// The store cannot serve the request now, but may later: it is unreachable, overloaded or full. The caller retries
/// with backoff.
/// </summary>
/// <remarks>
/// When <see cref="IEventLog.TryAppendAsync"/> throws this exception, the entry was certainly not created.
/// </remarks>
/// <param name="message">A line that says what failed, and why.</param>
/// <param name="innerException">The driver's own error, if any.</param>
public class StoreUnavailableException(string message, Exception? innerException = null)
    : StoreException(message, innerException)
{
    /// <summary>
    /// Whether the store wrote nothing for want of room (a full disk, a quota). An operator must make room first, so a
    /// broker refuses its clients instead of keeping them waiting.
    /// </summary>
    public bool IsFull { get; init; }

    /// <summary>Whether a file system reported an I/O error. Lost connections have the same exception type.</summary>
    public bool IsDiskError { get; init; }

    /// <summary>
    /// Whether the store denied the request (credentials, rights, a missing bucket or database), rather than failing to
    /// serve it.
    /// </summary>
    /// <remarks>
    /// An operator may correct the cause while a broker runs, so a running broker keeps trying. A starting broker
    /// reports the denial at once.
    /// </remarks>
    public bool IsDenial { get; init; }
}
