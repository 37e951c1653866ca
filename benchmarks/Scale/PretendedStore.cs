using System.Buffers;
using System.Collections.Concurrent;
using System.Globalization;
using Tansu.Adapters.Stores;

namespace Tansu.Benchmarks;

/// <summary>
/// Objects that are made up when they are read or listed, with the real ones that a broker puts. Counts requests as S3
/// would: one for 1,000 listed or deleted objects.
/// </summary>
/// <param name="shard">Makes up the objects.</param>
internal sealed class PretendedStore(PretendedShard shard) : IBlobStore
{
    private const int ObjectsPerRequest = 1000;

    private readonly ConcurrentDictionary<string, byte[]> _put = new(StringComparer.Ordinal);
    private readonly HashSet<string> _deleted = new(StringComparer.Ordinal);
    private long _gets;
    private long _others;

    /// <summary>The number of GET requests so far.</summary>
    public long Gets => Interlocked.Read(ref _gets);

    /// <summary>The number of all requests so far.</summary>
    public long Requests => Gets + Interlocked.Read(ref _others);

    /// <summary>The number of deleted objects with records.</summary>
    public int DeletedSegments => _deleted.Count(PretendedShard.IsSegment);

    public ValueTask PutAsync(string name, ReadOnlySequence<byte> content, CancellationToken cancellationToken)
    {
        Interlocked.Increment(ref _others);
        _put[name] = content.ToArray();
        return ValueTask.CompletedTask;
    }

    public ValueTask ReadAsync(string name, long position, Memory<byte> destination, CancellationToken cancellationToken)
    {
        Interlocked.Increment(ref _gets);
        var bytes = _deleted.Contains(name) ? throw new BlobMissingException(name, $"There is no object {name}.")
            : _put.TryGetValue(name, out var put) ? put.AsMemory((int)position)
            : shard.Read(name, (int)position);
        bytes[..destination.Length].CopyTo(destination);
        return ValueTask.CompletedTask;
    }

    public ValueTask DeleteAsync(IReadOnlyList<string> names, CancellationToken cancellationToken)
    {
        Interlocked.Add(ref _others, (names.Count + ObjectsPerRequest - 1) / ObjectsPerRequest);
        _deleted.UnionWith(names);
        return ValueTask.CompletedTask;
    }

    public IAsyncEnumerable<BlobInfo> ListAsync(string prefix, CancellationToken cancellationToken) =>
        List(prefix).ToAsyncEnumerable();

    private IEnumerable<BlobInfo> List(string prefix)
    {
        var digits = prefix[DataObjectName.Prefix(PretendedShard.LogName).Length..];
        long TimeMs(char rest) => long.Parse(digits.PadRight(DataObjectName.TimeDigits, rest), CultureInfo.InvariantCulture);

        // The objects that were put are newer than all others.
        var put = _put.Where(item => item.Key.StartsWith(prefix, StringComparison.Ordinal))
            .Select(static item => (Name: item.Key, item.Value.Length))
            .OrderBy(static one => one.Name, StringComparer.Ordinal);
        var count = 0;
        Interlocked.Increment(ref _others);
        foreach (var (name, length) in shard.List(TimeMs('0'), TimeMs('9') + 1).Concat(put))
        {
            if (!_deleted.Contains(name))
            {
                Interlocked.Add(ref _others, ++count % ObjectsPerRequest == 0 ? 1 : 0);
                yield return new BlobInfo(name, length, default);
            }
        }
    }
}
