using Tansu.Broker.Core;

namespace Tansu.Web.Surveys;

/// <summary>Samples the counters that surveys report: problems each second, the load every five.</summary>
internal sealed class Sampler(LoadMeter load, ProblemWatch watch, TrafficCosts traffic, LagWatch lags)
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    private int _ticks;

    /// <summary>Takes samples until the result is disposed.</summary>
    public IDisposable Start(TimeProvider clock) => clock.CreateTimer(_ => Sample(), null, Interval, Interval);

    private void Sample()
    {
        watch.Sample();
        lags.Tick();
        var seconds = Interlocked.Increment(ref _ticks);
        if (seconds % 5 == 0)
        {
            load.Roll();
        }

        if (seconds % 10 == 0)
        {
            traffic.Roll();
        }
    }
}
