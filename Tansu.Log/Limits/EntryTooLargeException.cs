namespace Tansu.Log;

/// <summary>
/// The events of a command are larger than an entry may be (<see cref="ReplicaOptions.MaxHeadBytes"/>). Nothing was
/// stored.
/// </summary>
public sealed class EntryTooLargeException : Exception
{
    /// <summary>Creates the exception.</summary>
    /// <param name="bytes">The size that the entry would have.</param>
    /// <param name="maxBytes">The largest size allowed.</param>
    public EntryTooLargeException(long bytes, long maxBytes)
        : base($"the request needs a log entry of {bytes} bytes, but the limit is {maxBytes}")
    {
    }

    /// <summary>Creates the exception that another broker has reported.</summary>
    internal EntryTooLargeException(string message)
        : base(message)
    {
    }
}
