using System.Collections.Immutable;

namespace Tansu.Log;

/// <summary>Makes large immutable dictionaries fast.</summary>
internal static class HashTree
{
    /// <summary>
    /// Makes a dictionary of these items, and sorts the array by hash code. The dictionary is a tree by hash code. In
    /// this order each insertion follows the path of the one before, which the processor has in its cache.
    /// </summary>
    /// <exception cref="ArgumentException">Two items have the same key.</exception>
    public static ImmutableDictionary<TKey, TValue> Of<TKey, TValue>(KeyValuePair<TKey, TValue>[] items)
        where TKey : notnull
    {
        if (items.Length < 2)
        {
            return items.Length == 0 ? ImmutableDictionary<TKey, TValue>.Empty : ImmutableDictionary<TKey, TValue>.Empty.Add(items[0].Key, items[0].Value);
        }

        Array.Sort(Array.ConvertAll(items, static item => item.Key.GetHashCode()), items);
        return ImmutableDictionary.CreateRange(items);
    }
}
