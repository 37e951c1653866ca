using Tansu.Adapters.Threads;
using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>Knows which jobs of a plan wait, and which run at which broker. For one thread.</summary>
/// <param name="planned">The jobs. Each is emptied when its turn comes, since it keeps old lists in memory.</param>
/// <param name="helpers">The other brokers.</param>
/// <param name="uploaders">
/// For each job, the broker that has its records in memory: a helper's index, the number of helpers for this broker,
/// or -1. Null if none is known.
/// </param>
internal sealed class JobQueue(ChunkRange[][] planned, IReadOnlyList<IMergeHelper> helpers, int[]? uploaders)
{
    private readonly List<IMergeHelper> _helpers = [.. helpers];
    private readonly List<RunningJob> _running = [];
    private readonly Queue<(Task Task, int Chunks)> _commits = new();

    /// <summary>Waiting jobs that are no longer in the plan.</summary>
    private readonly Stack<MergeJob> _copied = new();
    private int _next;

    /// <summary>The number of jobs that wait or run.</summary>
    public int Count => planned.Length - _next + _copied.Count + _running.Count;

    public bool HasWaiting => Count > _running.Count;

    public bool IsIdle => _running.Count == 0;

    public int Planned => planned.Length;

    public int Running => _running.Count;

    public long RunningBytes => _running.Sum(static running => running.Job.Bytes);

    /// <summary>The number of chunks in jobs that run or are being committed.</summary>
    public int HeldChunks =>
        _running.Sum(static running => running.Job.ChunkCount) + _commits.Sum(static commit => commit.Chunks);

    /// <summary>The number of jobs that run at a helper, or for null at this broker.</summary>
    public int RunningAt(IMergeHelper? helper) => _running.Count(running => running.Helper == helper);

    /// <summary>The free helper with the fewest jobs; null if there is none.</summary>
    public IMergeHelper? LeastBusyHelper(Func<IMergeHelper, bool> isFree) => _helpers.Where(isFree).MinBy(RunningAt);

    /// <summary>Whether this broker has the records of a job in memory.</summary>
    public bool IsUploadedHere(MergeJob job) => job.Uploader == helpers.Count;

    /// <summary>The helper that has a job's records in memory; null if it has failed.</summary>
    public IMergeHelper? UploaderOf(MergeJob job) =>
        helpers.ElementAtOrDefault(job.Uploader) is { } helper && _helpers.Contains(helper) ? helper : null;

    /// <summary>The next waiting job.</summary>
    public MergeJob Peek(Func<ChunkRange[], MergeJob> copy)
    {
        if (_copied.Count == 0)
        {
            _copied.Push(copy(planned[_next]) with { Uploader = uploaders?[_next] ?? -1 });
            planned[_next++] = [];
        }

        return _copied.Peek();
    }

    /// <summary>Notes that the job of <see cref="Peek"/> runs.</summary>
    public void Start(IMergeHelper? helper, long begun, Task<MergedJob?> task)
    {
        _running.Add(new RunningJob(_copied.Pop(), helper, begun, task));
        if (helper is not null && _helpers.Remove(helper))
        {
            // Helpers with equally many jobs take turns.
            _helpers.Add(helper);
        }
    }

    /// <summary>Waits until a running job has ended, and removes it.</summary>
    public async Task<RunningJob> TakeEndedAsync()
    {
        var task = await Task.WhenAny(_running.Select(static running => running.Task));
        var index = _running.FindIndex(running => running.Task == task);
        var ended = _running[index];
        _running.RemoveAt(index);
        return ended;
    }

    /// <summary>Lets a job wait again that a helper has not done. The helper gets no more of this plan.</summary>
    public void TakeBack(RunningJob ended)
    {
        _helpers.Remove(ended.Helper!);
        _copied.Push(ended.Job);
    }

    /// <summary>Notes the commit of a job that has ended.</summary>
    public void AddCommit(MergeJob job, Task commit) => _commits.Enqueue((commit, job.ChunkCount));

    /// <summary>Removes the oldest commit if it has ended, or if more than this many wait; else null.</summary>
    public Task? TakeCommit(int most) =>
        _commits.TryPeek(out var oldest) && (oldest.Task.IsCompleted || _commits.Count > most) ? _commits.Dequeue().Task : null;

    /// <summary>Waits for all jobs and commits, since they use the memory and the counts of the pass.</summary>
    public async Task SettleAsync()
    {
        foreach (var running in _running)
        {
            await running.Task.Settled();
        }

        foreach (var (commit, _) in _commits)
        {
            await commit.Settled();
        }
    }
}

/// <summary>A job that has started.</summary>
/// <param name="Job">The job.</param>
/// <param name="Helper">The broker that writes its segments; null for this one.</param>
/// <param name="Begun">Timestamp of its start.</param>
/// <param name="Task">Returns null if the helper has not done the job.</param>
internal sealed record RunningJob(MergeJob Job, IMergeHelper? Helper, long Begun, Task<MergedJob?> Task);
