using System.Collections.Concurrent;

namespace Tansu.Adapters.Stores;

/// <summary>
/// The content of a Memory store. Several instances of <see cref="MemoryStore"/> on one space act like several brokers
/// on one store.
/// </summary>
/// <remarks>The content lives as long as something refers to the space.</remarks>
public sealed class MemorySpace
{
    private readonly ConcurrentDictionary<string, MemoryLogContent> _logs = new(StringComparer.Ordinal);
    private byte[]? _cluster;

    internal MemoryBlobs.Content Blobs { get; } = new();

    internal MemoryUsage Usage { get; } = new();

    internal byte[]? Cluster => Volatile.Read(ref _cluster);

    internal MemoryLogContent Log(string name) => _logs.GetOrAdd(name, key => new MemoryLogContent(key, Usage));

    internal ReadOnlyMemory<byte> GetOrCreateCluster(ReadOnlyMemory<byte> proposed) =>
        Volatile.Read(ref _cluster) ?? Interlocked.CompareExchange(ref _cluster, proposed.ToArray(), null) ?? _cluster;
}
