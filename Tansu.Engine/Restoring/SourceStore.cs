using Tansu.Adapters.Stores;
using Tansu.Codec.Storage;
using Tansu.Domain;

namespace Tansu.Engine.Restoring;

/// <summary>
/// Another cluster's stores, opened beside its brokers: the source of a copy, or the parent of a fork. Nothing is
/// written there but holds.
/// </summary>
internal sealed class SourceStore : IAsyncDisposable
{
    private readonly Dictionary<string, IEventLog> _logs = new(StringComparer.Ordinal);
    private IStore? _data;
    private SourceStore? _parent;

    private SourceStore(IStore first) => (First, Blobs, Holds) = (first, first.Blobs, new HoldStore(first.Blobs));

    public IStore First { get; private set; }

    public ClusterObject Identity { get; private set; } = new();

    /// <summary>All objects that the cluster reads: also those of its data store, and of its parent.</summary>
    public IBlobStore Blobs { get; private set; }

    public HoldStore Holds { get; }

    /// <exception cref="StoreRefusedException">A store refuses, or holds no cluster.</exception>
    public static async Task<SourceStore> OpenAsync(
        string url, string? dataUrl, StoreOpener open, CancellationToken cancellationToken)
    {
        var source = new SourceStore(await open(url, StoreOptions.Reading, cancellationToken));
        try
        {
            source.Identity = await ClusterIdentity.ReadAsync(source.First, cancellationToken);
            if (dataUrl is not null)
            {
                source._data = await open(dataUrl, StoreOptions.Reading, cancellationToken);
                source.Blobs = new TwoStoreBlobs(source.Blobs, source._data.Blobs);
            }
            else if (source.Identity.ParentUrl.Length > 0)
            {
                source._parent = await OpenParentAsync(source.Identity, open, cancellationToken);
                source.Blobs = new TwoStoreBlobs(source.Blobs, source._parent.Blobs);
            }

            return source;
        }
        catch
        {
            await source.DisposeAsync();
            throw;
        }
    }

    /// <summary>Opens the parent of a fork.</summary>
    /// <exception cref="StoreRefusedException">The parent is gone, or its place has another cluster.</exception>
    public static async Task<SourceStore> OpenParentAsync(
        ClusterObject fork, StoreOpener open, CancellationToken cancellationToken)
    {
        SourceStore? parent = null;
        try
        {
            var dataUrl = fork.ParentDataUrl.Length > 0 ? fork.ParentDataUrl : null;
            parent = await OpenAsync(fork.ParentUrl, dataUrl, open, cancellationToken);
            return ClusterIdentity.NameOf(parent.Identity) == fork.CopyOf
                ? parent
                : throw new StoreRefusedException("it holds another cluster now.");
        }
        catch (StoreRefusedException refused)
        {
            await (parent?.DisposeAsync() ?? default);
            throw new StoreRefusedException(
                $"this cluster is a fork, and cannot open its parent {fork.ParentUrl}: {refused.Message}", refused);
        }
    }

    /// <summary>Retries all later requests except those for holds, so that a failed copy exits at once.</summary>
    public void RetryWith(StorePatience patience)
    {
        First = new RetryingStore(First, patience);
        Blobs = new RetryingBlobs(Blobs, patience);
        _data = _data is null ? null : new RetryingStore(_data, patience);
    }

    /// <summary>
    /// Checks that this cluster, and each one that it is a fork of, still keeps the objects of a fork.
    /// </summary>
    /// <exception cref="StoreRefusedException">A hold has ended.</exception>
    public async Task RequireHoldAsync(ClusterObject fork, DateTimeOffset now, CancellationToken cancellationToken)
    {
        if (fork.HoldId != Guid.Empty && !await Holds.IsLiveAsync(fork.HoldId, now, cancellationToken))
        {
            throw new StoreRefusedException(
                $"this fork of {fork.ParentUrl} is no longer usable: it has expired or was released, or its parent has "
                + "erased records. Delete the fork's store, which may contain copies of erased records, and fork "
                + "again.");
        }

        await RequireOwnHoldAsync(now, cancellationToken);
    }

    /// <summary>Checks that the given data store is the catalog's. A fork would not notice a wrong one.</summary>
    /// <exception cref="StoreRefusedException">The data store is wrong, or not given.</exception>
    public async Task RequireDataStoreAsync(DataStore? attached, CancellationToken cancellationToken)
    {
        var label = _data is null ? null : DataStoreLabel.Decode(await _data.FindClusterAsync(cancellationToken));
        if (attached is null ? _data is not null : label?.Id != attached.DataStoreId)
        {
            throw attached is null ? new StoreRefusedException("the source has no data store: remove --data-store.")
                : _data is null ? DataStoreConnection.NotGiven(attached.DataStorePlace)
                : new StoreRefusedException(
                    $"{_data.Description} is not the source's data store, which is {attached.DataStorePlace}.");
        }
    }

    /// <summary>Checks the hold of this cluster in its parent, if it is a fork.</summary>
    public Task RequireOwnHoldAsync(DateTimeOffset now, CancellationToken cancellationToken) =>
        _parent?.RequireHoldAsync(Identity, now, cancellationToken) ?? Task.CompletedTask;

    /// <summary>Opens a log. A directory shows a log as it was when it was opened, so this closes it first.</summary>
    public async ValueTask<IEventLog> OpenLogAsync(string name, CancellationToken cancellationToken)
    {
        IEventLog? earlier;
        lock (_logs)
        {
            _logs.Remove(name, out earlier);
        }

        await (First.Limits.IsShared || earlier is null ? default : earlier.DisposeAsync());
        var log = await First.OpenLogAsync(name, cancellationToken);
        lock (_logs)
        {
            return _logs[name] = log;
        }
    }

    public async ValueTask DisposeAsync()
    {
        await (_parent?.DisposeAsync() ?? default);
        await (_data?.DisposeAsync() ?? default);
        await First.DisposeAsync();
    }
}
