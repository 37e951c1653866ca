namespace Tansu.Engine.Compaction;

/// <summary>
/// Keeps all cleaning jobs of a broker on one CPU together, so that their parallel requests do not slow producers down.
/// Safe to use from any thread.
/// </summary>
internal sealed class ProcessorTurn
{
    private Task _last = Task.CompletedTask;

    /// <summary>
    /// Runs a short computation after the earlier ones and after waiting requests. Returns its duration.
    /// </summary>
    public async Task<TimeSpan> RunAsync(Action work, TimeProvider clock)
    {
        var ended = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await Interlocked.Exchange(ref _last, ended.Task);
        await Task.Yield();
        try
        {
            var begun = clock.GetTimestamp();
            work();
            return clock.GetElapsedTime(begun);
        }
        finally
        {
            ended.SetResult();
        }
    }
}
