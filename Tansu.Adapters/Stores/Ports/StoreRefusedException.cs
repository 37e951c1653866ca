namespace Tansu.Adapters.Stores;

/// <summary>
/// The store refuses until an operator acts: wrong credentials, a missing bucket, a held lock, damaged data, an invalid
/// URL.
/// </summary>
/// <remarks>The message is a single line that names the problem and the remedy. It never contains secrets.</remarks>
/// <param name="message">A line that names the problem and the remedy.</param>
/// <param name="innerException">The driver's own error, if any.</param>
public class StoreRefusedException(string message, Exception? innerException = null)
    : StoreException(message, innerException)
{
    /// <summary>Whether stored bytes are not those that were written.</summary>
    public bool IsDamage { get; init; }

    /// <summary>Whether the store could be read, and holds no cluster.</summary>
    public bool IsAbsent { get; init; }

    /// <summary>The last entry of a log that is whole up to there and has lost the rest; otherwise null.</summary>
    public long? LogEnd { get; init; }
}
