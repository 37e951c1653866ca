using System.Collections.Immutable;
using Microsoft.FSharp.Collections;

namespace Tansu.Log;

/// <summary>Converts between the domain's maps and the arrays of stored messages.</summary>
internal static class Maps
{
    public static FSharpMap<TKey, TValue> Of<TKey, TValue>(IEnumerable<(TKey Key, TValue Value)> pairs)
    {
        var map = MapModule.Empty<TKey, TValue>();
        foreach (var (key, value) in pairs)
        {
            map = map.Add(key, value);
        }

        return map;
    }

    public static TStored[] ToArray<TKey, TValue, TStored>(FSharpMap<TKey, TValue> map, Func<TKey, TValue, TStored> make) =>
        [.. map.Select(pair => make(pair.Key, pair.Value))];

    /// <summary>Converts the items and sorts them, so that equal states give equal bytes.</summary>
    public static TStored[] Sorted<TKey, TValue, TStored>(
        ImmutableDictionary<TKey, TValue> items, Func<TKey, TValue, TStored> make, Comparison<TStored> order)
        where TKey : notnull
    {
        TStored[] stored = items.IsEmpty ? [] : new TStored[items.Count];
        var index = 0;
        foreach (var (key, value) in items)
        {
            stored[index++] = make(key, value);
        }

        Array.Sort(stored, order);
        return stored;
    }
}
