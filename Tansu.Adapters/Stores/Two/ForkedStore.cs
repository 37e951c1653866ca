using System.Buffers;
using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Codec.Storage;
using Tansu.Log;

namespace Tansu.Engine.Restoring;

/// <summary>
/// The store of a fork, which reads its parent's objects as well. It writes, lists and deletes only its own, so the
/// parent never changes. Disposing this store disposes both.
/// </summary>
internal sealed class ForkedStore(IStore own, SourceStore parent, ClusterObject identity)
    : IStore, ILogSignal, IBlobStore
{
    private static readonly TimeSpan LookEvery = TimeSpan.FromMinutes(1);

    private readonly TaskCompletionSource _closed = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public string Description => $"{own.Description}, a fork of {parent.First.Description}";

    public StoreLimits Limits { get; } =
        own.Limits with { ReadAheadBytes = Math.Max(own.Limits.ReadAheadBytes, parent.First.Limits.ReadAheadBytes) };

    public IBlobStore Blobs => this;

    public IBlobStore? Marks => own.Marks;

    /// <summary>Joins a store with its parent if it holds a fork.</summary>
    /// <exception cref="StoreRefusedException">The parent cannot be opened, or the fork has ended.</exception>
    public static async Task<IStore> JoinAsync(
        IStore store, ClusterObject identity, StoreOpener open, TimeProvider clock, CancellationToken cancellationToken)
    {
        if (identity.ParentUrl.Length == 0)
        {
            return store;
        }

        if (store is TwoStores)
        {
            throw new StoreRefusedException("this cluster is a fork, which has one store: leave --data-store out.");
        }

        var parent = await SourceStore.OpenParentAsync(identity, open, cancellationToken);
        try
        {
            await parent.RequireHoldAsync(identity, clock.GetUtcNow(), cancellationToken);
            return new ForkedStore(store, parent, identity);
        }
        catch
        {
            await parent.DisposeAsync();
            throw;
        }
    }

    /// <summary>
    /// Fails with <see cref="StoreRefusedException"/> once the fork has ended, unless it is closed before.
    /// </summary>
    public async Task WatchAsync(TimeProvider clock)
    {
        while (true)
        {
            await _closed.Task.WaitAsync(LookEvery, clock).Settled();
            if (_closed.Task.IsCompleted)
            {
                return;
            }

            try
            {
                await parent.RequireHoldAsync(identity, clock.GetUtcNow(), CancellationToken.None);
            }
            catch (Exception failure) when (failure is StoreUnavailableException or ObjectDisposedException)
            {
                // Readers of the parent's objects report a store that is away.
            }
        }
    }

    /// <summary>Closes only the parent, for a caller that has opened the fork's own store.</summary>
    public ValueTask CloseParentAsync() => _closed.TrySetResult() ? parent.DisposeAsync() : default;

    public ValueTask<byte[]?> FindClusterAsync(CancellationToken cancellationToken) =>
        own.FindClusterAsync(cancellationToken);

    public ValueTask<IEventLog> OpenLogAsync(string name, CancellationToken cancellationToken) =>
        own.OpenLogAsync(name, cancellationToken);

    public ValueTask<ReadOnlyMemory<byte>> GetOrCreateClusterAsync(
        ReadOnlyMemory<byte> proposed, CancellationToken cancellationToken) =>
        own.GetOrCreateClusterAsync(proposed, cancellationToken);

    public IDisposable Subscribe(Action<string> onAppended, Func<int>? linked = null) =>
        (own as ILogSignal)?.Subscribe(onAppended, linked) ?? NoSubscription.Instance;

    public ValueTask PutAsync(string name, ReadOnlySequence<byte> content, CancellationToken cancellationToken) =>
        own.Blobs.PutAsync(name, content, cancellationToken);

    public async ValueTask ReadAsync(
        string name, long position, Memory<byte> destination, CancellationToken cancellationToken)
    {
        // The time in a name saves a request in vain. The fork's first objects may be as old as the parent's last.
        if (DataObjectName.TimeOf(name) is > 0 and var namedAtMs && namedAtMs <= identity.NewestParentObjectMs)
        {
            try
            {
                await parent.Blobs.ReadAsync(name, position, destination, cancellationToken);
                return;
            }
            catch (BlobMissingException)
            {
                // The fork's own store has the object, or reports it as missing.
            }
        }

        await own.Blobs.ReadAsync(name, position, destination, cancellationToken);
    }

    public ValueTask DeleteAsync(IReadOnlyList<string> names, CancellationToken cancellationToken) =>
        own.Blobs.DeleteAsync(names, cancellationToken);

    public IAsyncEnumerable<BlobInfo> ListAsync(string prefix, CancellationToken cancellationToken) =>
        own.Blobs.ListAsync(prefix, cancellationToken);

    public async ValueTask DisposeAsync()
    {
        await CloseParentAsync();
        await own.DisposeAsync();
    }
}
