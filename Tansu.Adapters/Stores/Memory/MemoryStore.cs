
namespace Tansu.Adapters.Stores;

/// <summary>Stores a cluster in memory (<c>memory://</c>), until the process ends.</summary>
/// <remarks>
/// Tests use this store, and it is the reference for the behaviour of the others. Every call completes before it
/// returns, so that a simulation on one thread is deterministic.
/// </remarks>
public sealed class MemoryStore : IStore
{
    private readonly Lock _gate = new();
    private readonly Dictionary<string, MemoryEventLog> _logs = new(StringComparer.Ordinal);
    private readonly MemorySpace _space;
    private bool _disposed;

    /// <summary>Opens a store on <paramref name="space"/>.</summary>
    /// <param name="space">The store's content, shared with other stores on the same space.</param>
    /// <param name="options">The store's options.</param>
    public MemoryStore(MemorySpace space, StoreOptions options)
    {
        _space = space;
        Room = options.MemoryCapacityBytes is { } bytes ? DiskRoom.Of(new MemoryVolume(space, bytes), options) : null;
        Blobs = new MemoryBlobs(space.Blobs, space.Usage, Room, options.TimeProvider);
    }

    /// <summary>Opens a store on a space of its own.</summary>
    public MemoryStore()
        : this(new MemorySpace(), StoreOptions.Default)
    {
    }

    /// <summary>The free space; null without <see cref="StoreOptions.MemoryCapacityBytes"/>.</summary>
    public DiskRoom? Room { get; }

    /// <summary>The memory that the state may use beside a full store, so that the cluster keeps working.</summary>
    public static long SpareStateBytesOf(long capacityBytes) => capacityBytes / 4;

    /// <inheritdoc/>
    public string Description => "memory (not persistent)";

    /// <inheritdoc/>
    public StoreLimits Limits { get; init; } = new(8 * 1024 * 1024, TimeSpan.Zero);

    /// <inheritdoc/>
    public IBlobStore Blobs { get; }

    /// <inheritdoc/>
    public ValueTask<byte[]?> FindClusterAsync(CancellationToken cancellationToken) => new(_space.Cluster);

    /// <inheritdoc/>
    public ValueTask<IEventLog> OpenLogAsync(string name, CancellationToken cancellationToken)
    {
        StoreNames.CheckLog(name);
        cancellationToken.ThrowIfCancellationRequested();
        lock (_gate)
        {
            ObjectDisposedException.ThrowIf(_disposed, this);
            if (!_logs.TryGetValue(name, out var log) || log.IsDisposed)
            {
                log = new MemoryEventLog(_space.Log(name));
                _logs[name] = log;
            }

            return new ValueTask<IEventLog>(log);
        }
    }

    /// <inheritdoc/>
    public ValueTask<ReadOnlyMemory<byte>> GetOrCreateClusterAsync(
        ReadOnlyMemory<byte> proposed,
        CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfZero(proposed.Length, nameof(proposed));
        cancellationToken.ThrowIfCancellationRequested();
        return new ValueTask<ReadOnlyMemory<byte>>(_space.GetOrCreateCluster(proposed));
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        MemoryEventLog[] logs;
        lock (_gate)
        {
            _disposed = true;
            logs = [.. _logs.Values];
            _logs.Clear();
        }

        foreach (var log in logs)
        {
            await log.DisposeAsync().ConfigureAwait(false);
        }
    }
}
