using Tansu.Adapters.Memory;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Limits the reads of records that run at the same time, on a store with a limited number of connections.
/// </summary>
/// <remarks>
/// <para>Consumers may ask for thousands of chunks at once. Commits must not wait for all those reads. On a slow line,
/// too many parallel reads would share the bandwidth until all of them time out.</para>
/// <para>Waiting reads start in the order of their calls. Safe to use from any thread.</para>
/// </remarks>
/// <param name="most">The largest number of reads at a time.</param>
/// <param name="patience">
/// A read fails without trying if it has waited this long and no read has succeeded meanwhile.
/// </param>
/// <param name="time">The clock for <paramref name="patience"/>.</param>
internal sealed class ReadGate(int most, TimeSpan patience, TimeProvider time)
{
    /// <summary>
    /// The most bytes that are read at a time. A line of 4 MB/s carries them within a request's time limit, and eight
    /// readers of a fast store have as many under way.
    /// </summary>
    private const int MaxBytes = 32 * 1024 * 1024;

    private readonly ByteBudget _budget = new(MaxBytes);
    private long _succeeded;

    /// <summary>The largest number of reads at a time. A change applies to later calls.</summary>
    public int MaxReads { get; set; } = most;

    /// <summary>Waits for its turn, and then reads.</summary>
    /// <param name="what">The read's description for error messages.</param>
    /// <param name="bytes">The number of bytes to read.</param>
    /// <param name="read">Performs the read.</param>
    /// <param name="cancellationToken">Abandons the wait.</param>
    /// <exception cref="StoreUnavailableException">The store does not answer.</exception>
    public async Task<T> RunAsync<T>(string what, int bytes, Func<Task<T>> read, CancellationToken cancellationToken)
    {
        var begun = time.GetTimestamp();
        var held = Math.Max(bytes, MaxBytes / MaxReads);
        await _budget.HoldAsync(held, cancellationToken).ConfigureAwait(false);
        try
        {
            if (time.GetElapsedTime(Math.Max(begun, Volatile.Read(ref _succeeded))) > patience)
            {
                throw new StoreUnavailableException($"{what} failed: no read has succeeded for {patience.TotalSeconds:0.#} s");
            }

            var found = await read().ConfigureAwait(false);
            Volatile.Write(ref _succeeded, time.GetTimestamp());
            return found;
        }
        finally
        {
            _budget.Release(held);
        }
    }
}
