using Tansu.Broker.Network;

namespace Tansu.Host.Network;

/// <summary>Runs one set of <see cref="ReceiverThreads"/> for as long as any listener of a broker needs it.</summary>
internal sealed class SharedReceivers
{
    private readonly HashSet<IAcceptor> _users = [];
    private ReceiverThreads? _threads;

    /// <summary>Returns the threads, starting them on first use; null on a system without them.</summary>
    public ReceiverThreads? Acquire(IAcceptor user)
    {
        // Use as many threads as the pool, which includes one for each log whose appends block a thread
        // (BlockedWorkers).
        ThreadPool.GetMinThreads(out var workers, out _);
        _users.Add(user);
        return _threads ??= ReceiverThreads.TryStart(workers);
    }

    /// <summary>Stops the threads after their last user, whose connections must be closed by then.</summary>
    public void Release(IAcceptor user)
    {
        if (_users.Remove(user) && _users.Count == 0)
        {
            _threads?.Dispose();
        }
    }
}
