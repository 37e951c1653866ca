using System.Collections.Concurrent;

namespace Tansu.Broker.Usage;

/// <summary>Keeps tallies for the busiest keys, up to a limit. All others share one. Safe for any thread.</summary>
internal sealed class TallyTable(int most, TimeProvider clock)
{
    /// <summary>The name of the shared tally, which no topic and no user can have.</summary>
    public const string Others = "(others)";

    /// <summary>A tally that is idle for this many intervals makes room in a full table.</summary>
    private const int IdleIntervals = 2;

    /// <summary>A key with a smaller share of every counter evicts no other, so even loads cause no churn.</summary>
    private const double MinShare = 0.002;

    private static readonly Counted[] Counters = Enum.GetValues<Counted>();

    private readonly ConcurrentDictionary<TallyKey, Tally> _tallies = [];
    private readonly HeavyHitters[] _candidates = Array.ConvertAll(Counters, static _ => new HeavyHitters());
    private readonly Tally _others = new(clock, Others);
    private readonly Lock _adding = new();
    private volatile int _count;

    /// <summary>The tallies that have counted a request.</summary>
    public IEnumerable<Tally> All =>
        _tallies.Select(static one => one.Value).Append(_others).Where(static one => one[Counted.Requests] > 0);

    /// <summary>Finds or adds a tally. Only a client has a user and a host.</summary>
    public TallyEntry Of(string name, string? user = null, string? host = null)
    {
        var key = new TallyKey(name, user, host);
        if (!_tallies.TryGetValue(key, out var tally) && _count < most)
        {
            lock (_adding)
            {
                if (_count < most && TryAdd(key))
                {
                    _count++;
                }

                tally = _tallies.GetValueOrDefault(key);
            }
        }

        return tally is null ? new(key, _others, _candidates) : new(key, tally);
    }

    /// <summary>Begins a new interval. Only a full table drops idle tallies, since their metrics begin anew.</summary>
    public void Roll()
    {
        lock (_adding)
        {
            var isFull = _count >= most;
            if (isFull)
            {
                AdmitBusiest();
            }

            _others.Roll();
            foreach (var (key, tally) in _tallies)
            {
                tally.Roll();
                if (isFull && tally.IdleIntervals >= IdleIntervals && _tallies.TryRemove(key, out _))
                {
                    _count--;
                }
            }
        }
    }

    private bool TryAdd(TallyKey key) => _tallies.TryAdd(key, new Tally(clock, key.Name, key.User, key.Host));

    /// <summary>Replaces the quietest tallies by those of keys that were more than twice as busy.</summary>
    private void AdmitBusiest()
    {
        var totals = Array.ConvertAll(Counters, counted => Math.Max(1.0, All.Sum(one => one.SinceRoll(counted))));
        var quietest = new PriorityQueue<TallyKey, double>(_tallies.Select(
            one => (one.Key, Counters.Max(counted => one.Value.SinceRoll(counted) / totals[(int)counted]))));
        var busiest =
            from counted in Counters
            from candidate in _candidates[(int)counted].Take()
            let share = candidate.Amount / totals[(int)counted]
            where share >= MinShare
            orderby share descending
            select (candidate.Key, share);
        foreach (var (key, share) in busiest)
        {
            if (quietest.TryPeek(out _, out var lowest) && share > 2 * lowest && TryAdd(key))
            {
                _tallies.TryRemove(quietest.Dequeue(), out _);
            }
        }
    }
}
