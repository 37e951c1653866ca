using System.Numerics;
using Tansu.Domain.Clients;

namespace Tansu.Broker.Aliases;

/// <summary>
/// Finds out whether the producer of a connection is held up by its window: it mostly has five requests under way when
/// a reply is ready, and never more. Also finds a producer that waits with a smaller window. The caller holds a lock.
/// </summary>
internal sealed class ProduceWindow(TimeProvider clock)
{
    private const int Size = Pace.Window;
    private const int LeastRequests = 4 * Size;

    /// <summary>The fewest waits in a period that count, since one late commit fills any window.</summary>
    private const int LeastWaits = 3;

    private static readonly TimeSpan LeastPeriod = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan LeastWait = TimeSpan.FromMilliseconds(5);

    private readonly long[] _enteredAt = new long[Size];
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

    /// <summary>The time of this period with a request in flight.</summary>
    private TimeSpan _busy;
    private int _prompt;
    private int _mostInFlight;
    private long _answeredAt;

    /// <summary>The last wait for a reply that was not ready together with the one before.</summary>
    private TimeSpan _lastWait;

    /// <summary>The number of requests in this period.</summary>
    public int Requests { get; private set; }

    /// <summary>The number of the last periods in each of which the producer was held up.</summary>
    public int HeldPeriods { get; private set; }

    /// <summary>The length of these periods.</summary>
    public TimeSpan HeldFor { get; private set; }

    /// <summary>The length of the last periods in each of which the producer waited, with any window.</summary>
    public TimeSpan WaitingFor { get; private set; }

    /// <summary>The most requests in flight in the last period.</summary>
    public int Depth { get; private set; }

    /// <summary>The length of the last period.</summary>
    public TimeSpan Length { get; private set; }

    /// <summary>The moving average of the time that a request takes.</summary>
    public TimeSpan Latency { get; private set; }

    /// <summary>Whether a request is waiting for its response.</summary>
    public bool IsBusy => _next != _oldest;

    /// <summary>Whether this period is long enough to be judged.</summary>
    public bool IsPeriodOver => Requests >= LeastRequests && clock.GetElapsedTime(_periodAt) >= LeastPeriod;

    /// <summary>Counts a request that begins.</summary>
    /// <param name="hasQueued">Whether the request has waited in the client, even if it is not prompt.</param>
    /// <returns>The request's number, for <see cref="Leave"/>.</returns>
    public long Enter(bool hasQueued)
    {
        Requests++;
        _isLarger |= _next - _oldest == Size;
        _mostInFlight = (int)Math.Clamp(_next - _oldest + 1, _mostInFlight, Size);
        var isPrompt = _oldest > 0 && Pace.isPrompt(clock.GetElapsedTime(_answeredAt), _lastWait);
        _prompt += isPrompt || hasQueued ? 1 : 0;
        _enteredAt[_next % Size] = clock.GetTimestamp();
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
            _answeredAt = _waitingAt;
            if (wait >= LeastWait)
            {
                _busy += wait;
                _lastWait = wait;
            }

            if (_next - _oldest == Size && wait >= LeastWait)
            {
                _waited += wait;
                _waits++;
            }
        }

        Latency += (clock.GetElapsedTime(_enteredAt[request % Size]) - Latency) / 8;
        _done |= 1u << (int)(request - _oldest);
        var answered = BitOperations.TrailingZeroCount(~_done);
        _done >>= answered;
        _oldest += answered;
    }

    /// <summary>Judges the period and begins the next one.</summary>
    /// <param name="nodes">The number of nodes at which the producer may wait in turn.</param>
    public void EndPeriod(int nodes)
    {
        var length = clock.GetElapsedTime(_periodAt);
        var isHeld = !_isLarger && _waits >= LeastWaits && _waited >= length / 2;
        (HeldPeriods, HeldFor) = isHeld ? (HeldPeriods + 1, HeldFor + length) : (0, TimeSpan.Zero);
        var isWaiting = isHeld || (!_isLarger && Pace.isWaiting(nodes, Requests, _prompt, _busy, length));
        WaitingFor = isWaiting ? WaitingFor + length : TimeSpan.Zero;
        (Length, Depth) = (length, isHeld ? Size : _mostInFlight);
        (_busy, _prompt, _mostInFlight) = (TimeSpan.Zero, 0, 0);
        (_periodAt, _waited, _waits, Requests) = (clock.GetTimestamp(), TimeSpan.Zero, 0, 0);
    }
}
