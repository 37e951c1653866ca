namespace Tansu.Adapters.Stores;

/// <summary>The reason why a <see cref="Transfer"/> was cancelled.</summary>
internal enum TransferStall
{
    None,

    /// <summary>The connection is probably dead, and a new one may work.</summary>
    Dropped,

    /// <summary>The request has made no progress for the request timeout.</summary>
    TimedOut,
}

/// <summary>Watches a request and its hedged copies, and cancels them when they stop making progress.</summary>
internal sealed class Transfer : IDisposable
{
    /// <summary>Fewer bytes are no progress, so that a trickle cannot keep a request alive.</summary>
    private const int ProgressBytes = 4096;

    private static readonly TimeSpan Period = TimeSpan.FromMilliseconds(250);
    private static readonly AsyncLocal<Transfer?> Ambient = new();

    private readonly Lock _lock = new();
    private readonly CancellationTokenSource _cancellation = new();
    private readonly List<WatchedConnection> _connections = [];
    private readonly TimeProvider _clock;
    private readonly TimeSpan _timeout;
    private readonly TimeSpan _dropTimeout;
    private readonly ITimer _timer;
    private long _progressAt;
    private long _movedBytes;
    private long _reportedBytes;
    private Func<Task<bool>>? _findIsLost;
    private Task<bool>? _isLost;
    private int _silentChecks;
    private volatile bool _hasEnded;

    /// <param name="slot">The request's place in its window; null for a small request.</param>
    /// <param name="timeout">The longest time without progress.</param>
    /// <param name="dropTimeout">The silence after which a pooled connection counts as dead.</param>
    /// <param name="clock">The clock.</param>
    public Transfer(TransferWindow.Slot? slot, TimeSpan timeout, TimeSpan dropTimeout, TimeProvider clock)
    {
        Slot = slot;
        _clock = clock;
        _timeout = timeout;
        _dropTimeout = dropTimeout;
        StartedAt = _progressAt = clock.GetTimestamp();
        lock (_lock)
        {
            _timer = clock.CreateTimer(static own => ((Transfer)own!).Check(), this, timeout, Timeout.InfiniteTimeSpan);
        }
    }

    /// <summary>The transfer of this asynchronous flow. The vendor's driver offers no way to pass it down.</summary>
    public static Transfer? Current
    {
        get => Ambient.Value;
        set => Ambient.Value = value;
    }

    public TransferWindow.Slot? Slot { get; set; }

    /// <summary>Whether the server needs long for the request, so that silence alone is no sign of a drop.</summary>
    public bool ExpectsSilence { get; init; }

    public long StartedAt { get; }

    public bool HasEnded => _hasEnded;

    public TransferStall Stall { get; private set; }

    public CancellationToken Token => _cancellation.Token;

    /// <summary>The time for which the request has been silent, beyond the expected time for its bytes.</summary>
    public TimeSpan ServerTime => (Period * _silentChecks) - ExpectedDuration;

    private TimeSpan ExpectedDuration => Slot?.EstimateDuration() ?? TimeSpan.Zero;

    /// <summary>Whether the link is still carrying the request, so that a hedged copy would only slow it.</summary>
    public bool IsInTransit()
    {
        lock (_lock)
        {
            var expected = ExpectedDuration;
            return (Measure().IsSending && _movedBytes > 0 && _clock.GetElapsedTime(_progressAt) < 4 * Period)
                || (expected > Period && _clock.GetElapsedTime(StartedAt) < 2 * expected);
        }
    }

    /// <summary>Starts to poll a connection that carries the request.</summary>
    public void Watch(WatchedConnection connection)
    {
        lock (_lock)
        {
            if (!_hasEnded)
            {
                _connections.Add(connection);
                StartChecks();
            }
        }
    }

    /// <summary>Starts to poll a request whose driver hides its socket. See <see cref="Report"/>.</summary>
    /// <param name="findIsLost">Asks the server whether an overdue request was lost; null if it cannot say.</param>
    public void Watch(Func<Task<bool>>? findIsLost)
    {
        lock (_lock)
        {
            _findIsLost = findIsLost;
            StartChecks();
        }
    }

    /// <summary>Counts bytes that such a driver has sent or received as progress.</summary>
    public void Report(int bytes) => Interlocked.Add(ref _reportedBytes, bytes);

    /// <summary>Keeps later requests off this request's connections.</summary>
    public void RetireConnections()
    {
        lock (_lock)
        {
            foreach (var connection in _connections.Where(connection => connection.Owner == this))
            {
                connection.Retire();
            }
        }
    }

    public void Cancel() => _cancellation.Cancel();

    /// <summary>Stops watching. The token's source stays usable, since a check may be about to cancel it.</summary>
    public void Dispose()
    {
        lock (_lock)
        {
            _hasEnded = true;
            _timer.Dispose();
            _connections.Clear();
        }

        Slot?.Dispose();
    }

    private void StartChecks() => _timer.Change(_timeout < Period ? _timeout : Period, Timeout.InfiniteTimeSpan);

    private void Check()
    {
        lock (_lock)
        {
            if (_hasEnded || Stall != TransferStall.None)
            {
                return;
            }

            _silentChecks++;
            Stall = FindStall();
            if (Stall == TransferStall.None)
            {
                _timer.Change(Period, Timeout.InfiniteTimeSpan);
                return;
            }
        }

        Cancel();
    }

    private TransferStall FindStall()
    {
        var (_, isPooled, isUnacknowledged) = Measure();

        // A proxy acknowledges bytes long before it has forwarded them, so silence is normal for the expected duration.
        var expected = isUnacknowledged ? TimeSpan.Zero : ExpectedDuration;
        var age = _clock.GetElapsedTime(StartedAt);
        if (_clock.GetElapsedTime(_progressAt) >= _timeout && age >= _timeout + (2 * expected))
        {
            return TransferStall.TimedOut;
        }

        // Count checks instead of time, so that a pause of this process is not blamed on the connection.
        var isOverdue = Period * _silentChecks >= _dropTimeout && age >= 2 * expected;
        var isDropped = isOverdue && ((isPooled && !ExpectsSilence) || isUnacknowledged || IsLost());
        return isDropped ? TransferStall.Dropped : TransferStall.None;
    }

    /// <summary>Asks the server once. A later check finds its response.</summary>
    private bool IsLost() => (_isLost ??= _findIsLost?.Invoke()) is { IsCompletedSuccessfully: true, Result: true };

    /// <summary>Notes the progress of the most advanced connection, and sums up the state of all.</summary>
    private (bool IsSending, bool IsPooled, bool IsUnacknowledged) Measure()
    {
        NoteMoved(Volatile.Read(ref _reportedBytes));
        _connections.RemoveAll(connection => connection.Owner != this);
        var all = (IsSending: false, IsPooled: _connections.Count > 0, IsUnacknowledged: _connections.Count > 0);
        foreach (var connection in _connections)
        {
            var (movedBytes, isSending, isUnacknowledged) = connection.Measure();
            all.IsSending |= isSending;
            all.IsPooled &= connection.OpenedAt < StartedAt;
            all.IsUnacknowledged &= isUnacknowledged;
            NoteMoved(movedBytes);
        }

        return all;
    }

    private void NoteMoved(long movedBytes)
    {
        if (movedBytes >= _movedBytes + ProgressBytes)
        {
            _movedBytes = movedBytes;
            _progressAt = _clock.GetTimestamp();
            _silentChecks = 0;
            _isLost = null;
        }
    }
}
