using Tansu.Adapters.Memory;

namespace Tansu.Broker.Network;

/// <summary>
/// The stream of one connection with its reader and its sender, and the times at which bytes last moved. Any thread may
/// ask for these times, and may close the wire.
/// </summary>
#pragma warning disable CA1001 // The connection disposes the parts in order; the token source has no timer or handle.
internal sealed class Wire
#pragma warning restore CA1001
{
    private readonly ITransport _transport;
    private readonly ClientLogin? _login;
    private readonly ConnectionOptions _options;
    private readonly NetworkResources _resources;
    private readonly CancellationTokenSource _closed = new();
    private long _openedAt;
    private long _lastActivity;
    private long _lastProgress;
    private long _lastTaken;
    private volatile bool _isStopping;

    /// <summary>Takes over an accepted connection.</summary>
    public Wire(
        ITransport transport,
        ClientLogin? login,
        bool readsOutlines,
        ConnectionOptions options,
        NetworkResources resources)
    {
        (_transport, _login, _options, _resources) = (transport, login, options, resources);
        Reader = new(transport, options.MaxRequestBytes, () => Budget, Touch, () => TouchAt(ref _lastProgress))
        {
            Login = login,
            ReadsOutlines = readsOutlines,
            MaxRequestBytesBeforeLogin = options.MaxRequestBytesBeforeLogin,
        };
        Sender = new ReplySender(transport, () => TouchAt(ref _lastTaken));
        Touch();
        _lastProgress = _lastTaken = _openedAt = _lastActivity;
    }

    /// <summary>The encryption; null without TLS.</summary>
    public ITlsSession? Tls => _transport.Tls;

    /// <summary>Reads requests.</summary>
    public FrameReader Reader { get; }

    /// <summary>Sends replies.</summary>
    public ReplySender Sender { get; }

    /// <summary>Is cancelled by <see cref="Abort"/>.</summary>
    public CancellationToken Closed => _closed.Token;

    /// <summary>Whether <see cref="Stop"/> was called.</summary>
    public bool IsStopping => _isStopping;

    /// <summary>Whether the client has yet to log in.</summary>
    public bool AwaitsLogin => _login is { IsDone: false };

    /// <summary>The memory that the client's next request takes.</summary>
    public RequestBudget Budget => AwaitsLogin ? _resources.BudgetBeforeLogin : _resources.Budget;

    /// <summary>The time since the connection was accepted.</summary>
    public TimeSpan Age => Since(ref _openedAt);

    /// <summary>The time since anything has happened.</summary>
    public TimeSpan SinceActivity => Since(ref _lastActivity);

    /// <summary>The time since a request has made progress.</summary>
    public TimeSpan SinceProgress => Since(ref _lastProgress);

    /// <summary>The time since the client has taken a part of its replies.</summary>
    public TimeSpan SinceTaken => Since(ref _lastTaken);

    /// <summary>Whether an exception is one of the ways in which clients end connections, and so no error.</summary>
    public bool IsEnd(Exception error) => _transport.IsDisconnect(error)
        || error is EndOfStreamException or OperationCanceledException or ObjectDisposedException;

    /// <summary>Notes that the connection is not idle.</summary>
    public void Touch() => TouchAt(ref _lastActivity);

    /// <summary>Stops reading. Requests that were read still get their reply.</summary>
    public void Stop()
    {
        _isStopping = true;
        _transport.StopReceiving();
    }

    /// <summary>Closes the connection at once, without pending replies.</summary>
    public void Abort()
    {
        _closed.Cancel();
        _transport.Dispose();
    }

    /// <summary>Whether the client has closed the connection and everything that it sent has been read.</summary>
    public bool IsClientGone() => _transport.IsDrained;

    /// <summary>
    /// The bytes of a budget that a begun request holds, if the client has stopped sending it; else 0.
    /// </summary>
    public long StalledRequestBytes(ByteBudget budget) =>
        Reader.IsStarved && Reader.HeldBytesOf(budget) is > 0 and var bytes
        && IsSilent(ref _lastProgress, Flow.Inbound) ? bytes : 0;

    /// <summary>The bytes of the replies that the client has stopped taking; else 0.</summary>
    public long StalledReplyBytes() =>
        Sender.IsSending && IsSilent(ref _lastTaken, Flow.Outbound) ? Sender.GatheredBytes : 0;

    /// <summary>
    /// Whether no byte has moved in one direction for a while, and the client is the cause. Only the kernel can tell
    /// a slow client from a stalled one: a send may wait until a megabyte of the socket's buffer is free.
    /// </summary>
    private bool IsSilent(ref long lastProgress, Flow flow) =>
        Since(ref lastProgress) >= _options.SilenceTimeout
        && _transport.Silence(flow) >= _options.SilenceTimeout
        && !_transport.IsReady(flow);

    private TimeSpan Since(ref long moment) => _options.TimeProvider.GetElapsedTime(Volatile.Read(ref moment));

    private void TouchAt(ref long moment)
    {
        var now = _options.TimeProvider.GetTimestamp();
        Volatile.Write(ref moment, now);
        Volatile.Write(ref _lastActivity, now);
    }
}
