using Tansu.Domain.Writers;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Lets a broker's large segments take turns while its link to the store is full. More uploads at a time would not be
/// faster then, and each would take a share of the link from producers. Safe to use from any thread.
/// </summary>
internal sealed class SegmentUploads
{
    /// <summary>A smaller segment never waits, and its time says nothing about the link.</summary>
    private const int LargeBytes = 1024 * 1024;

    /// <summary>An upload with room on the link takes this long or two round trips, and its bytes' time.</summary>
    private const double UsualSeconds = 0.25;
    private const double UsualBytesPerSecond = 40e6;

    private readonly Lock _lock = new();
    private readonly Queue<TaskCompletionSource> _waiting = new();
    private int _running;

    /// <summary>The most uploads at a time.</summary>
    private double _width = 1;

    /// <summary>The number of uploads at a time that the link has room for.</summary>
    public double Width => Volatile.Read(ref _width);

    /// <summary>Runs the upload of a segment with this many bytes, when its turn has come.</summary>
    public async Task RunAsync(int bytes, CompactorOptions options, Func<ValueTask> uploadAsync)
    {
        if (bytes < LargeBytes)
        {
            await uploadAsync();
            return;
        }

        var turn = new TaskCompletionSource();
        Change(() => _waiting.Enqueue(turn));
        await turn.Task;
        try
        {
            var begun = options.TimeProvider.GetTimestamp();
            await uploadAsync();
            var seconds = Math.Max(0.001, options.TimeProvider.GetElapsedTime(begun).TotalSeconds);
            var roundTrip = SpeedModule.allowedRoundTrip(options.Speed());
            var usual = Math.Max(UsualSeconds, 2 * roundTrip) + (bytes / UsualBytesPerSecond);
            lock (_lock)
            {
                _width = Math.Ceiling(_running * usual / seconds);
            }
        }
        finally
        {
            Change(() => _running--);
        }
    }

    /// <summary>Makes a change, and then starts the uploads that have room.</summary>
    private void Change(Action change)
    {
        var started = new List<TaskCompletionSource>();
        lock (_lock)
        {
            change();
            for (; _running < _width && _waiting.TryDequeue(out var next); _running++)
            {
                started.Add(next);
            }
        }

        started.ForEach(static turn => turn.SetResult());
    }
}
