using System.Diagnostics;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Measures the requests to a store: how long they took, how many bytes they moved, and how often they failed. Safe to
/// use from any thread.
/// </summary>
/// <param name="clock">The clock for durations.</param>
public sealed class StoreMeasures(TimeProvider clock)
{
    [ThreadStatic]
    private static long spentOnThisThread;

    private readonly StoreRequestMeasures[] _kinds = [.. Enumerable.Range(0, Kinds.Length).Select(static _ => new StoreRequestMeasures())];

    /// <summary>
    /// How long this thread has been inside calls to any store, in units of <see cref="Stopwatch"/>. Such calls are
    /// brief, except small appends to a directory.
    /// </summary>
    public static long SpentOnThisThread => spentOnThisThread;

    /// <summary>Learns whether the store answers; null if nobody needs to know.</summary>
    public StoreOutage? Outage { get; init; }

    /// <summary>Follow the reads and the writes of entries and objects.</summary>
    internal (IRequestWatch? Reads, IRequestWatch? Writes) Watches { get; set; }

    /// <summary>Receives the duration of each request, or null for a failure, before its caller continues.</summary>
    internal Action<StoreRequestKind, TimeSpan?>? OnEnded { get; set; }

    /// <summary>All kinds of requests.</summary>
    public static ReadOnlySpan<StoreRequestKind> Kinds =>
    [
        StoreRequestKind.Append,
        StoreRequestKind.ReadEntries,
        StoreRequestKind.ReadRecords,
        StoreRequestKind.SaveSnapshot,
        StoreRequestKind.LoadSnapshot,
        StoreRequestKind.Trim,
        StoreRequestKind.PutObject,
        StoreRequestKind.ReadObject,
        StoreRequestKind.DeleteObjects,
        StoreRequestKind.ListObjects,
    ];

    /// <summary>Returns the measures of one kind of request.</summary>
    public StoreRequestMeasures Of(StoreRequestKind kind) => _kinds[(int)kind];

    /// <summary>Measures one request.</summary>
    internal async ValueTask<TResult> TimeAsync<TResult>(StoreRequestKind kind, long bytes, Func<ValueTask<TResult>> request)
    {
        var begun = clock.GetTimestamp();
        WatchOf(kind)?.OnSent();
        try
        {
            var result = await Begin(request).ConfigureAwait(false);
            _kinds[(int)kind].Add(clock.GetElapsedTime(begun), bytes);
            OnEnded?.Invoke(kind, result is AppendOutcome.Unknown ? null : clock.GetElapsedTime(begun));
            if (result is AppendOutcome.Unknown)
            {
                Outage?.Failed(begun);
            }
            else
            {
                Outage?.Succeeded();
                WatchOf(kind)?.OnAnswered(clock.GetElapsedTime(begun), bytes);
            }

            return result;
        }
        catch (Exception failure) when (IsOfTheStore(failure))
        {
            CountFailure(kind, failure, begun);
            throw;
        }
    }

    /// <summary>Measures one request.</summary>
    internal async ValueTask TimeAsync(StoreRequestKind kind, long bytes, Func<ValueTask> request)
    {
        var begun = clock.GetTimestamp();
        WatchOf(kind)?.OnSent();
        try
        {
            await Begin(request).ConfigureAwait(false);
            _kinds[(int)kind].Add(clock.GetElapsedTime(begun), bytes);
            OnEnded?.Invoke(kind, clock.GetElapsedTime(begun));
            Outage?.Succeeded();
            WatchOf(kind)?.OnAnswered(clock.GetElapsedTime(begun), bytes);
        }
        catch (BlobMissingException)
        {
            WatchOf(kind)?.OnAnswered(clock.GetElapsedTime(begun), 0);
            throw;
        }
        catch (Exception failure) when (IsOfTheStore(failure))
        {
            CountFailure(kind, failure, begun);
            throw;
        }
    }

    private IRequestWatch? WatchOf(StoreRequestKind kind) => kind switch
    {
        StoreRequestKind.Append or StoreRequestKind.PutObject => Watches.Writes,
        StoreRequestKind.ReadEntries or StoreRequestKind.ReadRecords or StoreRequestKind.ReadObject => Watches.Reads,
        _ => null,
    };

    private static TTask Begin<TTask>(Func<TTask> request)
    {
        var begun = Stopwatch.GetTimestamp();
        try
        {
            return request();
        }
        finally
        {
            spentOnThisThread += Stopwatch.GetTimestamp() - begun;
        }
    }

    private void CountFailure(StoreRequestKind kind, Exception failure, long begun)
    {
        _kinds[(int)kind].AddError();

        // A full store still answers, so there is no outage.
        if (failure is not StoreUnavailableException { IsFull: true })
        {
            OnEnded?.Invoke(kind, null);
            Outage?.Failed(begun);
        }
    }

    /// <summary>Whether the store failed. A missing entry or object is an answer, not a failure.</summary>
    private static bool IsOfTheStore(Exception failure) => failure is StoreUnavailableException or StoreRefusedException;
}
