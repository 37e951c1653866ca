using System.Diagnostics;

namespace Tansu.Web.Http;

/// <summary>
/// Measures the time that threads spend on asynchronous work, without its waits. The timer follows the execution
/// context, so the measured code need not know of it.
/// </summary>
internal sealed class ThreadTimer
{
    private static readonly AsyncLocal<ThreadTimer?> Running = new(OnSwitch);
    private static readonly ThreadLocal<long> SwitchedAt = new();

    private long _ticks;

    /// <summary>The time so far.</summary>
    public TimeSpan Elapsed => Stopwatch.GetElapsedTime(0, Interlocked.Read(ref _ticks));

    /// <summary>Runs work, and adds its time.</summary>
    public async Task<T> MeasureAsync<T>(Func<Task<T>> work)
    {
        Running.Value = this;
        try
        {
            return await work();
        }
        finally
        {
            Running.Value = null;
        }
    }

    private static void OnSwitch(AsyncLocalValueChangedArgs<ThreadTimer?> change)
    {
        var now = Stopwatch.GetTimestamp();
        if (change.PreviousValue is { } left)
        {
            Interlocked.Add(ref left._ticks, now - SwitchedAt.Value);
        }

        SwitchedAt.Value = now;
    }
}
