using System.Numerics;

namespace Tansu.Broker.Aliases;

/// <summary>
/// Finds out whether the producer of a connection is held up by its window: it mostly has five requests under way when
/// a reply is ready, and never more. The caller holds a lock.
/// </summary>
internal sealed class ProduceWindow(TimeProvider clock)
{
    /// <summary>The window of every idempotent producer, and the default of Java's other producers.</summary>
    public const int Size = 5;

    private const int LeastRequests = 4 * Size;

    /// <summary>The fewest waits in a period that count, since one late commit fills any window.</summary>
    private const int LeastWaits = 3;

    private static readonly TimeSpan LeastPeriod = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan LeastWait = TimeSpan.FromMilliseconds(5);

    private long _next;
    private long _oldest;

    /// <summary>Bit n is set if the request n after the oldest is done. Its reply waits for the earlier ones.</summary>
    private uint _done;
    private bool _isLarger;

    /// <summary>
    /// The timestamp from which the producer has waited for its next reply. The window may fill much later here than
    /// in the producer, whose socket delays small requests by Nagle's algorithm.
    /// </summary>
    private long _waitingAt;
    private long _periodAt = clock.GetTimestamp();
    private TimeSpan _waited;
    private int _waits;

    /// <summary>The number of requests in this period.</summary>
    public int Requests { get; private set; }

    /// <summary>The number of the last periods in each of which the producer was held up.</summary>
    public int HeldPeriods { get; private set; }

    /// <summary>The length of these periods.</summary>
    public TimeSpan HeldFor { get; private set; }

    /// <summary>Counts a request that begins.</summary>
    /// <returns>The request's number, for <see cref="Leave"/>.</returns>
    public long Enter()
    {
        Requests++;
        _isLarger |= _next - _oldest == Size;
        if (_next == _oldest)
        {
            _waitingAt = clock.GetTimestamp();
        }

        return _next++;
    }

    /// <summary>Counts a request whose response is ready.</summary>
    public void Leave(long request)
    {
        if (_isLarger)
        {
            return;
        }

        if (request == _oldest)
        {
            var wait = clock.GetElapsedTime(_waitingAt);
            _waitingAt = clock.GetTimestamp();
            if (_next - _oldest == Size && wait >= LeastWait)
            {
                _waited += wait;
                _waits++;
            }
        }

        _done |= 1u << (int)(request - _oldest);
        var answered = BitOperations.TrailingZeroCount(~_done);
        _done >>= answered;
        _oldest += answered;
    }

    /// <summary>Judges the period and begins the next one. False if the period is still too short.</summary>
    public bool TryEndPeriod()
    {
        if (Requests < LeastRequests || (clock.GetElapsedTime(_periodAt) is var length && length < LeastPeriod))
        {
            return false;
        }

        var isHeld = !_isLarger && _waits >= LeastWaits && _waited >= length / 2;
        (HeldPeriods, HeldFor) = isHeld ? (HeldPeriods + 1, HeldFor + length) : (0, TimeSpan.Zero);
        (_periodAt, _waited, _waits, Requests) = (clock.GetTimestamp(), TimeSpan.Zero, 0, 0);
        return true;
    }
}
