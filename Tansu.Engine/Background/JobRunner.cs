using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Log;

namespace Tansu.Engine.Background;

/// <summary>The jobs of a stage stop together. A broker stops the stages in this order.</summary>
internal enum Stage
{
    /// <summary>Jobs that end before the logs do, and so can finish their commands.</summary>
    Housekeeping,

    /// <summary>Jobs whose commands may wait for a store that is away. Their last run ends with the logs.</summary>
    Coordination,

    /// <summary>The node's lease, which has to end before the node says that it leaves.</summary>
    Lease,
}

/// <summary>
/// Runs all background jobs of a broker: keeps their pauses, reports their failures, and stops them. Knows time only
/// by the clock, and runs a job in the context of the caller that starts it. Safe to use from any thread.
/// </summary>
internal sealed class JobRunner(CommonOptions options) : IAsyncDisposable
{
    private readonly TaskCompletionSource _completion = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly CancellationTokenSource[] _stopping = [new(), new(), new()];
    private readonly List<Started> _loops = [];

    /// <summary>Faults with the first fatal failure of a job, or ends as the first watched task does.</summary>
    public Task Completion => _completion.Task;

    /// <summary>The counts of the jobs, summed by name: each shard has a job for its groups.</summary>
    public IEnumerable<JobCounts> Counts
    {
        get
        {
            lock (_loops)
            {
                return [.. _loops.Select(static one => one.Job.Counts).GroupBy(static one => one.Name).Select(
                    static all => new JobCounts(all.Key, all.Sum(one => one.Runs), all.Sum(one => one.Failures)))];
            }
        }
    }

    /// <summary>
    /// The names of the jobs whose last run has failed. A quiet failure counts from the second in a row. Its cause is
    /// logged now, because the operator is about to look for it.
    /// </summary>
    public string[] Failing()
    {
        lock (_loops)
        {
            var failing = _loops.Select(static one => one.Job).Where(static job => job.IsFailing).ToList();
            foreach (var job in failing)
            {
                if (job is { IsExplained: false, LastingFailure: { } failure })
                {
                    job.IsExplained = true;
                    Log(job, failure);
                }
            }

            return [.. failing.Where(static job => job.IsExplained).Select(static job => job.Name).Distinct()];
        }
    }

    /// <summary>The jobs whose pause is over at this time, in milliseconds since 1970.</summary>
    public Job[] FindOverdue(long nowMs)
    {
        lock (_loops)
        {
            return [.. _loops.Select(static one => one.Job).Where(job => job.DueMs <= nowMs)];
        }
    }

    /// <summary>Retries failed jobs without waiting for their backoff.</summary>
    public void RetryFailed()
    {
        Job[] jobs;
        lock (_loops)
        {
            jobs = [.. _loops.Select(static one => one.Job)];
        }

        Array.ForEach(jobs, static job => job.RetryIfFailing());
    }

    /// <summary>The token that is cancelled when a stage stops.</summary>
    public CancellationToken Stopping(Stage stage) => _stopping[(int)stage].Token;

    /// <summary>Ends <see cref="Completion"/> with a task that the broker cannot do without, such as a log.</summary>
    public void Watch(Task? vital) => _ = vital is null ? null : WatchAsync(vital);

    /// <summary>Begins to run jobs, unless their stage has stopped. A feature that is off has no job.</summary>
    public void Start(Stage stage, params ReadOnlySpan<Job?> jobs)
    {
        lock (_loops)
        {
            foreach (var job in jobs)
            {
                if (job is not null)
                {
                    _loops.Add(new(stage, job, RunAsync(job, stage)));
                }
            }
        }
    }

    /// <summary>Cancels the jobs of a stage at once. Completes when their runs have ended, and never fails.</summary>
    public async Task StopAsync(Stage stage)
    {
        _stopping[(int)stage].Cancel();
        Task[] loops;
        lock (_loops)
        {
            loops = [.. _loops.Where(one => one.Stage == stage).Select(static one => one.Loop)];
        }

        foreach (var loop in loops)
        {
            await loop.Settled();
        }
    }

    /// <summary>Stops all stages, one after the other.</summary>
    public async ValueTask DisposeAsync()
    {
        for (var stage = Stage.Housekeeping; stage <= Stage.Lease; stage++)
        {
            await StopAsync(stage);
        }
    }

    private async Task WatchAsync(Task vital)
    {
        await vital.Settled();
        _completion.TrySetFromTask(vital);
    }

    private async Task RunAsync(Job job, Stage stage)
    {
        var stopping = Stopping(stage);
        BackgroundTraffic.IsCurrent = stage == Stage.Housekeeping;
        RequestTicket.Exempt();
        using var waking = stopping.Register(job.Wake);
        var clock = options.TimeProvider;
        var fresh = new Backoff(job.Backoff.First, job.Backoff.Longest, clock, Random.Shared);
        var (pause, backoff, lastFailure) = (job.FirstPause, fresh, default(string));
        while (true)
        {
            job.IsFailing = lastFailure is not null;
            await job.WaitAsync(pause, clock, stopping);
            try
            {
                stopping.ThrowIfCancellationRequested();
                (pause, backoff, lastFailure) = (await job.RunAsync(stopping), fresh, null);
                job.LastingFailure = null;
            }
            catch (Exception) when (stopping.IsCancellationRequested || Completion.IsCompleted)
            {
                // The broker ends, and has a better reason to report.
                return;
            }
            catch (Exception failure) when (job.IsFatal(failure))
            {
                _completion.TrySetException(failure);
                return;
            }
#pragma warning disable CA1031 // Try again after any failure, or storage would grow and leases would end.
            catch (Exception failure)
#pragma warning restore CA1031
            {
                job.CountFailure();
                pause = job.OnFailure?.Invoke(failure, failure.Message == lastFailure) ?? Report(failure);
                job.IsExplained = !job.IsQuiet(failure) || (job.IsExplained && job.LastingFailure is not null);
                job.LastingFailure = lastFailure is null ? null : failure;
                lastFailure = failure.Message;
            }
        }

        Pause Report(Exception failure)
        {
            Log(job, failure);
            return Pause.Of(backoff.Next());
        }
    }

    private void Log(Job job, Exception failure) => options.OnNotice?.Invoke(
        $"background job '{job.Name}' failed and will be retried: {Failures.Describe(failure)}");

    private sealed record Started(Stage Stage, Job Job, Task Loop);
}
