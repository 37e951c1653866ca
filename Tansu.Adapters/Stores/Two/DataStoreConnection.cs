using System.Buffers;
using System.Runtime.CompilerServices;
using Tansu.Adapters.Threads;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Opens a data store when it is first needed, so that a broker can start while it is away. No request reaches the
/// store before its label has shown that it is the cluster's. Safe to use from any thread.
/// </summary>
/// <param name="openAsync">Opens the store. A call that has failed is repeated with the next request.</param>
/// <param name="timeProvider">The clock.</param>
public sealed class DataStoreConnection(Func<CancellationToken, Task<IStore>> openAsync, TimeProvider timeProvider)
    : IBlobStore, IAsyncDisposable
{
    private readonly Lock _gate = new();
    private readonly CancellationTokenSource _closing = new();
    private readonly TaskCompletionSource _failure = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile IStore? _store;
    private Task<IBlobStore>? _connecting;
    private string? _owner;

    /// <summary>The kind and place of the store, without secrets.</summary>
    public string Description => _store?.Description ?? Attached?.Place ?? "(not opened)";

    /// <summary>The requests for objects so far.</summary>
    public StoreMeasures Measures { get; } = new(timeProvider);

    /// <summary>The requests that an object store charges for; null for another store, and before it is open.</summary>
    public S3Requests? Requests => _store?.Requests;

    /// <inheritdoc cref="IStore.Buckets"/>
    public IEnumerable<BucketPolicies> Buckets => _store?.Buckets ?? [];

    /// <summary>Faults if the store is not the cluster's, or another broker has taken its directory.</summary>
    public Task Failure => _failure.Task;

    internal TimeProvider Clock { get; } = timeProvider;

    /// <summary>The data store as the catalog names it, or has to name it; null until that is known.</summary>
    internal (Guid Id, string Place)? Attached { get; private set; }

    /// <summary>Opens the data store of a URL (<c>--data-store</c>).</summary>
    /// <exception cref="StoreRefusedException">The store refuses. The message names the flag.</exception>
    public static async Task<IStore> OpenAsync(
        string url, StoreOptions options, CancellationToken cancellationToken, StoreOpener? open = null)
    {
        try
        {
            return await (open ?? StoreUrl.OpenAsync)(url, options with { MayBeEmpty = true }, cancellationToken);
        }
        catch (StoreRefusedException refused)
        {
            throw new StoreRefusedException($"--data-store: {refused.Message}", refused);
        }
    }

    /// <summary>Makes the refusal of a broker or a check that has not been given the cluster's data store.</summary>
    internal static StoreRefusedException NotGiven(string place) => new(
        $"this cluster keeps its records in a data store ({place}): specify it with --data-store.");

    /// <inheritdoc/>
    public async ValueTask PutAsync(string name, ReadOnlySequence<byte> content, CancellationToken cancellationToken) =>
        await (await ConnectAsync(cancellationToken)).PutAsync(name, content, cancellationToken);

    /// <inheritdoc/>
    public async ValueTask ReadAsync(
        string name, long position, Memory<byte> destination, CancellationToken cancellationToken) =>
        await (await ConnectAsync(cancellationToken)).ReadAsync(name, position, destination, cancellationToken);

    /// <inheritdoc/>
    public async ValueTask DeleteAsync(IReadOnlyList<string> names, CancellationToken cancellationToken) =>
        await (await ConnectAsync(cancellationToken)).DeleteAsync(names, cancellationToken);

    /// <inheritdoc/>
    public async IAsyncEnumerable<BlobInfo> ListAsync(
        string prefix, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        await foreach (var found in (await ConnectAsync(cancellationToken)).ListAsync(prefix, cancellationToken))
        {
            yield return found;
        }
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        if (_closing.IsCancellationRequested)
        {
            return;
        }

        await _closing.CancelAsync();
        await (_connecting ?? Task.CompletedTask).Settled();
        await (_store?.DisposeAsync() ?? default);
        _closing.Dispose();
    }

    /// <summary>Says which store is the right one. Call this before any request.</summary>
    /// <param name="owner">The name of the cluster.</param>
    /// <param name="attached">The catalog's data store; null to label an empty store as the cluster's.</param>
    internal void Expect(string owner, (Guid Id, string Place)? attached) => (_owner, Attached) = (owner, attached);

    /// <summary>Opens the store and checks its label, unless that has succeeded before.</summary>
    /// <exception cref="StoreRefusedException">The store refuses, or is not the cluster's.</exception>
    /// <exception cref="StoreUnavailableException">The store does not answer now.</exception>
    internal Task<IBlobStore> ConnectAsync(CancellationToken cancellationToken)
    {
        lock (_gate)
        {
            if (_connecting is null or { IsFaulted: true })
            {
                _connecting = OpenMeasuredAsync(_closing.Token);
            }

            return _connecting.WaitAsync(cancellationToken);
        }
    }

    /// <summary>Whether the store has no label, and so may be empty.</summary>
    internal async Task<bool> IsUnlabelledAsync(CancellationToken cancellationToken) =>
        await (_store ??= await openAsync(cancellationToken)).FindClusterAsync(cancellationToken) is null;

    /// <summary>Labels a store without a label as the expected one, in place of a store that is lost.</summary>
    internal async Task AdoptAsync(CancellationToken cancellationToken) =>
        await (_store ??= await openAsync(cancellationToken)).GetOrCreateClusterAsync(
            new DataStoreLabel(Attached!.Value.Id, _owner!).Encode(), cancellationToken);

    private async Task<IBlobStore> OpenMeasuredAsync(CancellationToken cancellationToken)
    {
        try
        {
            return new MeasuredBlobs(await OpenCheckedAsync(cancellationToken), Measures);
        }
        catch (Exception failure) when (failure is StoreUnavailableException or StoreRefusedException)
        {
            Measures.CountFailedOpen(failure);
            throw;
        }
    }

    private async Task<IBlobStore> OpenCheckedAsync(CancellationToken cancellationToken)
    {
        // The caller holds the lock.
        await Task.Yield();
        var owner = _owner ?? throw new InvalidOperationException("the right data store is not known yet");
        var store = _store ??= await openAsync(cancellationToken);
        var stored = Attached is null
            ? (await store.GetOrCreateClusterAsync(new DataStoreLabel(RandomGuid.Next(), owner).Encode(), cancellationToken)).ToArray()
            : await store.FindClusterAsync(cancellationToken);
        var label = DataStoreLabel.Decode(stored);
        var problem = stored is null ? "is empty, or has lost its label (see \"Recovering a lost data store\" in "
            + "docs/guides/tiered-storage.md)"
            : label is null ? "holds the logs of a cluster"
            : label.Owner != owner ? $"belongs to {label.Owner}"
            : Attached is { } attached && label.Id != attached.Id ? "is not the one that this cluster uses"
            : null;
        if (problem is not null)
        {
            var remedy = Attached is null ? "an empty location" : $"this cluster's data store ({Attached?.Place})";
            var refusal = new StoreRefusedException(
                $"the data store {store.Description} {problem}. Set --data-store to {remedy}.");
            _failure.TrySetException(refusal);
            throw refusal;
        }

        Attached ??= (label!.Id, store.Description);
        _ = store.Lost?.ContinueWith(_failure.TrySetFromTask, TaskScheduler.Default);
        return store.Blobs;
    }
}
