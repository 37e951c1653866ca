namespace Tansu.Log;

/// <summary>
/// A logical clock that orders the arrivals of clients' requests and this process' requests to the store. A store
/// request with a greater number began after the arrival, so it sees every write that the client can know of.
/// </summary>
public static class ReadOrder
{
    private static long last;

    /// <summary>The number for something that has just arrived.</summary>
    public static long Now => Volatile.Read(ref last);

    /// <summary>Numbers a store request that is about to begin.</summary>
    internal static long Next() => Interlocked.Increment(ref last);
}
