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
    private readonly long[] _failures = new long[StoreFailure.CauseNames.Count];

    /// <summary>
    /// How long this thread has been inside calls to any store, in units of <see cref="Stopwatch"/>. Such calls are
    /// brief, except small appends to a directory.
    /// </summary>
    public static long SpentOnThisThread => spentOnThisThread;

    /// <summary>Learns whether the store answers; null if nobody needs to know.</summary>
    public StoreOutage? Outage { get; init; }

    /// <summary>The outcomes of reads and listings.</summary>
    internal RequestOutcomes Reads { get; } = new();

    /// <summary>The outcomes of appends and uploads.</summary>
    internal RequestOutcomes Writes { get; } = new();

    /// <summary>The timestamp of the oldest unfinished read or write; null if there is none.</summary>
    internal long? OldestSentAt => new[] { Reads.OldestSentAt, Writes.OldestSentAt }.Min();

    private bool HasRecovered => !(Reads.IsFailing || Writes.IsFailing || Reads.HasIncident || Writes.HasIncident);

    /// <summary>Follow the reads and the writes of entries and objects.</summary>
    internal (IRequestWatch? Reads, IRequestWatch? Writes) Watches { get; set; }

    /// <summary>Receives a request's bytes and duration, or null for a failure, before the caller continues.</summary>
    internal Action<StoreRequestKind, long, TimeSpan?>? OnEnded { get; set; }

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

    /// <summary>Returns the number of requests that have failed with a cause.</summary>
    public long FailuresOf(FailureCause cause) => Interlocked.Read(ref _failures[(int)cause]);

    /// <summary>Measures one request. An append passes its log, which knows why an outcome is unknown.</summary>
    internal async ValueTask<TResult> TimeAsync<TResult>(
        StoreRequestKind kind, long bytes, Func<ValueTask<TResult>> request, IEventLog? log = null)
    {
        var begun = OnSent(kind);
        var isDecided = false;
        if (log is not null)
        {
            Writes.OnAppending(log.Name);
        }

        try
        {
            var result = await Begin(request).ConfigureAwait(false);
            if (result is AppendOutcome.Unknown && !IsOwnConflict(log?.AppendError))
            {
                Count(kind, log?.AppendError is { } error ? StoreFailure.Of(error) : new(FailureCause.Other), begun);
                OnUnavailable(kind, begun);
            }
            else
            {
                isDecided = true;
                OnSucceeded(kind, bytes, begun);
            }

            return result;
        }
        catch (Exception failure)
        {
            OnThrown(kind, failure, begun);
            throw;
        }
        finally
        {
            if (log is not null)
            {
                Writes.OnAppendEnded(log.Name, isDecided);
            }
        }
    }

    /// <summary>Measures one request.</summary>
    internal async ValueTask TimeAsync(StoreRequestKind kind, long bytes, Func<ValueTask> request)
    {
        var begun = OnSent(kind);
        try
        {
            await Begin(request).ConfigureAwait(false);
            OnSucceeded(kind, bytes, begun);
        }
        catch (Exception failure)
        {
            OnThrown(kind, failure, begun);
            throw;
        }
    }

    /// <summary>Counts a failure to open the store as a failed read.</summary>
    internal void CountFailedOpen(Exception failure)
    {
        var now = clock.GetTimestamp();
        Reads.OnSent(now);
        Count(StoreRequestKind.ReadObject, StoreFailure.Of(failure), now);
    }

    /// <summary>Failed deletions affect no client, and show as failed jobs.</summary>
    private RequestOutcomes? OutcomesOf(StoreRequestKind kind) => kind switch
    {
        StoreRequestKind.Append or StoreRequestKind.PutObject or StoreRequestKind.SaveSnapshot => Writes,
        StoreRequestKind.Trim or StoreRequestKind.DeleteObjects => null,
        _ => Reads,
    };

    private IRequestWatch? WatchOf(StoreRequestKind kind) => kind switch
    {
        StoreRequestKind.Append or StoreRequestKind.PutObject => Watches.Writes,
        StoreRequestKind.ReadEntries or StoreRequestKind.ReadRecords or StoreRequestKind.ReadObject => Watches.Reads,
        _ => null,
    };

    private static bool IsOwnConflict(Exception? error) =>
        error is not null && S3Errors.Find<ObjectServerException>(error) is { IsOwnConflict: true };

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

    private long OnSent(StoreRequestKind kind)
    {
        WatchOf(kind)?.OnSent();
        var now = clock.GetTimestamp();
        OutcomesOf(kind)?.OnSent(now);
        return now;
    }

    private void OnSucceeded(StoreRequestKind kind, long bytes, long begun)
    {
        var took = clock.GetElapsedTime(begun);
        _kinds[(int)kind].Add(took, bytes);
        OutcomesOf(kind)?.OnSucceeded(begun);
        OnEnded?.Invoke(kind, bytes, took);
        Outage?.Succeeded(HasRecovered);
        WatchOf(kind)?.OnAnswered(took, bytes);
    }

    private void OnThrown(StoreRequestKind kind, Exception failure, long begun)
    {
        switch (failure)
        {
            case BlobMissingException:
                OutcomesOf(kind)?.OnSucceeded(begun);
                Outage?.Succeeded(HasRecovered);
                WatchOf(kind)?.OnAnswered(clock.GetElapsedTime(begun), 0);
                break;
            case StoreUnavailableException { IsFull: true }:
                // A full store still responds, so there is no outage.
                Count(kind, StoreFailure.Of(failure), begun);
                break;
            case StoreUnavailableException or StoreRefusedException:
                Count(kind, StoreFailure.Of(failure), begun);
                OnUnavailable(kind, begun);
                break;
            default:
                OutcomesOf(kind)?.OnFailed(begun, failure: null);
                break;
        }
    }

    private void Count(StoreRequestKind kind, StoreFailure failure, long begun)
    {
        _kinds[(int)kind].AddError();
        Interlocked.Increment(ref _failures[(int)failure.Cause]);
        OutcomesOf(kind)?.OnFailed(begun, failure);
    }

    private void OnUnavailable(StoreRequestKind kind, long begun)
    {
        OnEnded?.Invoke(kind, 0, null);
        Outage?.Failed(begun);
    }
}
