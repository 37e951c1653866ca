namespace Tansu.Broker.Network;

/// <summary>Closes a connection that is idle, stalled or slow.</summary>
internal sealed class Deadlines(
    Wire wire, ReplyQueue replies, Func<bool> isShortOfMemory, ConnectionOptions options, ConnectionLog log)
{
    private TimeSpan LookAgain => Shorter(
        Shorter(options.IdleTimeout, options.StallTimeout),
        Shorter(options.SlowClientTimeout, options.ShortageTimeout));

    /// <summary>Watches until the timer is disposed.</summary>
    public ITimer Start()
    {
        ITimer? timer = null;
        timer = options.TimeProvider.CreateTimer(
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
        if (wire.Tls is { } tls)
        {
            left = Shorter(left, UntilLate(tls));
            if (left <= TimeSpan.Zero || tls.IsInHandshake)
            {
                return left > TimeSpan.Zero ? left : null;
            }
        }

        if (wire.AwaitsLogin)
        {
            left = Shorter(left, options.LoginTimeout - wire.Age);
            if (left <= TimeSpan.Zero)
            {
                log.Closing(
                    "the client did not authenticate within {AllowedMs} ms",
                    (long)options.LoginTimeout.TotalMilliseconds);
                return null;
            }
        }

        if (wire.Sender.IsSending)
        {
            var allowed = Allowed(options.SlowClientTimeout, isShortOfMemory());
            left = Shorter(left, allowed - wire.SinceTaken);
            if (left <= TimeSpan.Zero)
            {
                log.IsTooSlow = true;
                log.Closing(
                    "the client is reading responses too slowly (timeout {AllowedMs} ms)",
                    (long)allowed.TotalMilliseconds);
                return null;
            }
        }

        if (wire.Reader.IsStarved)
        {
            var allowed = Allowed(options.StallTimeout, wire.Budget.HasWaiters);
            left = Shorter(left, allowed - wire.SinceProgress);
        }

        if (wire.Reader.WaitsForMemory)
        {
            left = Shorter(left, options.StallTimeout - wire.SinceProgress);
            if (left <= TimeSpan.Zero)
            {
                // The client has given the request up long ago, and other clients wait behind it.
                log.ClosingAmongMany(
                    "requests that timed out waiting for memory",
                    "its request timed out after waiting {AllowedMs} ms for memory",
                    (long)options.StallTimeout.TotalMilliseconds);
                return null;
            }
        }

        // A connection with a request in progress is not idle: the client waits for the broker.
        if (replies.IsEmpty || wire.Sender.IsSending || wire.Reader.IsStarved)
        {
            left = Shorter(left, options.IdleTimeout - wire.SinceActivity);
        }

        if (left > TimeSpan.Zero)
        {
            return left;
        }

        log.Debug("Connection from {RemoteAddress} is idle");
        return null;
    }

    /// <summary>
    /// Closes a connection whose time is up. An idle one ends in order, since clients of OpenSSL otherwise report an
    /// error.
    /// </summary>
    private void CloseLate()
    {
        if (wire.Tls is not { } tls || tls.WaitedForClient > TimeSpan.Zero || tls.IsInHandshake
            || wire.Sender.IsSending || wire.Reader.IsStarved || wire.Reader.WaitsForMemory)
        {
            wire.Abort();
        }
        else
        {
            wire.Stop();
        }
    }

    /// <summary>
    /// The time until a client with TLS is late: with its handshake, or with the rest of a TLS record, which holds
    /// memory.
    /// </summary>
    private TimeSpan UntilLate(ITlsSession tls)
    {
        if (tls.IsInHandshake)
        {
            var left = options.HandshakeTimeout - tls.WaitedForClient;
            if (left <= TimeSpan.Zero)
            {
                log.Closing(
                    "no TLS handshake within {AllowedMs} ms",
                    (long)options.HandshakeTimeout.TotalMilliseconds);
            }

            return left;
        }

        return options.StallTimeout - tls.WaitedForClient;
    }

    private TimeSpan Allowed(TimeSpan usual, bool isMemoryShort) =>
        isMemoryShort ? Shorter(usual, options.ShortageTimeout) : usual;

    private static TimeSpan Shorter(TimeSpan one, TimeSpan other) => one < other ? one : other;
}
