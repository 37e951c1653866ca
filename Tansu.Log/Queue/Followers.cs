using Tansu.Adapters.Threads;

namespace Tansu.Log;

/// <summary>
/// Counts those who follow other brokers' entries, and says when to poll the log for them. Any thread may call
/// <see cref="Add"/> and <see cref="Poke"/>; only the loop calls the rest.
/// </summary>
/// <param name="options">The polling intervals.</param>
/// <param name="wake">Wakes the loop.</param>
internal sealed class Followers(ReplicaOptions options, Action wake)
{
    private int _count;
    private volatile bool _isPoked;
    private volatile bool _wasFollowed;
    private TimeSpan _interval = options.FirstPoll;

    public IDisposable Add()
    {
        _wasFollowed = true;
        if (options.IsShared && Interlocked.Increment(ref _count) == 1)
        {
            wake();
        }

        return new Following(this);
    }

    /// <summary>Whether there has been a follower since the last call.</summary>
    public bool TakeWasFollowed()
    {
        (var wasFollowed, _wasFollowed) = (_wasFollowed, false);
        return wasFollowed || Volatile.Read(ref _count) > 0;
    }

    public void Poke()
    {
        if (!_isPoked)
        {
            _isPoked = true;
            if (Volatile.Read(ref _count) > 0)
            {
                wake();
            }
        }
    }

    /// <summary>
    /// The time until the next poll; <see cref="Timeout.InfiniteTimeSpan"/> while there are no followers.
    /// </summary>
    /// <param name="confirmedAt">The timestamp at which the log's end was last seen.</param>
    /// <param name="isPushed">Whether the writer pushes its entries, so that only a new writer is to be found.</param>
    public TimeSpan UntilPoll(long confirmedAt, bool isPushed = false)
    {
        if (Volatile.Read(ref _count) == 0)
        {
            return Timeout.InfiniteTimeSpan;
        }

        var left = (isPushed ? options.MaxPoll : _interval) - options.TimeProvider.GetElapsedTime(confirmedAt);
        if ((!_isPoked || isPushed) && left > TimeSpan.Zero)
        {
            return left;
        }

        _isPoked = false;
        return TimeSpan.Zero;
    }

    /// <summary>
    /// Sets the next polling interval: short after new entries, since more may follow soon, and longer after each poll
    /// without any.
    /// </summary>
    public void Polled(bool foundSomething)
    {
        var doubled = _interval * 2;
        _interval = foundSomething ? options.FirstPoll : doubled < options.MaxPoll ? doubled : options.MaxPoll;
    }

    /// <summary>Sets the polling interval after a commit. Only brokers without a link need frequent polls.</summary>
    public void Committed(bool hasCompany) => _interval = hasCompany ? options.FirstPoll : options.MaxPoll;

    private void Remove()
    {
        if (options.IsShared)
        {
            var left = Interlocked.Decrement(ref _count);
            Invariant.Require(left >= 0, "a follower leaves once");
        }
    }

    private sealed class Following(Followers owner) : IDisposable
    {
        private int _isDisposed;

        public void Dispose()
        {
            if (Interlocked.Exchange(ref _isDisposed, 1) == 0)
            {
                owner.Remove();
            }
        }
    }
}
