namespace Tansu.Broker.Requests;

/// <summary>Finds what a request names more than once, in a time that grows only with the request's length.</summary>
internal static class Repeated
{
    /// <summary>The keys that several items have.</summary>
    public static HashSet<TKey> In<TItem, TKey>(IEnumerable<TItem> items, Func<TItem, TKey> keyOf, IEqualityComparer<TKey>? comparer = null)
    {
        var seen = new HashSet<TKey>(comparer);
        var repeated = new HashSet<TKey>(comparer);
        foreach (var item in items)
        {
            var key = keyOf(item);
            if (!seen.Add(key))
            {
                repeated.Add(key);
            }
        }

        return repeated;
    }
}
