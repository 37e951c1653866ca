using Tansu.Domain;

namespace Tansu.Broker.Quotas;

/// <summary>Counts the requests and connections that exceeded a quota. Safe to use from any thread.</summary>
internal sealed class QuotaCounts
{
    private readonly long[] _counts = new long[ClientQuota.Names.Length];

    /// <summary>The number of requests or connections that exceeded a quota.</summary>
    public long this[QuotaKind kind] => Interlocked.Read(ref _counts[(int)kind]);

    /// <summary>Counts a request or a connection.</summary>
    public void Add(QuotaKind kind) => Interlocked.Increment(ref _counts[(int)kind]);
}
