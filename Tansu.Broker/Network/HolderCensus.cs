using Microsoft.FSharp.Collections;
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

    private FSharpMap<string, FormerWeight> _former = new([]);
    private Holding<T>? _all;
    private long _takenAt;

    /// <summary>A holder that stands for several teams, so that its parts are remembered too.</summary>
    public string? SharedHolder { get; init; }

    /// <summary>Returns the places of all holders.</summary>
    public Holding<T> Take()
    {
        if (_all is null || clock.GetElapsedTime(_takenAt) >= MaxAge)
        {
            _all = Displacement.census(items.Select(placeOf).ToArray());
            _takenAt = clock.GetTimestamp();
            foreach (var holding in _all.Parts.Value.Where(one => one.HolderName == SharedHolder).Append(_all))
            {
                _former = Displacement.remember(clock.GetUtcNow().ToUnixTimeMilliseconds(), _all, holding, _former);
            }
        }

        return _all;
    }

    /// <summary>Discards the census, after a place was added, removed or resized.</summary>
    public void Invalidate() => _all = null;

    /// <inheritdoc cref="Displacement.suspect"/>
    public Holding<T> SuspectIn(Holding<T> all, Holding<T> holding) => Displacement.suspect(_former, all, holding);

    /// <summary>Chooses the items that the caller must remove, as <see cref="Displacement.find"/> does.</summary>
    public T[] Displace(string[] names, int sharedNames, long growth, long needed)
    {
        var all = Take();
        var found = Displacement.find(_former, all, names, sharedNames, growth, needed);
        foreach (var name in found is [var loser, ..] ? placeOf(loser).HolderNames : [])
        {
            _former = Displacement.displaced(name, _former);
        }

        return found;
    }
}
