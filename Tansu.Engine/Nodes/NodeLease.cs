using Tansu.Adapters.Stores;
using Tansu.Adapters.Threads;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Nodes;

/// <summary>
/// Keeps this broker's node registered in the catalog, and learns of other nodes there. Reads the catalog every third
/// of a lease while other nodes are live or where reads are free, otherwise once per lease. A broker without others
/// writes nothing.
/// </summary>
internal sealed class NodeLease : IAsyncDisposable
{
    private readonly Cluster _cluster;
    private readonly NodeRegistry _registry;
    private readonly ClusterOptions _options;
    private readonly CancellationTokenSource _stopping = new();
    private readonly Task _loop;
    private readonly WakeSignal _wakeSignal;
    private int _renewals;
    private bool _hasNews;
    private bool _hasLeft;

    public NodeLease(Cluster cluster, NodeRegistry registry, ClusterOptions options)
    {
        _cluster = cluster;
        _registry = registry;
        _options = options;
        _wakeSignal = new WakeSignal(options.TimeProvider);
        _stopping.Token.Register(_wakeSignal.Wake);
        _loop = RunAsync();
    }

    /// <summary>How often this broker has begun to renew its lease.</summary>
    public int Renewals => Volatile.Read(ref _renewals);

    /// <summary>Reads the catalog, and registers this node again if that is due.</summary>
    public async Task LookAsync()
    {
        await _cluster.CatchUpCatalogAsync(_options.StoreTimeout);
        _cluster.LearnNodes();
        if (_registry.IsRegistrationDue)
        {
            await RenewAsync();
        }
    }

    /// <summary>Reads the catalog soon, because the store signals an append, or because a lease was cut.</summary>
    public void Wake()
    {
        Volatile.Write(ref _hasNews, true);
        _wakeSignal.Wake();
    }

    /// <summary>Registers this broker's address, or renews its lease.</summary>
    public static async Task<Node> RegisterAsync(
        Func<CatalogCommand, TimeSpan, Task<CatalogReply>> submit,
        NodeRegistry registry,
        ClusterOptions options)
    {
        var command = CatalogCommand.NewRegisterNode(options.AdvertisedHost, options.AdvertisedPort, registry.LeaseMs);
        return ((CatalogReply.NodeIs)await submit(command, options.StoreTimeout)).node;
    }

    /// <summary>
    /// Tells other nodes that this node has left, so that they need not wait for its lease to end.
    /// Another broker at the same address notices at its next read, and registers the node again. A second call does
    /// nothing.
    /// </summary>
    public async Task LeaveAsync(TimeSpan timeout, bool evenIfAlone)
    {
        await StopAsync();
        if (_hasLeft)
        {
            return;
        }

        _hasLeft = true;
        try
        {
            // The last read can be a lease ago, and another node may have come since.
            await _cluster.CatchUpCatalogAsync(timeout / 2);
            _cluster.LearnNodes();
            if (evenIfAlone || _registry.HasLiveOthers)
            {
                // The next broker would take the cut lease of a node that never answered for a sign of life.
                await Task.WhenAll(_registry.Unconfirmed.Append(_cluster.Self.Id).Select(
                    id => _cluster.SubmitAsync(CatalogCommand.NewDeregisterNode(id), timeout / 2)));
            }
        }
        catch (Exception failure) when (failure is TimeoutException or StoreUnavailableException or StoreRefusedException)
        {
            // Other nodes notice when the lease ends.
        }
    }

    public async Task StopAsync()
    {
        _stopping.Cancel();
        await _loop;
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        _stopping.Dispose();
    }

    /// <summary>Renews this node's lease, unless the broker stops.</summary>
    public async Task RenewAsync()
    {
        if (!_stopping.IsCancellationRequested)
        {
            Interlocked.Increment(ref _renewals);
            _cluster.LearnNodes();
            await RegisterAsync(_cluster.SubmitAsync, _registry, _options);
            _cluster.LearnNodes();
        }
    }

    /// <summary>
    /// Reads the entry that the store has signalled. Renews this node's lease only if a new node waits for an answer.
    /// If every renewal led to another one, the brokers would never stop.
    /// </summary>
    private async Task ReadNewsAsync()
    {
        await _cluster.CatchUpCatalogAsync(_options.StoreTimeout);
        _cluster.LearnNodes();
        if (_registry.IsAnswerDue)
        {
            await RenewAsync();
        }
    }

    /// <summary>Waits for a signal of the store; false if the time was up first.</summary>
    private async Task<bool> WaitForNewsAsync(TimeSpan timeout)
    {
        _wakeSignal.Reset();
        if (timeout > TimeSpan.Zero && !Volatile.Read(ref _hasNews) && !_stopping.IsCancellationRequested)
        {
            await _wakeSignal.WaitAsync(timeout);
        }

        _stopping.Token.ThrowIfCancellationRequested();
        return Interlocked.Exchange(ref _hasNews, false);
    }

    private async Task RunAsync()
    {
        await Task.Yield();
        var lookedAt = _options.TimeProvider.GetTimestamp();
        while (true)
        {
            try
            {
                var left = _registry.LookInterval - _options.TimeProvider.GetElapsedTime(lookedAt);
                if (await WaitForNewsAsync(left) && left > TimeSpan.Zero)
                {
                    await ReadNewsAsync().WaitAsync(_stopping.Token);
                    continue;
                }

                lookedAt = _options.TimeProvider.GetTimestamp();
                await LookAsync().WaitAsync(_stopping.Token);
            }
            catch (OperationCanceledException) when (_stopping.IsCancellationRequested)
            {
                return;
            }
            catch (StoreRefusedException)
            {
                // The catalog's replica has stopped for the same reason, and ends the broker.
                return;
            }
#pragma warning disable CA1031 // Try again after any failure, or the lease would end.
            catch (Exception failure)
#pragma warning restore CA1031
            {
                _options.OnNotice?.Invoke($"the nodes of the cluster are looked at later: {Failures.Describe(failure)}");
            }
        }
    }
}
