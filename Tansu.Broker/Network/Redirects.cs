namespace Tansu.Broker.Network;

/// <summary>
/// Tracks which requests a stopping broker rejects, so that their clients move to other nodes. No step is ever undone:
/// a batch that was accepted after a rejected one could count as its producer's first. Thread-safe.
/// </summary>
internal sealed class Redirects : IDisposable
{
    private readonly CancellationTokenSource _all = new();
    private volatile bool _includesMembers;
    private int _connectionCount;

    public Redirects() => IncludesAll = _all.Token;

    /// <summary>Whether group members are redirected.</summary>
    public bool IncludesMembers => _includesMembers;

    /// <summary>Cancelled once produce, fetch and transaction requests are redirected as well.</summary>
    public CancellationToken IncludesAll { get; }

    /// <summary>The number of connections that have been redirected.</summary>
    public int ConnectionCount => Volatile.Read(ref _connectionCount);

    /// <summary>Begins to redirect group members.</summary>
    public void IncludeMembers() => _includesMembers = true;

    /// <summary>Begins to redirect the other clients, and wakes waiting requests.</summary>
    public Task IncludeAllAsync() => _all.CancelAsync();

    /// <summary>Counts a connection's first redirect.</summary>
    public void CountConnection() => Interlocked.Increment(ref _connectionCount);

    public void Dispose() => _all.Dispose();
}
