using Tansu.Adapters.Memory;

namespace Tansu.Broker.Memory;

/// <summary>The memory that a fetch can use.</summary>
/// <param name="MinBytes">Enough for the first batch, which cannot be split.</param>
/// <param name="MaxBytes">Enough for all requested records.</param>
/// <param name="IsLive">Whether the consumer is caught up, or its records are cached.</param>
internal readonly record struct FetchDemand(long MinBytes, long MaxBytes, bool IsLive);

/// <summary>
/// Shares the memory for fetched records among consumers. A fetch gets fewer records instead of waiting, as long as its
/// first batch fits. Thread-safe.
/// </summary>
/// <param name="sharedBytes">The budget of all fetches. Live consumers have a quarter as much in reserve.</param>
internal sealed class FetchMemory(long sharedBytes)
{
    /// <summary>Smaller responses would save nothing, since a socket's buffer takes this much at once.</summary>
    private const int MinShareBytes = 64 * 1024;

    /// <summary>Large shares leave this free, since a fetch waits unless its first chunk of 2 MiB fits.</summary>
    private const int HeadroomBytes = 4 * 1024 * 1024;

    /// <summary>The memory that any fetch may use.</summary>
    public Pool Shared { get; } = new(sharedBytes);

    /// <summary>The memory that lagging consumers cannot use.</summary>
    public Pool Reserve { get; } = new(Math.Max(1, sharedBytes / 4));

    /// <summary>Grants memory. The grant is empty if the first batch does not fit in time, or at shutdown.</summary>
    /// <exception cref="OperationCanceledException">The client no longer waits for the response.</exception>
    public async ValueTask<Grant> GrantAsync(
        FetchDemand demand,
        TimeSpan timeout,
        TimeProvider timeProvider,
        CancellationToken stopping,
        CancellationToken cancellationToken)
    {
        if (demand.MaxBytes == 0)
        {
            return Grant.Empty;
        }

        var mayUseReserve = demand.IsLive && demand.MinBytes <= Reserve.Budget.LimitBytes;
        var prefersReserve = mayUseReserve && Reserve.OfferBytes >= Math.Min(demand.MaxBytes, Shared.OfferBytes);
        var grant = prefersReserve ? Reserve.TryGrant(demand) : null;
        grant ??= Shared.TryGrant(demand);
        grant ??= mayUseReserve ? Reserve.TryGrant(demand) : null;
        if (grant is not null)
        {
            return grant;
        }

        using var late = new CancellationTokenSource(timeout, timeProvider);
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(late.Token, stopping, cancellationToken);
        try
        {
            return await (mayUseReserve ? Reserve : Shared).WaitAsync(demand, ended.Token);
        }
        catch (OperationCanceledException)
        {
            cancellationToken.ThrowIfCancellationRequested();
            return Grant.Empty;
        }
    }

    /// <summary>A budget with the number of fetches that hold a part of it.</summary>
    internal sealed class Pool(long limitBytes)
    {
        private readonly Lock _lock = new();
        private int _holders;

        public ByteBudget Budget { get; } = new(limitBytes);

        /// <summary>
        /// The share of the next fetch. A lone consumer gets half of the budget, and n busy ones converge on 1/(2n)
        /// each. Even n that never read their responses leave 1/(n+1) free.
        /// </summary>
        public long OfferBytes
        {
            get
            {
                var freeBytes = limitBytes - Budget.HeldBytes;
                var spareBytes = freeBytes - Math.Min(HeadroomBytes, limitBytes / 4);
                var fairBytes = Math.Min(spareBytes, freeBytes / (Volatile.Read(ref _holders) + 2));
                return Math.Min(freeBytes, Math.Max(MinShareBytes, fairBytes));
            }
        }

        public Grant? TryGrant(FetchDemand demand)
        {
            // Two fetches that saw the same offer would take half of the budget each, and leave none.
            lock (_lock)
            {
                var shareBytes = Math.Clamp(OfferBytes, 1, demand.MaxBytes);
                var heldBytes = Math.Max(shareBytes, demand.MinBytes);
                return Budget.TryHold(heldBytes) ? Enter(shareBytes, heldBytes) : null;
            }
        }

        public async Task<Grant> WaitAsync(FetchDemand demand, CancellationToken cancellationToken)
        {
            var fairBytes = limitBytes / 2 / (Volatile.Read(ref _holders) + Budget.WaiterCount + 1);
            var shareBytes = Math.Min(Math.Min(demand.MaxBytes, limitBytes), Math.Max(MinShareBytes, fairBytes));
            var heldBytes = Math.Max(shareBytes, demand.MinBytes);

            // Small responses go first: the socket's buffer takes them even if their client stalls.
            await Budget.HoldAsync(heldBytes, rank: -heldBytes, cancellationToken);

            // The budget is still short, and full shares for all waiters would use up the headroom.
            return Enter(Math.Min(shareBytes, Math.Max(MinShareBytes, OfferBytes)), heldBytes);
        }

        public void Leave() => Interlocked.Decrement(ref _holders);

        private Grant Enter(long shareBytes, long heldBytes)
        {
            Interlocked.Increment(ref _holders);
            return new Grant(this, shareBytes, heldBytes);
        }
    }

    /// <summary>The memory that one fetch holds until its response has been sent.</summary>
    internal sealed class Grant(Pool? pool, long shareBytes, long heldBytes) : IDisposable
    {
        private Pool? _pool = pool;
        private long _heldBytes = heldBytes;

        /// <summary>The grant for a response without records.</summary>
        public static Grant Empty { get; } = new(null, 0, 0);

        /// <summary>The memory that the fetch may use. Only its first batch may exceed that.</summary>
        public long ShareBytes => shareBytes;

        /// <summary>The memory that the fetch holds now.</summary>
        public long HeldBytes => _heldBytes;

        /// <summary>Replaces the estimate with the memory that the fetch turns out to use.</summary>
        public void Resize(long bytes)
        {
            if (_pool is null)
            {
                return;
            }

            if (bytes > _heldBytes)
            {
                _pool.Budget.Charge(bytes - _heldBytes);
            }
            else
            {
                _pool.Budget.Release(_heldBytes - bytes);
            }

            _heldBytes = bytes;
        }

        public void Dispose()
        {
            _pool?.Leave();
            Resize(0);
            _pool = null;
        }
    }
}
