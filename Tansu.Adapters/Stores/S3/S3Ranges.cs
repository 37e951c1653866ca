using Tansu.Adapters.Threads;

namespace Tansu.Adapters.Stores;

/// <summary>Reads ranges of objects with fewer requests than there are ranges.</summary>
/// <remarks>
/// An object has some records of many partitions, and a consumer of all of them requests all these ranges at once.
/// While two requests for an object are under way, further ranges of it gather. Ranges that lie close together then
/// share a request.
/// </remarks>
internal sealed class S3Ranges(S3Client client)
{
    /// <summary>The number of requests for one object at which its further ranges begin to gather.</summary>
    private const int MaxAtOnce = 2;

    /// <summary>
    /// The largest range in bytes that may wait. Larger ones arrive sooner with a request of their own.
    /// </summary>
    private const int MaxSmallBytes = 256 * 1024;

    /// <summary>The largest request in bytes that several ranges may share.</summary>
    private const int MaxBytes = 4 * 1024 * 1024;

    /// <summary>
    /// The largest unused gap in bytes between two ranges of a request. Reading it takes less time than another
    /// request.
    /// </summary>
    private const int MaxGapBytes = 64 * 1024;

    private readonly Lock _gate = new();

    /// <summary>Objects with reads under way, by their keys.</summary>
    private readonly Dictionary<string, Reads> _objects = new(StringComparer.Ordinal);

    /// <summary>Fills as much of the destination as the object has.</summary>
    /// <returns>The number of bytes; -1 if there is no object.</returns>
    public async Task<int> ReadAsync(string key, long position, Memory<byte> destination, CancellationToken cancellationToken)
    {
        var range = new S3Range(position, destination);
        if (destination.Length > MaxSmallBytes)
        {
            return await client.ReadAsync(key, [range], cancellationToken).ConfigureAwait(false);
        }

        if (Gathers(key, range))
        {
            // Only a waiting range can be cancelled. After its request has been sent, the store may write to the
            // destination until the response ends.
            using (cancellationToken.UnsafeRegister(_ => Abandon(key, range, cancellationToken), null))
            {
                return await range.Task.ConfigureAwait(false);
            }
        }

        try
        {
            return await client.ReadAsync(key, [range], cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            End(key);
        }
    }

    /// <summary>Sorts ranges by position, and groups those that should share a request.</summary>
    private static List<List<S3Range>> GroupIntoRequests(List<S3Range> ranges)
    {
        ranges.Sort(static (one, other) => one.Position.CompareTo(other.Position));
        var all = new List<List<S3Range>>();
        foreach (var range in ranges)
        {
            // Ranges may overlap, because several partitions can share the bytes of a transaction marker. Such ranges
            // need separate requests.
            if (all is [.., var last]
                && range.Position >= last[^1].End
                && range.Position - last[^1].End <= MaxGapBytes
                && range.End - last[0].Position <= MaxBytes)
            {
                last.Add(range);
            }
            else
            {
                all.Add([range]);
            }
        }

        return all;
    }

    /// <summary>
    /// Returns whether the range waits. If not, the caller sends its request and then calls <see cref="End"/>.
    /// </summary>
    private bool Gathers(string key, S3Range range)
    {
        lock (_gate)
        {
            if (!_objects.TryGetValue(key, out var reads))
            {
                _objects.Add(key, reads = new Reads());
            }

            if (reads.Running < MaxAtOnce)
            {
                reads.Running++;
                return false;
            }

            reads.Gathered.Add(range);
            return true;
        }
    }

    private void Abandon(string key, S3Range range, CancellationToken cancellationToken)
    {
        lock (_gate)
        {
            if (!_objects.TryGetValue(key, out var reads) || !reads.Gathered.Remove(range))
            {
                return;
            }
        }

        range.TrySetCanceled(cancellationToken);
    }

    /// <summary>Notes that a request has ended, and requests the ranges that have gathered meanwhile.</summary>
    private void End(string key)
    {
        List<List<S3Range>> requests;
        lock (_gate)
        {
            var reads = _objects[key];
            requests = GroupIntoRequests(reads.Gathered);
            reads.Gathered.Clear();
            reads.Running += requests.Count - 1;
            if (reads.Running == 0)
            {
                _objects.Remove(key);
            }
        }

        foreach (var ranges in requests)
        {
            _ = ReadTogetherAsync(key, ranges);
        }
    }

    private async Task ReadTogetherAsync(string key, List<S3Range> ranges)
    {
        try
        {
            var available = await client.ReadAsync(key, ranges, CancellationToken.None).ConfigureAwait(false);
            ranges.ForEach(range => range.SetResult(available < 0 ? available : range.Filled(available, ranges[0].Position)));
        }
        catch (Exception error)
        {
            ranges.ForEach(range => range.SetException(SharedFailure.Copy(error)));
        }
        finally
        {
            End(key);
        }
    }

    private sealed class Reads
    {
        public int Running { get; set; }

        public List<S3Range> Gathered { get; } = [];
    }
}

/// <summary>A range of an object that a caller wants to read.</summary>
/// <param name="position">Distance in bytes from the object's start to the range.</param>
/// <param name="destination">The memory for the range's bytes; not empty.</param>
internal sealed class S3Range(long position, Memory<byte> destination) : TaskCompletionSource<int>(TaskCreationOptions.RunContinuationsAsynchronously)
{
    public long Position => position;

    public Memory<byte> Destination => destination;

    public long End => position + destination.Length;

    /// <summary>Returns how many bytes of this range the object has.</summary>
    /// <param name="available">The number of bytes that the object has, counted from <paramref name="from"/>.</param>
    /// <param name="from">A position at or before this range.</param>
    public int Filled(int available, long from) => (int)Math.Clamp(available - (position - from), 0, destination.Length);
}
