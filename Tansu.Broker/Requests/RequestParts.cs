using Tansu.Adapters.Stores;

namespace Tansu.Broker.Requests;

/// <summary>
/// The times of an API's requests, in the parts that Kafka's metrics have (<c>RequestQueueTimeMs</c> and so on).
/// </summary>
internal sealed class RequestParts
{
    /// <summary>
    /// The time from a request's first bytes until it starts. It waits for memory, for its other bytes, and for earlier
    /// requests.
    /// </summary>
    public Histogram RequestQueue { get; } = Coarse();

    /// <summary>The time in which the handler computes.</summary>
    public Histogram Local { get; } = Coarse();

    /// <summary>
    /// The time in which the handler waits: for the store, or on purpose in Fetch, JoinGroup and SyncGroup.
    /// </summary>
    public Histogram Remote { get; } = Coarse();

    /// <summary>The time in which the reply waits for earlier ones.</summary>
    public Histogram ResponseQueue { get; } = Coarse();

    /// <summary>The time until the kernel has taken the reply, which is longer if the client is slow.</summary>
    public Histogram ResponseSend { get; } = Coarse();

    /// <summary>Creates a histogram with few buckets, since each API has five of them.</summary>
    private static Histogram Coarse() => new(1_000, 5_000, 10_000, 50_000, 100_000, 500_000, 1_000_000, 5_000_000, 30_000_000);
}
