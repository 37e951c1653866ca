using Tansu.Domain.Clients;

namespace Tansu.Broker.Network;

/// <summary>Drives <see cref="Displacement"/> for one limit, and remembers its holders. Not thread-safe.</summary>
/// <param name="items">The connections or sessions within the limit. Each census enumerates them again.</param>
/// <param name="placeOf">Describes one of them.</param>
/// <param name="clock">The clock.</param>
internal sealed class HolderCensus<T>(IEnumerable<T> items, Func<T, Place<T>> placeOf, TimeProvider clock)
    where T : class
{
    private Overflow _overflow = Displacement.noOverflow();
    private Dictionary<T, Place<T>> _places = [];
    private Holding<T>? _all;
    private long _takenAt;
    private long _takenAtMs;
    private long _changedWeight;

    private long NowMs => clock.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>Notes that an item was added, or has another holder or weight.</summary>
    public void Update(T item)
    {
        Remove(item);
        if (_all is not null)
        {
            var place = _places[item] = placeOf(item);
            Change(Holdings.add(place, _all), place);
        }
    }

    /// <summary>Notes that an item was removed.</summary>
    public void Remove(T item)
    {
        if (_all is not null && _places.Remove(item, out var place))
        {
            Change(Holdings.remove(place, _all), place);
        }
    }

    /// <summary>The holders of <see cref="Displacement.toReport"/>; none without items.</summary>
    public Holding<T>[][] ToReport(out long weight)
    {
        var all = Take();
        weight = all.Weight;
        return weight > 0 ? Displacement.toReport(_overflow, all) : [];
    }

    /// <summary>Chooses the items that the caller must remove, as <see cref="Displacement.displace"/> does.</summary>
    public T[] Displace(string[] names, int sharedNames, long growth, long needed)
    {
        var all = Take();
        (var found, _overflow) =
            Displacement.displace(NowMs, _takenAtMs, all, names, sharedNames, growth, needed, _overflow);
        return found;
    }

    private Holding<T> Take()
    {
        if (_all is null || IsOutdated(_all))
        {
            var places = items.Select(placeOf).ToArray();
            (_all, _places) = (Holdings.census(places), places.ToDictionary(static one => one.Item));
            (_takenAt, _takenAtMs, _changedWeight) = (clock.GetTimestamp(), NowMs, 0);
            _overflow = Displacement.recent(_takenAtMs, _overflow);
        }

        return _all;
    }

    private void Change(Holding<T> all, Place<T> place)
    {
        _changedWeight += place.PlaceWeight;
        (_all, _places) = IsOutdated(all) ? (null, []) : (all, _places);
    }

    /// <summary>
    /// Weights are always current, but ages and silences are not. Reading them takes a few microseconds for each place,
    /// so a larger census is kept longer. The changes stay well below a holder's share.
    /// </summary>
    private bool IsOutdated(Holding<T> all) =>
        clock.GetElapsedTime(_takenAt).TotalMilliseconds >= Math.Clamp(all.PlaceCount / 4, 100, 1000)
        || _changedWeight > all.Weight / 16;
}
