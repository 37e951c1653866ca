namespace Tansu.Adapters.Stores;

/// <summary>Numbers of requests to an object store, by the kinds that S3 charges for. A retry counts again.</summary>
/// <param name="Put">PUT of an object, whatever its outcome.</param>
/// <param name="Get">GET of an object or a range of it.</param>
/// <param name="Head">HEAD of an object.</param>
/// <param name="List">A page of a listing.</param>
/// <param name="Delete">A deletion, of a single object or of many at once.</param>
public readonly record struct S3RequestCounts(long Put, long Get, long Head, long List, long Delete)
{
    /// <summary>All kinds together.</summary>
    public long Total => Put + Get + Head + List + Delete;

    /// <summary>Returns the requests since an earlier moment.</summary>
    /// <param name="earlier">Counts at that moment.</param>
    public S3RequestCounts Minus(S3RequestCounts earlier) => new(
        Put - earlier.Put,
        Get - earlier.Get,
        Head - earlier.Head,
        List - earlier.List,
        Delete - earlier.Delete);
}

/// <summary>Counts the requests of one <see cref="S3Store"/>. Safe to use from any thread.</summary>
public sealed class S3Requests
{
    private long _put;
    private long _get;
    private long _head;
    private long _list;
    private long _delete;
    private long _twins;

    /// <summary>The number of requests that repeated a late one.</summary>
    public long Twins => Interlocked.Read(ref _twins);

    /// <summary>Returns the counts up to now.</summary>
    public S3RequestCounts Snapshot() => new(
        Interlocked.Read(ref _put),
        Interlocked.Read(ref _get),
        Interlocked.Read(ref _head),
        Interlocked.Read(ref _list),
        Interlocked.Read(ref _delete));

    internal void CountTwin() => Interlocked.Increment(ref _twins);

    internal void Count(HttpRequestMessage request)
    {
        if (request.Method == HttpMethod.Put)
        {
            Interlocked.Increment(ref _put);
        }
        else if (request.Method == HttpMethod.Head)
        {
            Interlocked.Increment(ref _head);
        }
        else if (request.Method == HttpMethod.Get)
        {
            // The first parameter marks a listing at S3, the second one at Azure.
            var isList = request.RequestUri?.Query is { } query
                && (query.Contains("list-type=", StringComparison.Ordinal) || query.Contains("comp=list", StringComparison.Ordinal));
            Interlocked.Increment(ref isList ? ref _list : ref _get);
        }
        else
        {
            // DELETE, or the POST that deletes many objects: the store sends no other POST.
            Interlocked.Increment(ref _delete);
        }
    }
}
