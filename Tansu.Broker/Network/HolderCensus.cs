using Tansu.Domain.Clients;

namespace Tansu.Broker.Network;

/// <summary>Drives <see cref="Displacement"/> for one limit, and remembers its holders. Not thread-safe.</summary>
/// <param name="items">The connections or sessions within the limit. Each census enumerates them again.</param>
/// <param name="placeOf">Describes one of them.</param>
/// <param name="clock">The clock.</param>
internal sealed class HolderCensus<T>(IEnumerable<T> items, Func<T, Place<T>> placeOf, TimeProvider clock)
{
    /// <summary>Rejected clients retry often, so they share a census for this long.</summary>
    private static readonly TimeSpan MaxAge = TimeSpan.FromMilliseconds(100);

    private Overflow _overflow = Displacement.noOverflow();
    private Holding<T>? _all;
    private long _takenAt;

    private long NowMs => clock.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>Returns the places of all holders.</summary>
    public Holding<T> Take()
    {
        if (_all is null || clock.GetElapsedTime(_takenAt) >= MaxAge)
        {
            _all = Displacement.census(items.Select(placeOf).ToArray());
            _takenAt = clock.GetTimestamp();
            _overflow = Displacement.recent(NowMs, _overflow);
        }

        return _all;
    }

    /// <summary>Discards the census, after a place was added, removed or resized.</summary>
    public void Invalidate() => _all = null;

    /// <inheritdoc cref="Displacement.suspect"/>
    public Holding<T> SuspectIn(Holding<T> all, Holding<T> holding) => Displacement.suspect(_overflow, all, holding);

    /// <summary>Chooses the items that the caller must remove, as <see cref="Displacement.displace"/> does.</summary>
    public T[] Displace(string[] names, int sharedNames, long growth, long needed)
    {
        var all = Take();
        (var found, _overflow) = Displacement.displace(NowMs, all, names, sharedNames, growth, needed, _overflow);
        return found;
    }
}
