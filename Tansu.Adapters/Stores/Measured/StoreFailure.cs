using System.Net.Sockets;
using System.Security.Authentication;
using Amazon.Runtime;
using Npgsql;
using Tansu.Codec.Platform;

namespace Tansu.Adapters.Stores;

/// <summary>The cause of a failed store request. Each cause has its own remedy.</summary>
public enum FailureCause
{
    /// <summary>No other cause applies.</summary>
    Other,

    /// <summary>The store limits the request rate or the number of connections.</summary>
    Throttled,

    /// <summary>The credentials or permissions are insufficient, or the bucket or database is missing.</summary>
    Denied,

    /// <summary>No response arrived in time.</summary>
    Timeout,

    /// <summary>The store's host name cannot be resolved.</summary>
    Dns,

    /// <summary>The TLS handshake failed.</summary>
    Tls,

    /// <summary>The connection could not be opened, or was lost.</summary>
    Unreachable,

    /// <summary>The disk is full, or a quota is exhausted.</summary>
    Full,

    /// <summary>The server or the file system reported an internal error.</summary>
    ServerError,
}

/// <summary>
/// Describes a failed store request without the store's free text, which may contain a user name or an access key.
/// </summary>
/// <param name="Cause">The cause.</param>
/// <param name="Status">The HTTP status, if any.</param>
/// <param name="Code">The store's error code, a SQLSTATE or a socket error, if any.</param>
/// <param name="RequestId">The id that the provider's support asks for, if any.</param>
public sealed record StoreFailure(FailureCause Cause, int? Status = null, string? Code = null, string? RequestId = null)
{
    private const int MaxTokenLength = 80;

    /// <summary>A request that has received no response.</summary>
    public static StoreFailure Timeout { get; } = new(FailureCause.Timeout);

    /// <summary>The names of the causes in metrics and JSON, in the order of <see cref="FailureCause"/>.</summary>
    public static IReadOnlyList<string> CauseNames { get; } =
        ["other", "throttled", "denied", "timeout", "dns", "tls", "unreachable", "full", "server-error"];

    /// <summary>The cause's name in metrics and JSON.</summary>
    public string CauseName => CauseNames[(int)Cause];

    /// <summary>Whether the broker could not access the store, which says nothing about the store's content.</summary>
    public bool IsOfAccess => Cause is FailureCause.Denied or FailureCause.Tls or FailureCause.Dns;

    /// <summary>The cause with status and code, such as <c>throttled, HTTP 503 SlowDown</c>.</summary>
    public string Summary => Status is not null ? $"{CauseName}, HTTP {Status} {Code}".TrimEnd()
        : Code is not null ? $"{CauseName}, {Code}"
        : CauseName;

    /// <summary>Classifies an exception of any store or driver.</summary>
    public static StoreFailure Of(Exception error)
    {
        var failure = OfResponse(error) ?? OfTransport(error);
        return error switch
        {
            StoreUnavailableException { IsFull: true } => failure with { Cause = FailureCause.Full },
            StoreUnavailableException { IsDenial: true } => failure with { Cause = FailureCause.Denied },
            StoreUnavailableException { IsDiskError: true } => new(FailureCause.ServerError),
            _ => failure,
        };
    }

    private static StoreFailure? OfResponse(Exception error) =>
        S3Errors.Find<ObjectServerException>(error) is { Status: > 0 } server
            ? OfHttp(server.Status, server.Code, server.RequestId, server.Fault)
        : S3Errors.Find<AmazonServiceException>(error) is { StatusCode: > 0 } amazon
            ? OfHttp((int)amazon.StatusCode, amazon.ErrorCode, amazon.RequestId, S3Errors.Classify(amazon))
        : S3Errors.Find<PostgresException>(error) is { } postgres
            ? new(CauseOf(postgres.SqlState), Code: Token(postgres.SqlState))
        : null;

    private static StoreFailure OfHttp(int status, string? code, string? requestId, S3Fault fault)
    {
        var cause = fault == S3Fault.TooMany || status == 429 || code == "ServerBusy" ? FailureCause.Throttled
            : status is 408 or 504 || code is "RequestTimeout" or "OperationTimedOut" ? FailureCause.Timeout
            : status == 507 ? FailureCause.Full
            : fault == S3Fault.Denied ? FailureCause.Denied
            : status >= 500 ? FailureCause.ServerError
            : FailureCause.Other;
        return new(cause, status, Token(code), Token(requestId));
    }

    private static FailureCause CauseOf(string sqlState) => sqlState switch
    {
        PostgresErrorCodes.DiskFull => FailureCause.Full,
        PostgresErrorCodes.TooManyConnections => FailureCause.Throttled,
        PostgresErrorCodes.QueryCanceled or PostgresErrorCodes.LockNotAvailable => FailureCause.Timeout,
        ['2', '8', ..] or PostgresErrorCodes.InsufficientPrivilege or PostgresErrorCodes.InvalidCatalogName
            or PostgresErrorCodes.ReadOnlySqlTransaction => FailureCause.Denied,
        ['0', '8', ..] or ['5', '7', 'P', ..] => FailureCause.Unreachable,
        _ => FailureCause.ServerError,
    };

    /// <summary>The outermost specific exception counts: a timeout aborts its socket, which then fails too.</summary>
    private static StoreFailure OfTransport(Exception error)
    {
        var inner = error.InnerException is { } next ? OfTransport(next) : new(FailureCause.Other);
        return error switch
        {
            OperationCanceledException or TimeoutException => Timeout,
            AuthenticationException => new(FailureCause.Tls),
            SocketException socket => new(CauseOf(socket.SocketErrorCode), Code: socket.SocketErrorCode.ToString()),
            UnauthorizedAccessException or FileNotFoundException or DirectoryNotFoundException =>
                new(FailureCause.Denied),
            _ when inner.Cause != FailureCause.Other => inner,
            IOException file when SystemErrors.IsFull(file) => new(FailureCause.Full),
            IOException file when SystemErrors.IsReadOnly(file) => new(FailureCause.Denied),
            IOException or HttpRequestException => new(FailureCause.Unreachable),
            _ => inner,
        };
    }

    private static FailureCause CauseOf(SocketError error) => error switch
    {
        SocketError.HostNotFound or SocketError.TryAgain or SocketError.NoData or SocketError.NoRecovery =>
            FailureCause.Dns,
        SocketError.TimedOut or SocketError.OperationAborted => FailureCause.Timeout,
        _ => FailureCause.Unreachable,
    };

    /// <summary>Drops a code or an id that is not a single word: a proxy may put any text there.</summary>
    private static string? Token(string? text) => text is { Length: > 0 and <= MaxTokenLength }
        && text.All(static letter => char.IsAsciiLetterOrDigit(letter) || letter is '-' or '_' or '.') ? text : null;
}
