using Serilog.Events;

namespace Tansu.Host.Network;

/// <content>The timer that closes idle, stalled and slow connections.</content>
internal sealed partial class Connection
{
    private TimeSpan LookAgain => Shorter(_options.IdleTimeout, Shorter(_options.StallTimeout, Shorter(_options.SlowClientTimeout, _options.ShortageTimeout)));

    private ITimer StartIdleTimer()
    {
        ITimer? timer = null;
        timer = _options.TimeProvider.CreateTimer(
            _ =>
            {
                if (UntilLate() is { } left)
                {
                    timer!.Change(left, Timeout.InfiniteTimeSpan);
                }
                else
                {
                    CloseLate();
                }
            },
            null,
            Timeout.InfiniteTimeSpan,
            Timeout.InfiniteTimeSpan);

        // Start the timer only now that its callback can find it.
        timer.Change(LookAgain, Timeout.InfiniteTimeSpan);
        return timer;
    }

    /// <summary>The time until the next check; null if the connection is to be closed.</summary>
    private TimeSpan? UntilLate()
    {
        var left = LookAgain;
        if (_tls is not null)
        {
            left = Shorter(left, UntilLate(_tls));
            if (left <= TimeSpan.Zero || _tls.IsInHandshake)
            {
                return left > TimeSpan.Zero ? left : null;
            }
        }

        if (_info.Login is { IsDone: false })
        {
            left = Shorter(left, _options.LoginTimeout - Since(ref _openedAt));
            if (left <= TimeSpan.Zero)
            {
                _complaints.Write(
                    LogEventLevel.Warning,
                    "Closing the connection from {RemoteAddress}: its client has not logged in within {AllowedMs} ms",
                    _info.RemoteAddress,
                    (long)_options.LoginTimeout.TotalMilliseconds);
                return null;
            }
        }

        if (_sender.IsSending)
        {
            var allowed = _processor.IsShortOfMemory ? Shorter(_options.SlowClientTimeout, _options.ShortageTimeout) : _options.SlowClientTimeout;
            left = Shorter(left, allowed - Since(ref _lastTaken));
            if (left <= TimeSpan.Zero)
            {
                IsTooSlow = true;
                _complaints.Write(
                    LogEventLevel.Warning,
                    "Closing the connection from {RemoteAddress}: it does not take its replies ({AllowedMs} ms are allowed)",
                    _info.RemoteAddress,
                    (long)allowed.TotalMilliseconds);
                return null;
            }
        }

        if (_reader.IsStarved)
        {
            var allowed = Budget.HasWaiters ? Shorter(_options.StallTimeout, _options.ShortageTimeout) : _options.StallTimeout;
            left = Shorter(left, allowed - Since(ref _lastProgress));
        }

        if (_reader.WaitsForMemory)
        {
            left = Shorter(left, _options.StallTimeout - Since(ref _lastProgress));
            if (left <= TimeSpan.Zero)
            {
                // The client has given the request up long ago, and other clients wait behind it.
                _complaints.Write(
                    LogEventLevel.Warning,
                    "Closing the connection from {RemoteAddress}: its request has waited for {AllowedMs} ms for memory that others hold",
                    _info.RemoteAddress,
                    (long)_options.StallTimeout.TotalMilliseconds);
                return null;
            }
        }

        // A connection with a request in progress is not idle: the client waits for the broker.
        if (_inFlight.Requests == 0 || _sender.IsSending || _reader.IsStarved)
        {
            left = Shorter(left, _options.IdleTimeout - Since(ref _lastActivity));
        }

        if (left > TimeSpan.Zero)
        {
            return left;
        }

        _log.Debug("Connection from {RemoteAddress} is idle", _info.RemoteAddress);
        return null;
    }

    private static TimeSpan Shorter(TimeSpan one, TimeSpan other) => one < other ? one : other;

    private TimeSpan Since(ref long moment) => _options.TimeProvider.GetElapsedTime(Volatile.Read(ref moment));

    private void Touch() => TouchAt(ref _lastActivity);

    private void TouchAt(ref long moment)
    {
        var now = _options.TimeProvider.GetTimestamp();
        Volatile.Write(ref moment, now);
        Volatile.Write(ref _lastActivity, now);
    }
}
