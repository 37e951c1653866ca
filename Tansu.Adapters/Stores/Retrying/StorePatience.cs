using Tansu.Adapters.Threads;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Retries steps while a store is unavailable. Each step runs until it succeeds, is refused, or has failed for too
/// long.
/// </summary>
/// <remarks>
/// Commands open their stores with <see cref="OpenAsync"/>, which retries each request. Starts and writes of several
/// requests retry whole steps. Several steps may run at the same time.
/// </remarks>
/// <param name="limit">How long a step may keep failing.</param>
/// <param name="onTrouble">
/// Receives a line for each failure (see <see cref="TroubleNotice.Tell"/>). Must not throw.
/// </param>
/// <param name="timeProvider">The clock.</param>
public sealed class StorePatience(TimeSpan limit, Action<string>? onTrouble, TimeProvider timeProvider)
{
    /// <summary>The patience of a starting broker: longer than a failover or a restart of the store takes.</summary>
    public static readonly TimeSpan OfStart = TimeSpan.FromMinutes(5);

    /// <summary>The patience of a command, which keeps a person waiting.</summary>
    public static readonly TimeSpan OfCommand = TimeSpan.FromSeconds(30);

    private static readonly TimeSpan FirstWait = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan LongestWait = TimeSpan.FromSeconds(2);

    /// <summary>No patience: the first failure ends the step.</summary>
    public static StorePatience None { get; } = new(TimeSpan.Zero, null, TimeProvider.System);

    /// <summary>How long a step may keep failing.</summary>
    public TimeSpan Limit => limit;

    /// <summary>Returns the patience of a command, as <see cref="StoreUrl.PatienceWith"/> chooses it.</summary>
    public static StorePatience ForCommand(string url, string? dataUrl, Action<string> onNotice) =>
        StoreUrl.PatienceWith(
            url, dataUrl, OfCommand, new TroubleNotice(onNotice, TimeProvider.System).Tell, TimeProvider.System);

    /// <summary>Opens a store as a <see cref="RetryingStore"/>. Fails as <see cref="RunAsync"/> does.</summary>
    public async Task<IStore> OpenAsync(Func<Task<IStore>> open, CancellationToken cancellationToken) =>
        new RetryingStore(await RunAsync(open, cancellationToken), this);

    /// <summary>Runs a step until it succeeds.</summary>
    /// <param name="step">The step. Must be safe to repeat, because a failed step may have taken effect.</param>
    /// <param name="cancellationToken">Gives up at once.</param>
    /// <exception cref="StoreRefusedException">The store refused, which will not change by itself.</exception>
    /// <exception cref="StoreUnavailableException">The step has failed for too long.</exception>
    public async Task<T> RunAsync<T>(Func<Task<T>> step, CancellationToken cancellationToken)
    {
        var begun = timeProvider.GetTimestamp();
        var backoff = new Backoff(FirstWait, LongestWait, timeProvider, Random.Shared);
        while (true)
        {
            try
            {
                return await step();
            }
            catch (StoreUnavailableException failure) when (limit > TimeSpan.Zero)
            {
                var reason = failure.Message.TrimEnd('.');
                if (failure.IsDenial)
                {
                    throw new StoreRefusedException($"{reason}.", failure);
                }

                if (timeProvider.GetElapsedTime(begun) >= limit)
                {
                    // A request within the step may have added the advice already.
                    var advice = $". Still failing after {Text(limit)}: try again when the store is available";
                    var hasAdvice = reason.EndsWith(advice, StringComparison.Ordinal);
                    throw new StoreUnavailableException(hasAdvice ? $"{reason}." : $"{reason}{advice}.", failure);
                }

                onTrouble?.Invoke($"{reason}; retrying for up to {Text(limit)}");
            }

            await backoff.WaitAsync(cancellationToken);
        }
    }

    /// <summary>Runs a step without a result until it succeeds.</summary>
    internal Task DoAsync(Func<Task> step, CancellationToken cancellationToken) => RunAsync(
        async () =>
        {
            await step();
            return true;
        },
        cancellationToken);

    /// <summary>Sends one request until it succeeds.</summary>
    internal ValueTask<T> SendAsync<T>(Func<ValueTask<T>> request, CancellationToken cancellationToken) =>
        new(RunAsync(() => request().AsTask(), cancellationToken));

    /// <summary>Sends one request without a result until it succeeds.</summary>
    internal ValueTask SendAsync(Func<ValueTask> request, CancellationToken cancellationToken) =>
        new(DoAsync(() => request().AsTask(), cancellationToken));

    private static string Text(TimeSpan time) => time.TotalMinutes >= 1 ? $"{time.TotalMinutes:0.#} min" : $"{time.TotalSeconds:0.#} s";
}
