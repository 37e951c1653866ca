namespace Tansu.Web.Surveys;

/// <summary>Samples the counters that surveys report: the load every five seconds, the others every ten.</summary>
internal sealed class Sampler(LoadMeter load, KnownProblems problems, TrafficCosts traffic)
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(5);

    private int _ticks;

    /// <summary>Takes samples until the result is disposed.</summary>
    public IDisposable Start(TimeProvider clock) => clock.CreateTimer(_ => Sample(), null, Interval, Interval);

    private void Sample()
    {
        load.Roll();
        if (Interlocked.Increment(ref _ticks) % 2 == 0)
        {
            problems.Sample();
            traffic.Roll();
        }
    }
}
