namespace Tansu.Broker.Network;

/// <summary>
/// The login of one connection, on a listener that requires one. Requests of a login run one after the other. The
/// connection's timer reads <see cref="IsDone"/> at any time.
/// </summary>
internal sealed class ClientLogin
{
    private volatile bool _isDone;
    private volatile bool _sendsTokens;

    /// <summary>Whether the client has logged in. Stays true while it logs in again.</summary>
    public bool IsDone => _isDone;

    /// <summary>
    /// Whether the client sends the bytes of the mechanism without a request around them, as after version 0 of
    /// SaslHandshake.
    /// </summary>
    public bool SendsTokens => _sendsTokens;

    /// <summary>The login under way; null if there is none.</summary>
    public ILoginExchange? Exchange { get; private set; }

    /// <summary>The mechanism of the finished login; null before.</summary>
    public string? Mechanism { get; private set; }

    /// <summary>The timestamp at which the session ends; null for never.</summary>
    public long? EndsAt { get; private set; }

    /// <summary>The timestamp at which the client has last begun to log in again; null if it has not.</summary>
    public long? RenewedAt { get; private set; }

    /// <summary>Called each time when the client has logged in.</summary>
    public Action? OnDone { get; set; }

    /// <summary>The user whose password the client has shown; null before that, and for a token.</summary>
    public string? StoredUser { get; set; }

    /// <summary>Closes the connection at once, without pending replies.</summary>
    public Action? Close { get; set; }

    /// <summary>Cancelled when the connection is closed.</summary>
    public CancellationToken Closed { get; set; }

    /// <summary>Begins a login.</summary>
    public void Begin(ILoginExchange exchange, bool sendsTokens, long now)
    {
        Exchange = exchange;
        RenewedAt = IsDone ? now : null;
        _sendsTokens = sendsTokens;
    }

    /// <summary>Ends a successful login.</summary>
    public void Finish(long? endsAt)
    {
        Mechanism = Exchange?.Mechanism;
        EndsAt = endsAt;
        Exchange = null;
        _sendsTokens = false;
        _isDone = true;
        OnDone?.Invoke();
    }
}
