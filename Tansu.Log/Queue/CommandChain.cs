using Tansu.Adapters.Stores;

namespace Tansu.Log;

/// <summary>
/// The commands of one connection, which may take effect only in their order. When one of them is given up, because
/// its deadline passed or its outcome cannot be known, the commands behind it are dropped, and later ones fail at once.
/// Otherwise the log could take an idempotent producer's second batch for its first, and refuse the first one for ever.
/// </summary>
/// <remarks>
/// A broken chain stays broken. Close the connection, so that the client sends everything again over a new one.
/// </remarks>
public sealed class CommandChain
{
    private static long LastId;

    private volatile Exception? _reason;

    /// <summary>The number by which the log's writer knows the chain; never 0.</summary>
    internal long Id { get; } = Interlocked.Increment(ref LastId);

    /// <summary>The id of the newest chain in this process.</summary>
    internal static long NewestId => Interlocked.Read(ref LastId);

    /// <summary>Whether a command of the chain was abandoned.</summary>
    public bool IsBroken => _reason is not null;

    /// <summary>
    /// Whether idempotent producers use the chain. If so, every command that fails breaks the chain.
    /// Producers without sequence numbers need no new connection then.
    /// </summary>
    public bool HasSequences { get; set; }

    /// <summary>The exception for the commands behind the abandoned one, none of which has reached the store.</summary>
    public Exception Reason => _reason ?? GivenUp;

    private static TimeoutException GivenUp => new("An earlier request on the same connection failed or timed out.");

    /// <summary>Abandons all commands of the chain that have not reached the store.</summary>
    /// <param name="refusal">The store's refusal, if the command certainly did not take effect.</param>
    public void Break(StoreUnavailableException? refusal = null) =>
        Interlocked.CompareExchange(ref _reason, refusal ?? (Exception)GivenUp, null);
}
