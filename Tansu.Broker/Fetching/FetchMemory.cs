using Tansu.Adapters.Memory;
using Tansu.Adapters.Threads;

namespace Tansu.Broker.Fetching;

/// <summary>The memory that one fetch holds until its reply has been sent.</summary>
internal sealed class FetchMemory(ByteBudget budget) : IDisposable
{
    /// <summary>The number of bytes held.</summary>
    public long HeldBytes { get; private set; }

    /// <summary>
    /// Holds this many bytes, or the whole budget if that is less. Holds nothing if there is no room in time or the
    /// broker stops.
    /// </summary>
    /// <exception cref="OperationCanceledException">The client no longer waits for the reply.</exception>
    public async ValueTask TryHoldAsync(
        long bytes,
        TimeSpan patience,
        TimeProvider timeProvider,
        CancellationToken stopping,
        CancellationToken cancellationToken)
    {
        Invariant.Require(HeldBytes == 0, "a fetch never waits for memory while it holds some");
        var wanted = Math.Min(bytes, budget.LimitBytes);
        if (wanted == 0)
        {
            return;
        }

        if (!budget.TryHold(wanted))
        {
            using var late = new CancellationTokenSource(patience, timeProvider);
            using var ended = CancellationTokenSource.CreateLinkedTokenSource(late.Token, stopping, cancellationToken);
            try
            {
                // Small replies go first: the socket's buffer takes them even if their client stalls.
                await budget.HoldAsync(wanted, rank: -wanted, ended.Token);
            }
            catch (OperationCanceledException)
            {
                cancellationToken.ThrowIfCancellationRequested();
                return;
            }
        }

        HeldBytes = wanted;
    }

    public void Dispose()
    {
        budget.Release(HeldBytes);
        HeldBytes = 0;
    }
}
