using System.Net;
using Amazon.Runtime;
using Tansu.Adapters.Threads;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Caches the keys of one source, and reloads them before they expire and after a rejection. Errors name the source.
/// </summary>
/// <param name="open">Creates the driver's credentials from scratch, which rereads their files.</param>
/// <param name="failure">Begins the error message when there are no credentials, and names the source.</param>
/// <param name="advice">The remedy.</param>
internal sealed class S3NamedCredentials(Func<AWSCredentials> open, string failure, string advice) : AWSCredentials
{
    /// <summary>The reload interval for keys without an expiry, such as those in a file.</summary>
    private static readonly TimeSpan RereadEvery = TimeSpan.FromMinutes(1);

    /// <summary>The pause after a load. Each rejection that a reload did not fix doubles it.</summary>
    private static readonly TimeSpan ShortestPause = TimeSpan.FromMilliseconds(500);

    private static readonly TimeSpan LongestPause = TimeSpan.FromSeconds(15);

    /// <summary>The time that a rejected request waits for new keys.</summary>
    private static readonly TimeSpan ReloadPatience = TimeSpan.FromSeconds(2);

    private readonly Lock _gate = new();
    private Task<ImmutableCredentials>? _loading;
    private volatile Loaded? _loaded;
    private long _answeredAt;
    private int _rejections;

    private static TimeProvider Clock => TimeProvider.System;

    /// <summary>The cached keys; null before the first load.</summary>
    private ImmutableCredentials? Keys => _loaded?.Keys;

    public override ImmutableCredentials GetCredentials() => GetCredentialsAsync().GetAwaiter().GetResult();

    public override Task<ImmutableCredentials> GetCredentialsAsync()
    {
        lock (_gate)
        {
            var now = Clock.GetUtcNow();
            var valid = _loaded is { } loaded && now < loaded.ExpiresAt ? loaded : null;
            if (valid is null || now >= valid.RenewAt)
            {
                TryStartLoad(valid is not null && _loading!.IsFaulted ? LongestPause : ShortestPause);
            }

            return valid is null ? _loading! : Task.FromResult(valid.Keys);
        }
    }

    /// <summary>Sends a request. If the server rejects its keys and the source has others, sends it again.</summary>
    public async Task<T> SendAsync<T>(Func<Task<T>> send)
    {
        var used = Keys;
        try
        {
            return await send().ConfigureAwait(false);
        }
        catch (AmazonServiceException rejection) when (used is not null && IsAboutKeys(rejection))
        {
            await ReloadAsync(used).WaitAsync(ReloadPatience, Clock).Settled();
            if (used.Equals(Keys))
            {
                throw;
            }
        }

        var result = await send().ConfigureAwait(false);
        Volatile.Write(ref _rejections, 0);
        return result;
    }

    // The response to a HEAD request has no body, so an expired token appears as a bare 400.
    public static bool IsAboutKeys(AmazonServiceException rejection) =>
        rejection.StatusCode is HttpStatusCode.Unauthorized or HttpStatusCode.Forbidden
        || rejection.ErrorCode is "ExpiredToken" or "InvalidToken" or "TokenRefreshRequired" or "BadRequest";

    private Task<ImmutableCredentials> ReloadAsync(ImmutableCredentials rejected)
    {
        lock (_gate)
        {
            var pause = ShortestPause * (Math.Pow(2, _rejections) - 1);
            if (rejected.Equals(Keys) && TryStartLoad(pause) && pause < LongestPause)
            {
                _rejections++;
            }

            return _loading!;
        }
    }

    private bool TryStartLoad(TimeSpan pause)
    {
        var isDue = _loading is null || (_loading.IsCompleted && Clock.GetElapsedTime(_answeredAt) >= pause);
        if (isDue)
        {
            // The driver blocks on files, processes and the instance's metadata service, so keep it off the pool.
            _loading = Task.Factory.StartNew(
                LoadAsync, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default).Unwrap();
        }

        return isDue;
    }

    private async Task<ImmutableCredentials> LoadAsync()
    {
        try
        {
            var source = open();
            (source as RefreshingAWSCredentials)?.ExpirationBuffer = TimeSpan.Zero;
            var keys = await source.GetCredentialsAsync().ConfigureAwait(false);
            var now = Clock.GetUtcNow();
            _loaded = source.Expiration?.ToUniversalTime() is { } end && end > now
                ? new Loaded(keys, now + ((end - now) / 2), end)
                : new Loaded(keys, now + RereadEvery, DateTimeOffset.MaxValue);
            return keys;
        }
        catch (Exception error)
        {
            throw Named(error);
        }
        finally
        {
            _answeredAt = Clock.GetTimestamp();
        }
    }

    private ObjectServerException Named(Exception error)
    {
        var reason = S3Errors.Find<OperationCanceledException>(error) is null
            ? S3Errors.OneLine((S3Errors.Find<AmazonServiceException>(error) ?? error.GetBaseException()).Message)
            : "timed out";
        return new ObjectServerException(0, IsRefusal(error) ? S3Fault.Denied : S3Fault.NotSent, $"{failure} ({reason}); {advice}.", error);
    }

    /// <summary>
    /// Whether another request would fail in the same way. False if a service was unreachable or overloaded.
    /// </summary>
    private static bool IsRefusal(Exception error)
    {
        for (var at = error; at is not null; at = at.InnerException)
        {
            if (at is HttpRequestException or IOException and not FileNotFoundException and not DirectoryNotFoundException or OperationCanceledException or TimeoutException)
            {
                return false;
            }

            if (at is AmazonServiceException answer)
            {
                return HttpStatuses.IsFinal((int)answer.StatusCode)
                    && answer.ErrorCode is not ("Throttling" or "IDPCommunicationError");
            }
        }

        return true;
    }

    private sealed record Loaded(ImmutableCredentials Keys, DateTimeOffset RenewAt, DateTimeOffset ExpiresAt);
}
