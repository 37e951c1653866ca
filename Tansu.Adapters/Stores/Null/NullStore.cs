
namespace Tansu.Adapters.Stores;

/// <summary>
/// Accepts everything, and keeps only the numbers of entries (<c>null://</c>). Measurements use it to show what a
/// broker could do on a store that costs nothing.
/// </summary>
/// <remarks>Records can be read as long as they are in the cache. Retention drops them soon after.</remarks>
public sealed class NullStore : IStore
{
    private readonly Lock _gate = new();
    private readonly Dictionary<string, NullEventLog> _logs = new(StringComparer.Ordinal);
    private ReadOnlyMemory<byte> _cluster;

    /// <inheritdoc/>
    public string Description => "null (all data is discarded)";

    /// <inheritdoc/>
    public StoreLimits Limits { get; } = new(8 * 1024 * 1024, TimeSpan.Zero) { IsShared = false, SnapshotEveryEntries = 4096, Forgets = true };

    /// <inheritdoc/>
    public IBlobStore Blobs { get; } = new NullBlobs();

    /// <inheritdoc/>
    public ValueTask<IEventLog> OpenLogAsync(string name, CancellationToken cancellationToken)
    {
        StoreNames.CheckLog(name);
        cancellationToken.ThrowIfCancellationRequested();
        lock (_gate)
        {
            if (!_logs.TryGetValue(name, out var log))
            {
                _logs[name] = log = new NullEventLog(name);
            }

            return new ValueTask<IEventLog>(log);
        }
    }

    /// <inheritdoc/>
    public ValueTask<ReadOnlyMemory<byte>> GetOrCreateClusterAsync(ReadOnlyMemory<byte> proposed, CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfZero(proposed.Length, nameof(proposed));
        cancellationToken.ThrowIfCancellationRequested();
        lock (_gate)
        {
            _cluster = _cluster.IsEmpty ? proposed.ToArray() : _cluster;
            return new ValueTask<ReadOnlyMemory<byte>>(_cluster);
        }
    }

    /// <inheritdoc/>
    public ValueTask DisposeAsync() => ValueTask.CompletedTask;
}
