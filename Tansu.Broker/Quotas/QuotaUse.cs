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

    /// <summary>The fetches that have got nothing since the last one that exceeded the quota.</summary>
    private int _emptyFetches;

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
        else if (kind == QuotaKind.ConsumerByteRate)
        {
            // Samples would forget a large batch after their window, and a bucket does not.
            _tokens = new TokenBucket(BurstSeconds);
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
    public int MostAtOnce => (int)Math.Clamp(Limit * BurstSeconds, 1, int.MaxValue);

    /// <summary>Whether all use was so long ago that it no longer counts.</summary>
    public bool IsOver => NowMs - Volatile.Read(ref _usedAtMs) > _settings.WindowSeconds * 1000L;

    /// <summary>Whether the broker has forgotten this use, and measures the clients' next one anew.</summary>
    public bool IsForgotten { get; set; }

    /// <summary>The time until the use is within the limit again, if nothing is used meanwhile.</summary>
    public TimeSpan Excess
    {
        get
        {
            lock (_lock)
            {
                return TimeSpan.FromMilliseconds(ExcessMs(NowMs));
            }
        }
    }

    private int BurstSeconds => Math.Max(1, _settings.WindowSeconds - _settings.SampleSeconds);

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

    /// <summary>
    /// Charges a fetch before it reads, so that concurrent fetches cannot all spend the same bytes. A fetch gets the
    /// unused bytes and those of the next second. Call <see cref="Settle"/> afterwards, even if it got nothing.
    /// </summary>
    /// <returns>The most bytes to read, apart from a larger first batch; 0 while the quota is exceeded.</returns>
    public int Reserve(long wantedBytes)
    {
        lock (_lock)
        {
            var nowMs = _usedAtMs = NowMs;
            if (ExcessMs(nowMs) > 0)
            {
                return 0;
            }

            var bytes = (int)Math.Clamp(Math.Min(wantedBytes, _tokens!.Count(Limit, nowMs) + Limit), 1, int.MaxValue);
            _tokens.Take(bytes, Limit, nowMs);
            return bytes;
        }
    }

    /// <summary>Replaces a fetch's reservation with the bytes that it has read.</summary>
    /// <returns>The time for which to throttle the client. It is short, since any later fetch is checked too.</returns>
    public TimeSpan Settle(int reservedBytes, long readBytes)
    {
        lock (_lock)
        {
            var nowMs = _usedAtMs = NowMs;
            _tokens!.Take(readBytes - reservedBytes, Limit, nowMs);
            var excessMs = (long)Judge(nowMs).TotalMilliseconds;
            if (reservedBytes == 0 && readBytes == 0)
            {
                // Clients take an empty response without a throttle time for the end of the records.
                _emptyFetches = Math.Min(_emptyFetches + 1, short.MaxValue);
                return TimeSpan.FromMilliseconds(Math.Clamp(excessMs, 1, _settings.SampleMs));
            }

            // Sit out a round for each client that got nothing, or the quickest client would win every round.
            var rounds = 1 + _emptyFetches;
            _emptyFetches = excessMs > 0 ? 0 : _emptyFetches;
            return TimeSpan.FromMilliseconds(Math.Min(excessMs * rounds, BurstSeconds * 1000L));
        }
    }

    private long ExcessMs(long nowMs) => _rate?.ExcessMs(Limit, nowMs) ?? _tokens!.ExcessMs(Limit, nowMs);

    private TimeSpan Judge(long nowMs)
    {
        var excessMs = ExcessMs(nowMs);
        if (excessMs <= 0)
        {
            return TimeSpan.Zero;
        }

        _counts.Add(_kind);
        return TimeSpan.FromMilliseconds(
            _kind is QuotaKind.RequestPercentage or QuotaKind.ConnectionCreationRate ? Math.Min(excessMs, _settings.SampleMs) : excessMs);
    }
}
