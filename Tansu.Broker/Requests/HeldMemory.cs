using Tansu.Adapters.Memory;

namespace Tansu.Broker.Requests;

/// <summary>Bytes that a budget has granted. Used by one thread at a time.</summary>
internal sealed class HeldMemory(ByteBudget budget, long bytes) : IDisposable
{
    private long _bytes = bytes;

    /// <summary>Whether other requests wait for the budget.</summary>
    public bool IsWanted => budget.HasWaiters;

    /// <summary>Waits until a budget grants the bytes.</summary>
    /// <exception cref="OperationCanceledException">The token was cancelled first.</exception>
    public static async ValueTask<HeldMemory> TakeAsync(ByteBudget budget, long bytes, CancellationToken cancellationToken)
    {
        await budget.HoldAsync(bytes, cancellationToken);
        return new HeldMemory(budget, bytes);
    }

    /// <summary>Waits likewise, but may overtake larger requests, so that a crowd of them delays no other.</summary>
    /// <exception cref="OperationCanceledException">The token was cancelled first.</exception>
    public static async ValueTask<HeldMemory> TakeSmallestFirstAsync(
        ByteBudget budget, long bytes, CancellationToken cancellationToken)
    {
        await budget.HoldAsync(bytes, rank: -bytes, cancellationToken);
        return new HeldMemory(budget, bytes);
    }

    /// <summary>Gives back all bytes above this number.</summary>
    public void ShrinkTo(long keptBytes)
    {
        if (keptBytes < _bytes)
        {
            budget.Release(_bytes - keptBytes);
            _bytes = keptBytes;
        }
    }

    public void Dispose() => ShrinkTo(0);
}
