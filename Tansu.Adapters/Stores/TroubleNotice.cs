namespace Tansu.Adapters.Stores;

/// <summary>
/// Tells an operator of a trouble, such as an unavailable store: at the first failure, and then once a minute while
/// requests keep failing. Safe to use from any thread.
/// </summary>
/// <param name="onNotice">Receives each notice as a line. Must not throw.</param>
/// <param name="timeProvider">The clock.</param>
public sealed class TroubleNotice(Action<string> onNotice, TimeProvider timeProvider)
{
    private static readonly TimeSpan Pause = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new();
    private long? _lastReportAt;
    private long _unreported;

    /// <summary>The plural noun for the reports that a line only counts.</summary>
    public string Counted { get; init; } = "failures";

    /// <summary>Notes that the store is available again, so that the next failure is reported at once.</summary>
    public void Forget()
    {
        lock (_lock)
        {
            _lastReportAt = null;
            _unreported = 0;
        }
    }

    /// <summary>Reports a failure, or only counts it if the last report is recent.</summary>
    public void Tell(string failure)
    {
        long unreported;
        lock (_lock)
        {
            if (_lastReportAt is { } lastReportAt && timeProvider.GetElapsedTime(lastReportAt) < Pause)
            {
                _unreported++;
                return;
            }

            _lastReportAt = timeProvider.GetTimestamp();
            unreported = _unreported;
            _unreported = 0;
        }

        onNotice(unreported == 0 ? failure : $"{failure} ({unreported} more {Counted} since this was last logged)");
    }
}
