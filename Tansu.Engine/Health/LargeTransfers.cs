using Tansu.Adapters.Links;
using Tansu.Adapters.Stores;
using Tansu.Domain.Writers;

namespace Tansu.Engine.Health;

/// <summary>
/// Suspects the loss of large packets when a request hangs although the store answers small ones. The size of a
/// response is not known in advance, so any request counts.
/// </summary>
/// <param name="name">Names the requests for the operator.</param>
/// <param name="keys">The place of the probes.</param>
/// <param name="measures">The store's requests; null if they are not measured.</param>
/// <param name="ways">The store's other kinds of requests, whose small probes come first.</param>
/// <param name="clock">The clock.</param>
internal sealed class LargeTransfers(
    string name, StoredKeys keys, StoreMeasures? measures, StoreWay[] ways, TimeProvider clock) : IComparedRequests
{
    private static readonly TimeSpan MinWait = TimeSpan.FromSeconds(2);

    /// <summary>The pause after a good probe. On a slow link, some request is always old.</summary>
    private static readonly TimeSpan Trust = TimeSpan.FromSeconds(10);

    private long? _acceptedAt;
    private volatile float _probeSeconds;

    public string Name => name;

    /// <summary>Allows for a saturated link, on which the last probe was slow too. A lost probe never ends.</summary>
    public TimeSpan Slack => TimeSpan.FromSeconds(Math.Clamp(3 * _probeSeconds, 1, 6));

    public TimeSpan? UntilDoubt()
    {
        if (measures?.OldestSentAt is not { } sentAt || ways.Any(static way => way.UntilDoubt() == TimeSpan.Zero))
        {
            return null;
        }

        var left = FitnessModule.patience(MinWait, ways.Max(static way => way.Recent)) - clock.GetElapsedTime(sentAt);
        var trusted = _acceptedAt is { } at ? Trust - clock.GetElapsedTime(at) : TimeSpan.Zero;
        return new(Math.Max(0, Math.Max(left.Ticks, trusted.Ticks)));
    }

    public void Accept() => _acceptedAt = clock.GetTimestamp();

    public async Task<bool> ProbeAsync(CancellationToken stopping)
    {
        var begun = clock.GetTimestamp();
        var isAnswered = await keys.ProbeLargeAsync(stopping);
        _probeSeconds = isAnswered ? (float)clock.GetElapsedTime(begun).TotalSeconds : _probeSeconds;
        return isAnswered;
    }
}
