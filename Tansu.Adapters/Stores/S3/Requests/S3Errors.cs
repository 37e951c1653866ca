using System.Net;
using System.Security.Authentication;
using Amazon.Runtime;
using Amazon.S3;

namespace Tansu.Adapters.Stores;

/// <summary>The meaning of a failed request for the caller.</summary>
internal enum S3Fault
{
    /// <summary>The request may have been carried out: a non-final status, a lost connection, a timeout.</summary>
    Unsure = 0,

    /// <summary>
    /// The server wants fewer requests, or fewer writes of one object (429, SlowDown). The request may have been
    /// carried out, as with <see cref="Unsure"/>.
    /// </summary>
    TooMany,

    /// <summary>The object does not exist.</summary>
    NoKey,

    /// <summary>The condition did not hold (412), so the server wrote nothing.</summary>
    ConditionFailed,

    /// <summary>
    /// Another conditional write was under way (409). The server wrote nothing, and the caller should try again.
    /// </summary>
    AskAgain,

    /// <summary>The range begins beyond the object's end (416).</summary>
    NoRange,

    /// <summary>The server rejected the request for good (<see cref="HttpStatuses"/>), so it had no effect.</summary>
    Denied,

    /// <summary>No connection could be made, so the request was certainly not carried out.</summary>
    NotSent,

    /// <summary>The server does not support the request (501).</summary>
    NotImplemented,
}

/// <summary>Translates the driver's errors into the exceptions of <see cref="IStore"/>.</summary>
internal static class S3Errors
{
    /// <summary>Returns the meaning of an error for its request.</summary>
    public static S3Fault Classify(Exception error)
    {
        if (Find<ObjectServerException>(error) is { } known)
        {
            return known.Fault;
        }

        if (Find<AmazonServiceException>(error) is { StatusCode: not 0 } answer)
        {
            return (int)answer.StatusCode switch
            {
                404 when answer.ErrorCode == "NoSuchBucket" => S3Fault.Denied,

                // A 404 without the store's own code comes from a proxy, which knows nothing of the store's objects.
                404 when answer.ErrorCode is null or "" or "NotFound" => S3Fault.Unsure,
                404 => S3Fault.NoKey,
                _ when answer.ErrorCode is "SlowDown" or "Throttling" or "ThrottlingException" or "TooManyRequestsException" or "RequestLimitExceeded"
                    or "BandwidthLimitExceeded" or "KMS.ThrottlingException" => S3Fault.TooMany,

                // With a 400, a part of the request came too late or damaged.
                _ when answer.ErrorCode is "RequestTimeout" or "BadDigest" or "XAmzContentChecksumMismatch"
                    or "IncompleteBody" or "ConnectionClosedByRequester" or "ClientDisconnected" => S3Fault.Unsure,
                429 => S3Fault.TooMany,
                409 => S3Fault.AskAgain,
                412 => S3Fault.ConditionFailed,
                416 => S3Fault.NoRange,
                501 => S3Fault.NotImplemented,
                _ when IsFull(answer) => S3Fault.Denied,
                var status when HttpStatuses.IsFinal(status) || HttpStatuses.IsRedirect(status) => S3Fault.Denied,
                _ => S3Fault.Unsure,
            };
        }

        if (Find<ConnectionRetiredException>(error) is not null)
        {
            return S3Fault.NotSent;
        }

        return Find<HttpRequestException>(error)?.HttpRequestError is HttpRequestError.ConnectionError
            or HttpRequestError.NameResolutionError
            or HttpRequestError.SecureConnectionError
            or HttpRequestError.ProxyTunnelError
            ? S3Fault.NotSent
            : S3Fault.Unsure;
    }

    /// <summary>Decides whether a request that is safe to repeat is worth a retry.</summary>
    public static RetryVerdict Judge(Exception error) => error switch
    {
        ConnectionDroppedException => RetryVerdict.Dropped,
        ObjectServerException { IsOwnConflict: true } => RetryVerdict.Response,
        StoreException or ObjectDisposedException => RetryVerdict.Final,
        _ when StoreFailure.Of(error) is { Cause: FailureCause.Timeout, Status: null } => RetryVerdict.Final,
        _ => Classify(error) switch
        {
            S3Fault.Unsure or S3Fault.TooMany or S3Fault.NotSent => RetryVerdict.Transient,
            S3Fault.Denied or S3Fault.NotImplemented => RetryVerdict.Final,
            _ => RetryVerdict.Response,
        },
    };

    /// <summary>
    /// A deletion of many objects succeeds as a request, and lists the keys that it has left. Returns the error that
    /// deleting one of them alone would have had, preferring a lasting one; null if all objects are gone.
    /// </summary>
    public static AmazonS3Exception? OfKeys(DeleteObjectsException some) => some.Response.DeleteErrors
        .Where(static one => one.Code != "NoSuchKey")
        .Select(one => new AmazonS3Exception($"{one.Key}: {one.Message}", some)
        {
            ErrorCode = one.Code,
            RequestId = some.Response.ResponseMetadata?.RequestId,
            StatusCode = one.Code switch
            {
                "SlowDown" or "ServiceUnavailable" => HttpStatusCode.ServiceUnavailable,
                "InternalError" => HttpStatusCode.InternalServerError,
                "AccessDenied" => HttpStatusCode.Forbidden,
                _ => HttpStatusCode.BadRequest,
            },
        })
        .MinBy(static error => Judge(error) == RetryVerdict.Transient);

    /// <summary>Returns the keys that a deletion has left for a transient reason; null after other errors.</summary>
    public static List<string>? FindKeysToResend(Exception error) =>
        Find<DeleteObjectsException>(error) is { } some && Judge(error) == RetryVerdict.Transient
            ? [.. some.Response.DeleteErrors.Select(static one => one.Key)]
            : null;

    /// <summary>
    /// Whether a request for an object's length found no object. Responses to such requests have no body, and so no
    /// error code.
    /// </summary>
    public static bool IsNoKeyWithoutBody(Exception error) =>
        Find<AmazonServiceException>(error) is { StatusCode: HttpStatusCode.NotFound, ErrorCode: not "NoSuchBucket" }
        || Find<ObjectServerException>(error) is { Fault: S3Fault.NoKey };

    /// <summary>Whether the server answered with a 5xx.</summary>
    public static bool IsServersFault(Exception error) => Find<AmazonServiceException>(error) is { StatusCode: >= HttpStatusCode.InternalServerError }
        || Find<ObjectServerException>(error) is { Status: >= 500 };

    /// <summary>
    /// Makes the exception for a request that failed while the broker runs. The caller tries again later.
    /// </summary>
    /// <param name="what">The operation and the key.</param>
    /// <param name="settings">The location of the objects.</param>
    /// <param name="error">The driver's error.</param>
    public static StoreUnavailableException Unavailable(string what, ObjectPlace settings, Exception error) =>
        new($"{what} failed: {Describe(settings, error).TrimEnd('.')}", error)
        {
            IsDenial = Classify(error) is S3Fault.Denied or S3Fault.NotImplemented,
            IsFull = Find<AmazonServiceException>(error) is { } answer && IsFull(answer),
        };

    /// <summary>
    /// Makes the exception for a store's first request. Errors that do not go away by themselves become refusals.
    /// </summary>
    public static Exception AtOpen(ObjectPlace settings, Exception error)
    {
        var isRefusal = Classify(error) is S3Fault.Denied or S3Fault.NotImplemented or S3Fault.NoKey
            || IsNoKeyWithoutBody(error)

            // An untrusted certificate, or no TLS at all. A connection that is lost while it is being made causes other
            // errors.
            || Find<AuthenticationException>(error) is not null;
        var message = $"Opening {settings.Name} failed: {Describe(settings, error)}";
        return isRefusal ? new StoreRefusedException(message, error) : new StoreUnavailableException(message, error);
    }

    /// <summary>Describes an error in one line that names the problem and the remedy.</summary>
    public static string Describe(ObjectPlace settings, Exception error) =>
        settings.Variables.WithPrefixes(Explain(settings, error));

    private static string Explain(ObjectPlace settings, Exception error)
    {
        if (Find<ObjectServerException>(error) is { } known)
        {
            return known.Message;
        }

        if (settings is S3Settings bucket && Find<AmazonServiceException>(error) is { StatusCode: not 0 } answer)
        {
            return Describe(bucket, answer);
        }

        if (error is OperationCanceledException or TimeoutException)
        {
            return $"the request to {settings.Where} timed out; check that it is reachable from this machine.";
        }

        if (Find<HttpRequestException>(error) is { HttpRequestError: HttpRequestError.SecureConnectionError } insecure)
        {
            var reason = OneLine(insecure.GetBaseException().Message);
            if (Find<AuthenticationException>(insecure) is null)
            {
                return $"the connection to {settings.Where} was lost during the TLS handshake ({reason}); check the "
                    + "network, and the endpoint's scheme (https or http) and port.";
            }

            return $"the TLS handshake with {settings.Where} failed ({reason}); "
                + "check the endpoint's scheme (https or http), port and certificate. To trust its CA, "
                + (settings.Trust is null
                    ? "install this system's package of CA certificates, or set SSL_CERT_FILE."
                    : $"add it to {AwsVariables.CaBundle}, which replaces the system's CAs.");
        }

        var network = (Exception?)Find<HttpRequestException>(error) ?? error;
        return $"{settings.Where} cannot be reached ({OneLine(network.Message)}); check the endpoint and the network.";
    }

    /// <summary>
    /// Whether the server refused a request because it names the bucket in the path. The codes and words are those of
    /// Alibaba, Tencent, Volcano, Huawei and others.
    /// </summary>
    public static bool WantsVirtualHost(AmazonServiceException answer) =>
        answer.ErrorCode is "SecondLevelDomainForbidden" or "PathStyleDomainForbidden" or "InvalidPathAccess" or "VirtualHostDomainRequired"
            or "PathStyleRequestNotAllowed"
        || answer.Message.Replace('-', ' ').Contains("virtual host", StringComparison.OrdinalIgnoreCase);

    /// <summary>Puts a foreign message on one line, for use within another message.</summary>
    public static string OneLine(string text) => text.ReplaceLineEndings(" ").Trim().TrimEnd('.');

    /// <summary>Returns the outermost exception of a type among an exception and its causes.</summary>
    public static T? Find<T>(Exception error)
        where T : Exception
    {
        for (var at = error; at is not null; at = at.InnerException)
        {
            if (at is T found)
            {
                return found;
            }
        }

        return null;
    }

    /// <summary>Whether the server has no room for the object: 507, or an exhausted quota.</summary>
    /// <remarks>
    /// Ceph calls the latter <c>QuotaExceeded</c> (403), MinIO <c>XMinioAdminBucketQuotaExceeded</c> (400) and IBM
    /// <c>BucketQuotaExceeded</c> (422).
    /// </remarks>
    private static bool IsFull(AmazonServiceException answer) =>
        answer.StatusCode == HttpStatusCode.InsufficientStorage
        || (answer.StatusCode is < HttpStatusCode.InternalServerError and not HttpStatusCode.TooManyRequests && answer.ErrorCode?.EndsWith("QuotaExceeded", StringComparison.Ordinal) == true);

    private static string Describe(S3Settings settings, AmazonServiceException answer) => answer.ErrorCode switch
    {
        _ when IsFull(answer) =>
            $"{settings.Where} has no space left for bucket {settings.Bucket} ({OneLine(answer.ErrorCode ?? "507")}); "
            + "free up space, or raise the quota.",
        _ when settings.IsNamedInPathForItsDots && (WantsVirtualHost(answer) || answer.StatusCode == HttpStatusCode.Forbidden) =>
            $"access to bucket {settings.Bucket} is denied; over https {settings.Where} may require a bucket without "
            + "dots in its name. Otherwise check the key and its permissions.",
        _ when WantsVirtualHost(answer) =>
            $"{settings.Where} requires virtual-hosted-style requests; set AWS_VIRTUAL_HOSTED_STYLE_REQUEST=true.",
        "NoSuchBucket" when settings.Provider is { IsStyleGiven: true, IsVirtualHosted: true } =>
            $"bucket {settings.Bucket} does not exist at {settings.Where}; create it, correct the name, or remove AWS_VIRTUAL_HOSTED_STYLE_REQUEST.",
        "NoSuchBucket" => $"bucket {settings.Bucket} does not exist at {settings.Where}; create it, or correct the name.",
        "InvalidAccessKeyId" => $"{settings.Where} does not recognize the access key; check AWS_ACCESS_KEY_ID.",
        "SignatureDoesNotMatch" => $"{settings.Where} rejected the secret key; check AWS_SECRET_ACCESS_KEY.",
        "ExpiredToken" or "TokenRefreshRequired" or "InvalidToken" =>
            "the session token is no longer valid; renew AWS_SESSION_TOKEN and the keys.",
        "RequestTimeTooSkewed" =>
            $"the clock skew between this machine and {settings.Where} is too large; synchronize the system clock.",
        "AccessDenied" or "AuthenticationRequired" when settings.GoogleTokens is not null =>
            $"access to bucket {settings.Bucket} is denied; the workload's identity needs roles/storage.objectUser there.",
        "AccessDenied" when answer.Message.Contains("kms:", StringComparison.Ordinal) =>
            $"access to the KMS key of bucket {settings.Bucket} is denied; allow kms:GenerateDataKey and kms:Decrypt "
            + "on it.",
        "AccessDenied" when answer.Message.Contains("s3:PutObject", StringComparison.Ordinal)
            && answer.Message.Contains("explicit deny", StringComparison.Ordinal) =>
            $"a policy denies writes to bucket {settings.Bucket}; if it requires encryption, set the encryption "
            + "headers in S3_HEADERS.",
        "AccessDenied" or "AllAccessDisabled" or "AccountProblem" =>
            settings.Provider.ListsInOrder
                ? $"access to bucket {settings.Bucket} is denied; the key needs s3:GetObject, s3:PutObject, s3:DeleteObject and s3:ListBucket there."
                : $"access to directory bucket {settings.Bucket} is denied; the key needs s3express:CreateSession there.",
        "PermanentRedirect" or "TemporaryRedirect" or "AuthorizationHeaderMalformed" or "IllegalLocationConstraintException" =>
            $"bucket {settings.Bucket} is not in region {settings.Region}; set AWS_REGION to the bucket's region.",
        "InvalidObjectState" =>
            $"an object in bucket {settings.Bucket} has been archived; restore it, and remove the lifecycle rule that archives it.",
        "InvalidRegionName" =>
            $"{settings.Where} has no region {settings.Region}; set AWS_REGION to a supported region (Cloudflare R2: "
            + "auto).",
        "SlowDown" or "ServiceUnavailable" =>
            $"{settings.Where} is throttling requests or overloaded ({answer.ErrorCode}).",
        _ when Classify(answer) == S3Fault.TooMany =>
            $"{settings.Where} is throttling requests ({(int)answer.StatusCode} "
            + $"{OneLine(answer.ErrorCode ?? string.Empty)}).",
        _ when answer.StatusCode == HttpStatusCode.NotImplemented =>
            $"{settings.Where} does not implement this request (501); check the endpoint, or use a store with conditional writes.",
        _ when answer.StatusCode is HttpStatusCode.MovedPermanently or HttpStatusCode.TemporaryRedirect =>
            $"bucket {settings.Bucket} is not in region {settings.Region}; set AWS_REGION to the bucket's region.",
        _ when answer.StatusCode == HttpStatusCode.Forbidden =>
            $"access to bucket {settings.Bucket} is denied; check the key and its permissions.",
        _ =>
            $"{settings.Where} returned HTTP {(int)answer.StatusCode} {OneLine(answer.ErrorCode ?? string.Empty)} "
            + $"({OneLine(answer.Message)}).",
    };
}
