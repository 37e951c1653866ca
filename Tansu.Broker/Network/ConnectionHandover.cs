using Tansu.Adapters.Threads;

namespace Tansu.Broker.Network;

/// <summary>A connection's part in the handover of a stopping broker's clients.</summary>
/// <param name="redirects">Null for a client inside the process, which cannot move.</param>
internal sealed class ConnectionHandover(Redirects? redirects)
{
    private volatile bool _hasMember;
    private bool _isCounted;

    /// <summary>Whether a group member uses the connection and has not been redirected yet.</summary>
    public bool HasMember => _hasMember;

    /// <summary>Cancelled when long polls should end, so that they can be redirected.</summary>
    public CancellationToken Begun => redirects?.IncludesAll ?? default;

    /// <summary>Whether group members are redirected already, but other requests not yet.</summary>
    public bool IsInNoticePeriod => redirects is { IncludesMembers: true } && !Begun.IsCancellationRequested;

    /// <summary>Completes when all requests are redirected, or the broker stops before that.</summary>
    public async Task WaitForNoticeEndAsync(CancellationToken stopping)
    {
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(Begun, stopping);
        await new TaskCompletionSource().Task.WaitAsync(ended.Token).Settled();
    }

    /// <summary>Returns true if a produce, fetch or transaction request must be rejected.</summary>
    public bool TryRedirect() => Count(Begun.IsCancellationRequested);

    /// <summary>Notes a group member's request, and returns true if it must be rejected.</summary>
    public bool TryRedirectMember()
    {
        var isRedirected = Count(redirects is { IncludesMembers: true });
        _hasMember = !isRedirected;
        return isRedirected;
    }

    private bool Count(bool isRedirected)
    {
        if (isRedirected && !Interlocked.Exchange(ref _isCounted, true))
        {
            redirects?.CountConnection();
        }

        return isRedirected;
    }
}
