using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain.Writers;

namespace Tansu.Engine.Health;

/// <summary>
/// Decides whether a store's reads or writes are failing, and probes the store until they succeed again. A healthy
/// store gets no probes. Thread-safe, except for <see cref="Sample"/>.
/// </summary>
public sealed class RequestMonitor
{
    /// <summary>Probes overlap, because one that hangs must not hide a recovery.</summary>
    private const int MaxProbes = 8;

    private readonly RequestOutcomes _outcomes;
    private readonly Func<Task<bool>> _probe;
    private readonly TimeProvider _clock;
    private Incident _incident;
    private int _probes;

    internal RequestMonitor(RequestOutcomes outcomes, Func<Task<bool>> probe, TimeProvider clock) =>
        (_outcomes, _probe, _clock) = (outcomes, probe, clock);

    /// <summary>The latest failure of the current incident; null if there is no incident.</summary>
    public StoreFailure? Failure { get; private set; }

    /// <summary>The start of the latest incident.</summary>
    public DateTimeOffset Since { get; private set; }

    /// <summary>Whether the most recent request has failed.</summary>
    internal bool HasLatestFailed => _outcomes.IsFailing;

    /// <summary>Whether a full store is reported and probed elsewhere.</summary>
    internal bool IgnoresFull { get; init; }

    /// <summary>Tests the store now. Returns null as soon as a probe succeeds. Never fails.</summary>
    public async Task<StoreFailure?> CheckAsync(TimeSpan timeout)
    {
        // Wait in steps, so that a pause of this process uses up only one.
        const int Steps = 6;
        Task<bool>? probing = null;
        for (var step = 0; step < Steps; step++)
        {
            var pause = Task.Delay(timeout / Steps, _clock);
            probing ??= ProbeAsync();
            if (await Task.WhenAny(probing, pause) == probing)
            {
                if (await probing)
                {
                    return null;
                }

                probing = null;
                await pause;
            }
        }

        return _outcomes.IsFailing ? _outcomes.LastFailure : StoreFailure.Timeout;
    }

    /// <summary>Evaluates the last second. Returns whether an incident began, ended, or changed its cause.</summary>
    internal bool Sample()
    {
        var sample = _outcomes.TakeSample();
        var last = _outcomes.LastFailure;
        if (IgnoresFull && last?.Cause == FailureCause.Full)
        {
            sample = new(sample.Succeeded + sample.Failed, 0, IsFailing: false, sample.IsWaiting);
        }

        _incident = IncidentModule.after(
            sample.Succeeded, sample.Failed, sample.IsFailing, sample.IsWaiting, _incident);
        if (_incident.AgeSamples == 1)
        {
            Since = _clock.GetUtcNow();
        }

        // The first success after an incident logs the end of the outage, and an idle broker would have none.
        var hasEnded = _outcomes.HasIncident && _incident.AgeSamples == 0;
        _outcomes.HasIncident = _incident.IsReported || _incident.FailedRequests > 2;
        if ((_incident.IsProbeDue || hasEnded) && Volatile.Read(ref _probes) < MaxProbes)
        {
            _ = ProbeAsync();
        }

        var before = Failure;
        Failure = !_incident.IsReported ? null : _incident.FailedRequests > 0 ? last : StoreFailure.Timeout;
        return before?.Cause != Failure?.Cause;
    }

    private async Task<bool> ProbeAsync()
    {
        Interlocked.Increment(ref _probes);

        // A request to a hanging disk may block its thread.
        await Task.Yield();
        var probing = _probe();
        await probing.Settled();
        Interlocked.Decrement(ref _probes);
        return probing.IsCompletedSuccessfully && await probing;
    }
}
