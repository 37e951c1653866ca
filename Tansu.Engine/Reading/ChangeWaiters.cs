using Tansu.Adapters.Threads;

namespace Tansu.Engine.Reading;

/// <summary>
/// Wakes requests that wait for a change. A commit wakes only requests that wait for a key that it changes, so that
/// thousands of idle clients do not slow a busy one. Safe to use from any thread.
/// </summary>
/// <typeparam name="TKey">The type of keys that can change, such as partitions.</typeparam>
public class ChangeWaiters<TKey>
    where TKey : notnull
{
    private readonly Lock _lock = new();
    private readonly Dictionary<TKey, HashSet<Waiter>> _waiters = [];

    /// <summary>
    /// Registers a request. Register first and read the state afterwards, so that no change is missed in between.
    /// </summary>
    /// <param name="keys">
    /// The keys to wait for; not copied, so leave them unchanged until the waiter is disposed.
    /// </param>
    /// <param name="isBrief">
    /// Whether the request's continuation is short. It may then run on the thread that made the change, once that one
    /// has served its own client.
    /// </param>
    public Waiter Register(IReadOnlyList<TKey> keys, bool isBrief = false)
    {
        var waiter = new Waiter(this, keys, isBrief);
        lock (_lock)
        {
            for (var index = 0; index < keys.Count; index++)
            {
                if (!_waiters.TryGetValue(keys[index], out var listening))
                {
                    _waiters.Add(keys[index], listening = []);
                }

                listening.Add(waiter);
            }
        }

        return waiter;
    }

    /// <summary>Wakes all requests, because it is unknown what has changed.</summary>
    public void WakeAll() => WakeWhere(static _ => true);

    /// <summary>Wakes all requests that wait for a key.</summary>
    public void Wake(TKey key)
    {
        lock (_lock)
        {
            if (_waiters.TryGetValue(key, out var listening))
            {
                SignalAll(listening);
            }
        }
    }

    /// <summary>Wakes all requests that wait for a matching key.</summary>
    protected void WakeWhere(Predicate<TKey> hasChanged)
    {
        lock (_lock)
        {
            foreach (var (key, listening) in _waiters)
            {
                if (hasChanged(key))
                {
                    SignalAll(listening);
                }
            }
        }
    }

    private static void SignalAll(HashSet<Waiter> listening)
    {
        foreach (var waiter in listening)
        {
            waiter.Signal();
        }
    }

    private void Unregister(Waiter waiter, IReadOnlyList<TKey> keys)
    {
        lock (_lock)
        {
            for (var index = 0; index < keys.Count; index++)
            {
                if (_waiters.TryGetValue(keys[index], out var listening) && listening.Remove(waiter) && listening.Count == 0)
                {
                    _waiters.Remove(keys[index]);
                }
            }
        }
    }

    /// <summary>A request that waits.</summary>
    public sealed class Waiter : IDisposable
    {
        private readonly ChangeWaiters<TKey> _owner;
        private readonly IReadOnlyList<TKey> _keys;
        private readonly bool _isBrief;
        private OnceSignal _signal;

        internal Waiter(ChangeWaiters<TKey> owner, IReadOnlyList<TKey> keys, bool isBrief)
        {
            _owner = owner;
            _keys = keys;
            _isBrief = isBrief;
            _signal = NewSignal();
        }

        /// <summary>Completes when one of the keys has changed since the last <see cref="Rearm"/>.</summary>
        public Task Changed => Volatile.Read(ref _signal).Task;

        /// <summary>Waits for the next change. Call this before reading the state.</summary>
        public void Rearm()
        {
            if (Changed.IsCompleted)
            {
                // Full fence: a thread that changes the state after this request has read it sees the new signal.
                Interlocked.Exchange(ref _signal, NewSignal());
            }
        }

        /// <summary>Wakes this request only.</summary>
        public void Signal()
        {
            var signal = Volatile.Read(ref _signal);
            if (!signal.TryGive())
            {
                return;
            }

            if (!_isBrief)
            {
                signal.SetResult();
            }
            else if (!ThisThread.TryPostpone(signal))
            {
                // Continue on another thread: the caller holds a lock and has other requests to wake.
                Task.Factory.StartNew(
                    static signal => ((TaskCompletionSource)signal!).SetResult(),
                    signal,
                    CancellationToken.None,
                    TaskCreationOptions.None,
                    TaskScheduler.Default);
            }
        }

        /// <summary>Unregisters the request.</summary>
        public void Dispose() => _owner.Unregister(this, _keys);

        // A brief continuation runs on the thread that gives the signal.
        private OnceSignal NewSignal() => new(_isBrief ? TaskCreationOptions.None : TaskCreationOptions.RunContinuationsAsynchronously);

        /// <summary>A signal that is claimed once, and may be given some time later.</summary>
        private sealed class OnceSignal(TaskCreationOptions options) : TaskCompletionSource(options)
        {
            private int _isGiven;

            public bool TryGive() => Interlocked.Exchange(ref _isGiven, 1) == 0;
        }
    }
}
