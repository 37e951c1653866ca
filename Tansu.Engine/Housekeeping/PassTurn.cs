using Tansu.Adapters.Threads;

namespace Tansu.Engine.Housekeeping;

/// <summary>
/// Keeps passes, urgent compaction and erasures apart, so that only one at a time needs memory. Safe to use from any
/// thread.
/// </summary>
/// <param name="interval">The time between two passes.</param>
/// <param name="stopping">Ends the work.</param>
internal sealed class PassTurn(TimeSpan interval, CancellationToken stopping)
{
    /// <summary>
    /// The least time between the starts of two passes, unless the interval is shorter. Each pass has a cost that does
    /// not depend on its work.
    /// </summary>
    private static readonly TimeSpan LeastPauseUnderLoad = TimeSpan.FromSeconds(15);

    /// <summary>Passes are busy if the jobs of all shards together take half of the time between two passes.</summary>
    public static readonly TimeSpan BusyAfter = LeastPauseUnderLoad / 2;

    private Task _last = Task.CompletedTask;
    private int _holders;
    private int _users;

    public TimeSpan Interval => interval;

    /// <inheritdoc cref="LeastPauseOf"/>
    public TimeSpan LeastPause => LeastPauseOf(interval);

    public CancellationToken Stopping => stopping;

    /// <summary>Whether some work has the turn.</summary>
    public bool IsTaken => _holders > 0;

    /// <summary>Whether other work waits for the turn.</summary>
    public bool IsWanted => Volatile.Read(ref _users) > 1;

    /// <summary>
    /// The least time between the starts of two passes. The compaction of all shards may rest as long within one pass,
    /// in total.
    /// </summary>
    public static TimeSpan LeastPauseOf(TimeSpan interval) =>
        LeastPauseUnderLoad < interval ? LeastPauseUnderLoad : interval;

    /// <summary>Runs work after all that has asked for the turn earlier.</summary>
    /// <exception cref="OperationCanceledException">The broker stops.</exception>
    public async Task<T> TakeAsync<T>(Func<Task<T>> work)
    {
        var ended = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Interlocked.Increment(ref _users);
        try
        {
            await Interlocked.Exchange(ref _last, ended.Task);
            _holders++;
            Invariant.Require(_holders == 1, "a maintenance run, an erasure and urgent compaction never run at once");
            stopping.ThrowIfCancellationRequested();
            return await work();
        }
        finally
        {
            _holders--;
            Interlocked.Decrement(ref _users);
            ended.SetResult();
        }
    }
}
