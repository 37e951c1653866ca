using Amazon.S3;
using Amazon.S3.Model;

namespace Tansu.Adapters.Stores;

/// <summary>Makes attempts to create a session until one succeeds or no retry is allowed.</summary>
internal delegate Task<CreateSessionResponse> SessionRequestRunner(
    Func<CancellationToken, Task<CreateSessionResponse>> attempt);

/// <summary>Keeps the session of a directory bucket (S3 Express), and renews it when requests use it.</summary>
/// <remarks>
/// The driver's own provider renews on a timer, whose errors abort the process, and waits without a time limit.
/// </remarks>
/// <param name="http">The store's clock, and the sender of session requests.</param>
/// <param name="create">Makes one attempt to create a session.</param>
internal sealed class S3Sessions(S3Http http, Func<CancellationToken, Task<CreateSessionResponse>> create)
    : IS3ExpressCredentialProvider
{
    /// <summary>The lifetime that AWS documents.</summary>
    private static readonly TimeSpan MaxLifetime = TimeSpan.FromMinutes(5);

    /// <summary>A session is not used this long before it expires, so that requests arrive in time.</summary>
    private static readonly TimeSpan Margin = TimeSpan.FromSeconds(15);

    /// <summary>The minimum time between two renewals while the old session is usable.</summary>
    private static readonly TimeSpan RenewalInterval = TimeSpan.FromSeconds(5);

    private readonly Lock _gate = new();
    private volatile Session? _session;
    private Task<SessionCredentials>? _renewing;
    private long _renewingSince;

    /// <summary>The token of the latest session; null if there is none, as for all other buckets.</summary>
    public string? Token => _session?.Credentials.SessionToken;

    public SessionCredentials ResolveSessionCredentials(string bucketName) =>
        throw new NotSupportedException("The store sends only asynchronous requests.");

    /// <summary>Returns a session. Callers wait only while none is usable, and then share one request.</summary>
    public Task<SessionCredentials> ResolveSessionCredentialsAsync(
        string bucketName, CancellationToken cancellationToken = default)
    {
        lock (_gate)
        {
            var age = _session is null ? TimeSpan.Zero : AgeOf(_session);
            var usable = age < _session?.Lifetime - Margin ? _session : null;
            var isDue = usable is null
                || (age >= usable.Lifetime / 2 && http.Clock.GetElapsedTime(_renewingSince) >= RenewalInterval);
            if (_renewing is null || (isDue && _renewing.IsCompleted))
            {
                _renewingSince = http.Clock.GetTimestamp();
                _renewing = RenewAsync();
            }

            // The driver does not pass on the request's token.
            return usable is null
                ? _renewing.WaitAsync(Transfer.Current?.Token ?? cancellationToken)
                : Task.FromResult(usable.Credentials);
        }
    }

    /// <summary>Drops a session that the server has rejected, unless a newer one has replaced it.</summary>
    public void Drop(string rejectedToken)
    {
        lock (_gate)
        {
            if (Token == rejectedToken)
            {
                _session = null;
            }
        }
    }

    public void Dispose() => _session = null;

    /// <summary>The monotonic clock may stop while the machine is suspended, and the wall clock may step.</summary>
    private TimeSpan AgeOf(Session session) => TimeSpan.FromTicks(Math.Max(
        http.Clock.GetElapsedTime(session.Timestamp).Ticks, (http.Clock.GetUtcNow() - session.ReceivedAt).Ticks));

    private async Task<SessionCredentials> RenewAsync()
    {
        var credentials = (await http.RunSessionRequestAsync(create).ConfigureAwait(false)).Credentials;
        if (credentials is not { SessionToken: not null, AccessKeyId: not null, SecretAccessKey: not null })
        {
            throw new ObjectServerException(
                0, S3Fault.NotSent, "the response to CreateSession has no session; check the endpoint.", null);
        }

        // The expiry is a time of the store's clock, which may differ from this machine's.
        var stated = credentials.Expiration?.ToUniversalTime() - http.StoreTime.UtcDateTime;
        var lifetime = stated < MaxLifetime ? stated.Value : MaxLifetime;
        lock (_gate)
        {
            _session = new Session(credentials, http.Clock.GetUtcNow(), http.Clock.GetTimestamp(), lifetime);
        }

        return credentials;
    }

    private sealed record Session(
        SessionCredentials Credentials, DateTimeOffset ReceivedAt, long Timestamp, TimeSpan Lifetime);
}
