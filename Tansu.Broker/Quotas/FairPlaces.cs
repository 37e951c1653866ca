namespace Tansu.Broker.Quotas;

/// <summary>
/// Limits work in flight, and shares the limit among users. A free place goes to the waiting user who holds the fewest,
/// and users with equally many take turns. Safe for any thread.
/// </summary>
/// <param name="places">The places that any user may take.</param>
/// <param name="spare">Further places, for users who hold less than half of this number.</param>
internal sealed class FairPlaces(int places, int spare = 0)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<string, User> _users = new(StringComparer.Ordinal);
    private readonly List<User> _waiting = [];
    private int _heldCount;

    /// <summary>The most places of one user.</summary>
    public int MaxPerUser { get; init; } = int.MaxValue;

    /// <summary>Whether a user holds a place or waits for one.</summary>
    public bool Has(string name)
    {
        lock (_lock)
        {
            return _users.ContainsKey(name);
        }
    }

    /// <summary>Takes a place until the result is disposed; null if the user would have to wait.</summary>
    public IDisposable? TryEnter(string name)
    {
        lock (_lock)
        {
            var user = _users.GetValueOrDefault(name) ?? new User(name);
            return MayEnter(user) ? Grant(_users[name] = user) : null;
        }
    }

    /// <summary>Waits for a place, and holds it until the result is disposed.</summary>
    /// <exception cref="OperationCanceledException">The token was cancelled first.</exception>
    public async Task<IDisposable> EnterAsync(string name, CancellationToken cancellationToken)
    {
        User user;
        LinkedListNode<TaskCompletionSource<IDisposable>> waiter;
        lock (_lock)
        {
            user = _users[name] = _users.GetValueOrDefault(name) ?? new User(name);
            if (MayEnter(user))
            {
                return Grant(user);
            }

            waiter = user.Waiters.AddLast(
                new TaskCompletionSource<IDisposable>(TaskCreationOptions.RunContinuationsAsynchronously));
            if (user.Waiters.Count == 1)
            {
                _waiting.Add(user);
            }
        }

        using var registration = cancellationToken.Register(() => Cancel(user, waiter, cancellationToken));
        return await waiter.Value.Task.ConfigureAwait(false);
    }

    private bool MayEnter(User user) => user.HeldCount < MaxPerUser
        && (_heldCount < places || (_heldCount - places < spare && user.HeldCount < spare / 2));

    private Place Grant(User user)
    {
        _heldCount++;
        user.HeldCount++;
        return new Place(this, user);
    }

    private void Cancel(User user, LinkedListNode<TaskCompletionSource<IDisposable>> waiter, CancellationToken token)
    {
        lock (_lock)
        {
            if (waiter.Value.TrySetCanceled(token))
            {
                user.Waiters.Remove(waiter);
                Tidy(user);
            }
        }
    }

    private void Leave(User user)
    {
        lock (_lock)
        {
            _heldCount--;
            user.HeldCount--;
            while (_waiting.Where(MayEnter).MinBy(static one => one.HeldCount) is { } next)
            {
                var waiter = next.Waiters.First!.Value;
                next.Waiters.RemoveFirst();
                waiter.SetResult(Grant(next));
                _waiting.Remove(next);
                if (next.Waiters.Count > 0)
                {
                    _waiting.Add(next);
                }
            }

            Tidy(user);
        }
    }

    private void Tidy(User user)
    {
        if (user.Waiters.Count == 0)
        {
            _waiting.Remove(user);
            if (user.HeldCount == 0)
            {
                _users.Remove(user.Name);
            }
        }
    }

    private sealed class User(string name)
    {
        public string Name => name;

        public int HeldCount { get; set; }

        public LinkedList<TaskCompletionSource<IDisposable>> Waiters { get; } = [];
    }

    private sealed class Place(FairPlaces owner, User user) : IDisposable
    {
        private int _hasLeft;

        public void Dispose()
        {
            if (Interlocked.Exchange(ref _hasLeft, 1) == 0)
            {
                owner.Leave(user);
            }
        }
    }
}
