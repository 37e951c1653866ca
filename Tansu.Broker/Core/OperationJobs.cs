using Tansu.Client.Operations;

namespace Tansu.Broker.Core;

/// <summary>The limits of some jobs. Jobs of one kind never crowd out those of another.</summary>
/// <param name="MostKnown">The most jobs that a broker runs or remembers.</param>
/// <param name="Patience">The time for which a request waits for its job, so that quick jobs need one request.</param>
/// <param name="Crowded">The refusal of a job too many.</param>
internal sealed record JobKind(int MostKnown, TimeSpan Patience, string Crowded);

/// <summary>A broker's work on one call. Any thread may read it.</summary>
internal sealed class OperationJob(JobKind kind, CancellationTokenSource ending)
{
    /// <summary>The limits that the job counts for.</summary>
    public JobKind Kind => kind;

    /// <summary>Abandons the work.</summary>
    public CancellationTokenSource Ending => ending;

    /// <summary>Makes the answer for a request that comes before the end.</summary>
    public Func<OperationAnswer> Progress { get; set; } = static () => new(null, "working");

    /// <summary>Completes with the result.</summary>
    public Task<object> Report { get; set; } = null!;

    /// <summary>Tells clients the present step, as words for the operator.</summary>
    public void Tell(string step) => Progress = () => new(null, step);
}

/// <summary>
/// The operations that outlast their requests, since they may take minutes. A client may go on with any broker: one
/// that does not know the call starts it anew. Safe to use from any thread.
/// </summary>
internal sealed class OperationJobs(TimeProvider clock)
{
    /// <summary>A job that only reads ends after this time without a request, so that others get a turn.</summary>
    private static readonly TimeSpan MostSilence = TimeSpan.FromSeconds(30);

    private readonly OrderedDictionary<OperationCall, OperationJob> _known = [];

    /// <summary>Whether this broker runs or remembers the job of a call.</summary>
    public bool Knows(OperationCall call)
    {
        lock (_known)
        {
            return _known.ContainsKey(call);
        }
    }

    /// <summary>Returns a job, and starts it unless this broker knows it. Null if too many are under way.</summary>
    /// <param name="call">The client's id with its operation.</param>
    /// <param name="kind">The limits.</param>
    /// <param name="start">Starts the work and returns at once: it runs under the table's lock.</param>
    /// <param name="isNew">Whether this call has started the job.</param>
    public OperationJob? GetOrStart(
        OperationCall call, JobKind kind, Func<OperationJob, Task<object>> start, out bool isNew)
    {
        var changes = call.Operation.Changes;
        lock (_known)
        {
            isNew = false;
            if (!_known.TryGetValue(call, out var job) || (!changes && job.Ending.IsCancellationRequested))
            {
                Forget(call);
                var alike = _known.Where(item => item.Value.Kind == kind).ToList();
                if (alike.Count == kind.MostKnown)
                {
                    if (alike.Find(static item => item.Value.Report.IsCompleted).Key is not { } oldest)
                    {
                        return null;
                    }

                    Forget(oldest);
                }

                job = new OperationJob(kind, new CancellationTokenSource(Timeout.InfiniteTimeSpan, clock));
                job.Report = start(job);
                (_known[call], isNew) = (job, true);
            }

            job.Ending.CancelAfter(changes ? Timeout.InfiniteTimeSpan : MostSilence);
            return job;
        }
    }

    /// <summary>Drops a job that has ended or was abandoned.</summary>
    public void Forget(OperationCall call)
    {
        lock (_known)
        {
            if (_known.Remove(call, out var job))
            {
                job.Ending.CancelAfter(Timeout.InfiniteTimeSpan);
            }
        }
    }

    /// <summary>Abandons all jobs, and waits a little for restores to take their parts back.</summary>
    public async Task StopAsync(TimeSpan grace)
    {
        OperationJob[] jobs;
        lock (_known)
        {
            jobs = [.. _known.Values];
        }

        Array.ForEach(jobs, static job => job.Ending.Cancel());
        await Task.WhenAll(jobs.Select(static Task (job) => job.Report)).WaitAsync(grace, clock)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }
}
