using Amazon.Runtime;

namespace Tansu.Adapters.Stores;

/// <summary>Sends requests in a form that the server accepts.</summary>
/// <remarks>
/// Most servers accept the form that their provider documents. If a server refuses it and says what it wants instead,
/// all later requests have that form.
/// </remarks>
internal sealed class S3Form : IDisposable
{
    private readonly Lock _gate = new();
    private readonly Func<S3Provider, S3Sessions, S3Driver> _connect;
    private readonly Action<string>? _notice;
    private readonly S3Sessions _sessions;

    /// <summary>Earlier clients, which may still have requests under way.</summary>
    private readonly List<S3Driver> _replaced = [];

    private volatile S3Driver _driver;

    /// <param name="provider">The form of the first requests.</param>
    /// <param name="bucket">The bucket's name.</param>
    /// <param name="http">Runs requests for sessions, and receives a line when the form changes.</param>
    /// <param name="connect">Makes a client that sends requests of a form.</param>
    public S3Form(S3Provider provider, string bucket, S3Http http, Func<S3Provider, S3Sessions, S3Driver> connect)
    {
        _connect = connect;
        _notice = http.OnNotice;
        _sessions = new S3Sessions(http, token =>
            SendInFormAsync(driver => driver.CreateSessionAsync(new() { BucketName = bucket }, token), isPut: false));
        _driver = connect(provider, _sessions);
    }

    /// <summary>The credentials, if their source can be reloaded.</summary>
    public S3NamedCredentials? Reloadable { get; init; }

    /// <summary>
    /// Sends a request, and repeats it if the server refused its form, keys or session. A refused request has had no
    /// effect.
    /// </summary>
    /// <param name="send">Makes and sends the request; called for each attempt.</param>
    /// <param name="isPut">Whether the request carries content.</param>
    public async Task<T> SendAsync<T>(Func<S3Driver, Task<T>> send, bool isPut = false)
    {
        var session = _sessions.Token;
        try
        {
            return await SendInFormAsync(send, isPut).ConfigureAwait(false);
        }
        catch (AmazonServiceException refusal) when (session is not null && S3NamedCredentials.IsAboutKeys(refusal))
        {
            _sessions.Drop(session);
        }

        return await SendInFormAsync(send, isPut).ConfigureAwait(false);
    }

    public void Dispose()
    {
        _driver.Dispose();
        _replaced.ForEach(static driver => driver.Dispose());
        _sessions.Dispose();
    }

    private async Task<T> SendInFormAsync<T>(Func<S3Driver, Task<T>> send, bool isPut)
    {
        // The form may change twice: a server may want the bucket in the host, and then signed content as well.
        for (var driver = _driver; ; driver = _driver)
        {
            try
            {
                return await (Reloadable?.SendAsync(() => send(driver)) ?? send(driver)).ConfigureAwait(false);
            }
            catch (AmazonServiceException refusal) when (IsChangedAfter(refusal, driver, isPut))
            {
                // The new client sends the request again.
            }
        }
    }

    /// <summary>Whether a PUT was refused because its content is not signed.</summary>
    /// <remarks>
    /// Some servers only report a wrong signature. The secret key is not the reason then, because the read before any
    /// PUT would have been refused already.
    /// </remarks>
    private static bool WantsSignedPayload(AmazonServiceException refusal) =>
        refusal.ErrorCode is "XAmzContentSHA256Mismatch" or "SignatureDoesNotMatch"
        || refusal.Message.Contains("UNSIGNED-PAYLOAD", StringComparison.OrdinalIgnoreCase);

    /// <summary>
    /// Whether a PUT was refused for want of a checksum. AWS and others require one where a bucket locks new objects:
    /// <c>Content-MD5 OR x-amz-checksum- HTTP header is required …</c>.
    /// </summary>
    private static bool WantsChecksum(AmazonServiceException refusal) =>
        refusal.Message.Contains("Content-MD5", StringComparison.OrdinalIgnoreCase)
        || refusal.Message.Contains("x-amz-checksum", StringComparison.OrdinalIgnoreCase);

    /// <summary>
    /// Returns the form that a refusal asks for, and a notice about it. Null if the refusal has another reason.
    /// </summary>
    private static (S3Provider Form, string Notice)? WantedBy(AmazonServiceException refusal, S3Provider form, bool isPut)
    {
        if (!HttpStatuses.IsFinal((int)refusal.StatusCode) && !HttpStatuses.IsRedirect((int)refusal.StatusCode))
        {
            return null;
        }

        if (!form.IsVirtualHosted && !form.IsStyleGiven && S3Errors.WantsVirtualHost(refusal))
        {
            return (
                form with { IsVirtualHosted = true },
                "The S3 server rejects path-style requests; switching to virtual-hosted-style requests.");
        }

        if (!form.SignsPayloads && isPut && WantsSignedPayload(refusal))
        {
            return (
                form with { SignsPayloads = true },
                "The S3 server rejects unsigned payloads; signing payloads from now on.");
        }

        // The driver adds a checksum to a deletion of many objects. A server that names the header in its refusal of
        // that request does not support it.
        return !form.SendsChecksums && isPut && WantsChecksum(refusal)
            ? (
                form with { SendsChecksums = true },
                "The S3 server rejects uploads without a checksum; sending checksums from now on.")
            : null;
    }

    /// <summary>Whether a request was refused for its form, and the current client uses another form.</summary>
    private bool IsChangedAfter(AmazonServiceException refusal, S3Driver refused, bool isPut)
    {
        if (WantedBy(refusal, refused.Provider, isPut) is not var (form, text))
        {
            return false;
        }

        lock (_gate)
        {
            // If the client is another one already, the refusal of a concurrent request has changed the form.
            if (_driver == refused)
            {
                _replaced.Add(refused);
                _driver = _connect(form, _sessions);
                _notice?.Invoke(text);
            }
        }

        return true;
    }
}
