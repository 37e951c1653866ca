using Tansu.Adapters.Threads;

namespace Tansu.Adapters.Stores;

/// <summary>The meaning of a failed attempt for <see cref="StoreRetries"/>.</summary>
public enum RetryVerdict
{
    /// <summary>A retry would be unsafe or useless, or would delay the report of an outage.</summary>
    Final,

    /// <summary>The error is a healthy store's response, such as "no such key".</summary>
    Response,

    /// <summary>Another attempt may succeed.</summary>
    Transient,

    /// <summary>A pooled connection was dead. Whole pools die at once, so the first retry needs no budget.</summary>
    Dropped,
}

/// <summary>Counts the retries of a broker's stores by the cause of the failed attempt. Thread-safe.</summary>
public sealed class RetryCounts
{
    private readonly long[] _counts = new long[StoreFailure.CauseNames.Count];

    /// <summary>Returns the number of retries after failures with a cause.</summary>
    public long Of(FailureCause cause) => Interlocked.Read(ref _counts[(int)cause]);

    internal void Add(Exception error) => Interlocked.Increment(ref _counts[(int)StoreFailure.Of(error).Cause]);
}

/// <summary>
/// Repeats the requests to one store after isolated failures, so that callers see only lasting ones (decision 0095).
/// A budget limits the retries to a tenth of the responses. Thread-safe.
/// </summary>
/// <param name="options">The clock, the number of attempts and the counter.</param>
/// <param name="random">The source of jitter.</param>
public sealed class StoreRetries(StoreOptions options, Random random)
{
    /// <summary>A retry costs this many responses.</summary>
    private const int RetryCost = 10;

    /// <summary>A whole outage adds only ten requests.</summary>
    private const int FullBudget = 10 * RetryCost;

    private static readonly TimeSpan FirstWait = TimeSpan.FromMilliseconds(20);

    /// <summary>Retries begin within this time of the first failure, since each failure may be slow.</summary>
    private static readonly TimeSpan RetryTime = TimeSpan.FromSeconds(2);

    /// <summary>A response this long after a failure refills the budget, which an idle broker earns slowly.</summary>
    private static readonly TimeSpan QuietTime = TimeSpan.FromSeconds(10);

    private readonly Lock _lock = new();
    private volatile int _budget = FullBudget;
    private long _failedAt;

    /// <summary>Whether several requests have failed within a few responses.</summary>
    public bool IsStrained => _budget < FullBudget - RetryCost;

    /// <summary>Makes attempts until one succeeds or no retry is allowed. Throws the last attempt's error.</summary>
    /// <param name="attempt">Sends the request once. An earlier attempt may have taken effect.</param>
    /// <param name="judge">Classifies an attempt's error.</param>
    /// <param name="cancellationToken">Abandons the retries.</param>
    public async Task<T> RunAsync<T>(
        Func<Task<T>> attempt, Func<Exception, RetryVerdict> judge, CancellationToken cancellationToken)
    {
        var clock = options.TimeProvider;
        var backoff = new Backoff(FirstWait, RetryTime, clock, random);
        long? firstFailedAt = null;
        while (true)
        {
            try
            {
                var result = await attempt().ConfigureAwait(false);
                Earn();
                return result;
            }
            catch (Exception error) when (!cancellationToken.IsCancellationRequested)
            {
                firstFailedAt ??= clock.GetTimestamp();
                if (!MayRetry(judge(error), backoff.Attempts + 1, firstFailedAt.Value))
                {
                    throw;
                }

                options.Retries?.Add(error);
            }

            await backoff.WaitAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    private bool MayRetry(RetryVerdict verdict, int attempts, long firstFailedAt)
    {
        if (verdict == RetryVerdict.Response)
        {
            Earn();
            return false;
        }

        if (verdict == RetryVerdict.Dropped && attempts == 1)
        {
            return true;
        }

        lock (_lock)
        {
            _failedAt = options.TimeProvider.GetTimestamp();
            var mayRetry = verdict != RetryVerdict.Final
                && attempts < options.MaxAttempts
                && options.TimeProvider.GetElapsedTime(firstFailedAt) < RetryTime
                && _budget >= RetryCost;
            _budget -= mayRetry ? RetryCost : 0;
            return mayRetry;
        }
    }

    private void Earn()
    {
        if (_budget == FullBudget)
        {
            return;
        }

        lock (_lock)
        {
            var isQuiet = options.TimeProvider.GetElapsedTime(_failedAt) >= QuietTime;
            _budget = isQuiet ? FullBudget : Math.Min(_budget + 1, FullBudget);
        }
    }
}
