using Tansu.Client.Operations;

namespace Tansu.Broker.Usage;

/// <summary>The counters of a <see cref="Tally"/>.</summary>
internal enum Counted
{
    Requests,
    BytesIn,
    BytesOut,
    RecordsIn,
    RecordsOut,
    Errors,
    Throttled,
}

/// <summary>Counts the requests of one client, user or topic. Safe for any thread, but only one may roll.</summary>
internal sealed class Tally(TimeProvider clock, string name, string? user = null, string? host = null)
{
    private const int Counters = (int)Counted.Throttled + 1;

    /// <summary>A quota's pause is shown for this time after its end.</summary>
    private const int ThrottleShownMs = 10_000;

    private readonly long[] _now = new long[Counters];
    private readonly long[] _newer = new long[Counters];
    private readonly long[] _older = new long[Counters];
    private long _throttleShownUntil;
    private int _throttleMs;

    public string Name => name;

    /// <summary>The address of a client.</summary>
    public string? Host => host;

    /// <summary>Whether the client has named this broker's rack in a fetch.</summary>
    public bool IsInRack { get; set; }

    /// <summary>The number of whole intervals since the last request.</summary>
    public int IdleIntervals { get; private set; }

    /// <summary>Whether <see cref="RatesOver"/> has anything to show.</summary>
    public bool IsActive => this[Counted.Requests] > _older[(int)Counted.Requests] || ThrottleMs > 0;

    private long NowMs => (long)clock.GetElapsedTime(0).TotalMilliseconds;

    private int ThrottleMs => NowMs < Volatile.Read(ref _throttleShownUntil) ? _throttleMs : 0;

    public long this[Counted counted] => Volatile.Read(ref _now[(int)counted]);

    public void Add(Counted counted, long amount)
    {
        if (amount != 0)
        {
            Interlocked.Add(ref _now[(int)counted], amount);
        }
    }

    /// <summary>Counts a request, whose client a quota pauses for this time.</summary>
    public void AddRequest(int throttleMs)
    {
        Add(Counted.Requests, 1);
        if (throttleMs > 0)
        {
            Add(Counted.Throttled, 1);
            _throttleMs = throttleMs;
            Volatile.Write(ref _throttleShownUntil, NowMs + throttleMs + ThrottleShownMs);
        }
    }

    /// <summary>The growth of a counter in the present interval.</summary>
    public long SinceRoll(Counted counted) => this[counted] - _newer[(int)counted];

    /// <summary>Moves an amount of the present interval to another tally's rates. The counters do not change.</summary>
    public void MoveTo(Tally other, Counted counted, long amount)
    {
        _newer[(int)counted] += amount;
        other._newer[(int)counted] -= amount;
    }

    /// <summary>Begins a new interval.</summary>
    public void Roll()
    {
        IdleIntervals = SinceRoll(Counted.Requests) > 0 || ThrottleMs > 0 ? 0 : IdleIntervals + 1;
        _newer.CopyTo(_older, 0);
        _now.CopyTo(_newer, 0);
    }

    /// <summary>The rates of the present interval and the one before, which together took these seconds.</summary>
    public UsageReport RatesOver(double seconds, string kind)
    {
        double Rate(Counted counted) => (this[counted] - _older[(int)counted]) / seconds;
        return new(
            kind,
            name,
            user,
            host,
            Rate(Counted.Requests),
            Rate(Counted.BytesIn),
            Rate(Counted.BytesOut),
            Rate(Counted.RecordsIn),
            Rate(Counted.RecordsOut),
            Rate(Counted.Errors),
            ThrottleMs);
    }
}
