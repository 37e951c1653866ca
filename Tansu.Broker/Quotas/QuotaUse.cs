using Tansu.Domain;

namespace Tansu.Broker.Quotas;

/// <summary>The use of one quota by the clients that share it. Safe to use from any thread.</summary>
internal sealed class QuotaUse
{
    private readonly Lock _lock = new();
    private readonly QuotaKind _kind;
    private readonly QuotaSettings _settings;
    private readonly QuotaCounts _counts;
    private readonly TimeProvider _timeProvider;
    private readonly SampledRate? _rate;
    private readonly TokenBucket? _tokens;
    private double _limit;
    private long _usedAtMs;

    /// <summary>Creates a use of nothing.</summary>
    /// <param name="kind">The quota.</param>
    /// <param name="settings">The time over which the use is measured.</param>
    /// <param name="counts">Counts each time that the quota is exceeded.</param>
    /// <param name="timeProvider">The clock.</param>
    public QuotaUse(QuotaKind kind, QuotaSettings settings, QuotaCounts counts, TimeProvider timeProvider)
    {
        _kind = kind;
        _settings = settings;
        _counts = counts;
        _timeProvider = timeProvider;
        _usedAtMs = NowMs;
        if (kind == QuotaKind.ControllerMutationRate)
        {
            _tokens = new TokenBucket(settings.WindowSeconds);
        }
        else
        {
            _rate = new SampledRate(settings.Samples, settings.SampleMs);
        }
    }

    /// <summary>The most that may be used per second.</summary>
    public double Limit
    {
        get => Volatile.Read(ref _limit);
        set => Volatile.Write(ref _limit, value);
    }

    /// <summary>
    /// The most bytes of one reply. A larger one exceeds the quota, even if the client has used nothing before.
    /// </summary>
    public int MostAtOnce => (int)Math.Clamp(Limit * (_settings.WindowSeconds - _settings.SampleSeconds), 1, int.MaxValue);

    /// <summary>Whether all use was so long ago that it no longer counts.</summary>
    public bool IsOver => NowMs - Volatile.Read(ref _usedAtMs) > _settings.WindowSeconds * 1000L;

    /// <summary>Whether the broker has forgotten this use, and measures the clients' next one anew.</summary>
    public bool IsForgotten { get; set; }

    private long NowMs => _timeProvider.GetTimestamp() / (_timeProvider.TimestampFrequency / 1000);

    /// <summary>Notes that an amount was used.</summary>
    /// <returns>The time for which to hold the client back; zero within the limit.</returns>
    public TimeSpan Record(double amount)
    {
        lock (_lock)
        {
            var nowMs = _usedAtMs = NowMs;
            _rate?.Record(amount, nowMs);
            _tokens?.Take(amount, Limit, nowMs);
            return Judge(nowMs);
        }
    }

    /// <summary>
    /// Notes that an amount was used, unless that is refused. Kafka refuses a connection that exceeds the limit. It
    /// refuses changes of partitions only after an earlier change has exceeded the limit.
    /// </summary>
    /// <returns>The time for which to hold the client back; zero if the amount was noted.</returns>
    public TimeSpan TryRecord(double amount)
    {
        lock (_lock)
        {
            var nowMs = _usedAtMs = NowMs;
            _rate?.Record(amount, nowMs);
            var excess = Judge(nowMs);
            if (excess == TimeSpan.Zero)
            {
                _tokens?.Take(amount, Limit, nowMs);
            }
            else
            {
                _rate?.Record(-amount, nowMs);
            }

            return excess;
        }
    }

    private TimeSpan Judge(long nowMs)
    {
        var excessMs = _rate?.ExcessMs(Limit, nowMs) ?? _tokens!.ExcessMs(Limit, nowMs);
        if (excessMs <= 0)
        {
            return TimeSpan.Zero;
        }

        _counts.Add(_kind);
        return TimeSpan.FromMilliseconds(
            _kind is QuotaKind.RequestPercentage or QuotaKind.ConnectionCreationRate ? Math.Min(excessMs, _settings.SampleMs) : excessMs);
    }
}
