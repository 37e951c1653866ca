using System.Collections.Concurrent;

namespace Tansu.Broker.Usage;

/// <summary>Keeps a bounded number of tallies. All further keys share one. Safe for any thread.</summary>
internal sealed class TallyTable(int most, TimeProvider clock)
{
    /// <summary>The name of the shared tally, which no topic and no user can have.</summary>
    public const string Others = "(others)";

    /// <summary>A tally that is idle for this many intervals makes room in a full table.</summary>
    private const int IdleIntervals = 2;

    private readonly ConcurrentDictionary<string, Tally> _tallies = new(StringComparer.Ordinal);
    private readonly Tally _others = new(clock, Others);
    private readonly Lock _adding = new();
    private volatile int _count;

    /// <summary>The tallies that have counted a request.</summary>
    public IEnumerable<Tally> All =>
        _tallies.Select(static one => one.Value).Append(_others).Where(static one => one[Counted.Requests] > 0);

    /// <summary>Finds or adds a tally. Only a client has a user and a host.</summary>
    public Tally Of(string name, string? user = null, string? host = null)
    {
        var key = user is null ? name : $"{host} {user.Length} {user}{name}";
        if (_tallies.TryGetValue(key, out var known) || _count >= most)
        {
            return known ?? _others;
        }

        lock (_adding)
        {
            if (_count < most && _tallies.TryAdd(key, new Tally(clock, name, user, host)))
            {
                _count++;
            }

            return _tallies.GetValueOrDefault(key, _others);
        }
    }

    /// <summary>Begins a new interval. Only a full table drops idle tallies, since their metrics begin anew.</summary>
    public void Roll()
    {
        lock (_adding)
        {
            var isFull = _count >= most;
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
}
