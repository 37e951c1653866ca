using System.Net;
using Tansu.Broker.Quotas;
using Tansu.Codec;

namespace Tansu.Broker.Http;

/// <summary>The waits during which a full HTTP port may evict a connection.</summary>
internal enum HttpWait
{
    /// <summary>The connection must stay: its request is being served, or it is one of the few kept alive.</summary>
    None,

    /// <summary>A TLS client has yet to begin its first request. Starting processes can be slow.</summary>
    Handshake,

    /// <summary>The client has yet to send or read, and has no admitted request.</summary>
    Client,

    /// <summary>A failed login is being delayed.</summary>
    Login,

    /// <summary>An authenticated request is being delayed, because its user exceeds a quota.</summary>
    Quota,

    /// <summary>An authenticated request waits for a place.</summary>
    Turn,
}

/// <summary>
/// A connection's share of an HTTP port: who holds it, and what it waits for. The port may read and evict it from any
/// thread. All else belongs to the connection's current request.
/// </summary>
#pragma warning disable CA1001 // The source has no timer, and the port may evict a slot that has just ended.
internal sealed class HttpSlot(IPAddress address, TimeProvider clock)
#pragma warning restore CA1001
{
    private readonly CancellationTokenSource _evicted = new();
    private volatile HttpWait _wait;
    private long _waitingSince;
    private IDisposable? _place;

    /// <summary>The principal of the last request; the client's address if it had none.</summary>
    public string Holder { get; private set; } = address.ToString();

    /// <summary>Receives the holder of each request that asks for admission.</summary>
    public Action<string>? OnIdentified { get; init; }

    /// <summary>The current wait.</summary>
    public HttpWait Wait => _wait;

    /// <summary>The time since the current wait began.</summary>
    public TimeSpan Waited => clock.GetElapsedTime(Volatile.Read(ref _waitingSince));

    /// <summary>Whether the connection must close after its current response.</summary>
    public bool IsEvicted => _evicted.IsCancellationRequested;

    /// <summary>The timestamp of the last response before any eviction; the minimum if there was none.</summary>
    public long ServedAt { get; private set; } = long.MinValue;

    /// <summary>Whether the current request holds a place.</summary>
    public bool IsAdmitted => _place is not null;

    /// <summary>Notes the start of a wait, or with <see cref="HttpWait.None"/> its end.</summary>
    public void Begin(HttpWait wait)
    {
        Volatile.Write(ref _waitingSince, clock.GetTimestamp());
        _wait = IsAdmitted ? HttpWait.None : wait;
    }

    /// <summary>Names the sender of the current request. Anonymous clients count by their address.</summary>
    public void Identify(string? principal)
    {
        Holder = principal ?? address.ToString();
        OnIdentified?.Invoke(Holder);
    }

    /// <summary>Keeps a place until <see cref="EndRequest"/>.</summary>
    public void Admit(IDisposable place) => _place = place;

    /// <summary>Notes that a response is ready to be sent.</summary>
    public void NoteResponse() => ServedAt = IsEvicted ? ServedAt : clock.GetTimestamp();

    /// <summary>Gives back the request's place, after its response has been sent.</summary>
    public void EndRequest()
    {
        _place?.Dispose();
        _place = null;
    }

    /// <summary>Ends the waits of <see cref="DelayAsync"/> and <see cref="EnterAsync"/>.</summary>
    public void Evict() => _ = _evicted.CancelAsync();

    /// <summary>Waits for a delay, or until the slot is evicted.</summary>
    public async Task DelayAsync(HttpWait wait, Task delay, CancellationToken cancellationToken)
    {
        using var either = CancellationTokenSource.CreateLinkedTokenSource(_evicted.Token, cancellationToken);
        Begin(wait);
        await delay.WaitAsync(either.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Begin(HttpWait.None);
        cancellationToken.ThrowIfCancellationRequested();
    }

    /// <summary>Waits for one of a user's places.</summary>
    /// <exception cref="CloseConnectionException">The slot was evicted. The message is for the client.</exception>
    public async Task<IDisposable> EnterAsync(
        HttpWait wait, FairPlaces places, string user, CancellationToken cancellationToken)
    {
        using var either = CancellationTokenSource.CreateLinkedTokenSource(_evicted.Token, cancellationToken);
        Begin(wait);
        try
        {
            either.Token.ThrowIfCancellationRequested();
            return await places.EnterAsync(user, either.Token);
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            throw new CloseConnectionException(wait == HttpWait.Login
                ? "Too many logins have failed lately. Try again."
                : $"The port is full, and {Holder} has the most requests waiting. Send fewer at a time.");
        }
        finally
        {
            Begin(HttpWait.None);
        }
    }
}
