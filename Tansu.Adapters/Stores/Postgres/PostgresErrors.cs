using System.Net.Sockets;
using Npgsql;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Translates the driver's errors into the exceptions of <see cref="IStore"/>, and judges what an error says about an
/// append.
/// </summary>
internal static class PostgresErrors
{
    /// <summary>The remedy for a connection limit.</summary>
    public const string RaiseLimit =
        "stop other clients, or raise the CONNECTION LIMIT of the role or database, the server's max_connections, or "
        + "the pooler's limit";

    /// <summary>
    /// Whether an error comes from the driver. Other errors are bugs, or already exceptions of <see cref="IStore"/>.
    /// </summary>
    public static bool IsOfDriver(Exception error) =>
        error is NpgsqlException or OperationCanceledException or TimeoutException or IOException or SocketException;

    /// <summary>Whether a server or a pooler has rejected a connection because it has too many.</summary>
    /// <remarks>PgBouncer and Supavisor use general error codes for this.</remarks>
    public static bool IsConnectionLimit(PostgresException said) =>
        said.SqlState == PostgresErrorCodes.TooManyConnections
        || said.MessageText.StartsWith("no more connections allowed", StringComparison.Ordinal)
        || said.MessageText.Contains("max client", StringComparison.OrdinalIgnoreCase);

    /// <summary>Whether the server lacks a function, or does not let this role call it.</summary>
    public static bool IsUnsupported(PostgresException said) =>
        said.SqlState is PostgresErrorCodes.UndefinedFunction or PostgresErrorCodes.FeatureNotSupported
        || (said.SqlState == PostgresErrorCodes.InsufficientPrivilege
            && said.MessageText.Contains(" pg_", StringComparison.Ordinal));

    /// <summary>Whether the connection is lost, so that others to the same server are probably lost too.</summary>
    public static bool IsOfConnection(Exception error) => error switch
    {
        PostgresException said when IsConnectionLimit(said) => false,
        PostgresException said => said.SqlState.StartsWith("08", StringComparison.Ordinal)

            // The server has ended the session: a shutdown, or one of its timeouts for sessions and transactions.
            || said.SqlState is ['5', '7', 'P', ..] or "25P03" or "25P04"

            // The server has become a standby, or a proxy leads to one.
            || said.SqlState == PostgresErrorCodes.ReadOnlySqlTransaction,

        // A connection that was not free in time, or could not be made, says nothing about the others.
        NpgsqlException { InnerException: { } inner } => inner is (IOException or SocketException) && !IsOfFile(inner),
        IOException or SocketException => true,
        _ => false,
    };

    /// <summary>Whether a file is missing or cannot be read: a certificate, or its key.</summary>
    public static bool IsOfFile(Exception error) => error is FileNotFoundException or DirectoryNotFoundException or UnauthorizedAccessException;

    /// <summary>Whether the error in reply to a statement proves that its transaction was not committed.</summary>
    /// <remarks>
    /// The end of a session proves nothing, because the commit may have been under way. Error codes that are not listed
    /// here prove nothing either.
    /// </remarks>
    public static bool SaysNotCommitted(Exception error) =>
        error is PostgresException { InvariantSeverity: "ERROR" } said
        && said.SqlState != "40003" // statement_completion_unknown
        && said.SqlState[..2] is "0A" or "22" or "23" or "25" or "26" or "3F" or "40" or "42" or "53" or "54" or "55";

    /// <summary>Decides whether work that is safe to repeat should be repeated after a failure.</summary>
    /// <param name="failure">The exception of <see cref="IStore"/>.</param>
    /// <param name="isSent">Whether the work had a connection.</param>
    public static RetryVerdict Judge(Exception failure, bool isSent) => failure switch
    {
        EntryMissingException => RetryVerdict.Response,
        StoreUnavailableException { InnerException: { } error } => error switch
        {
            ConnectionDroppedException => RetryVerdict.Dropped,
            PostgresException { SqlState: PostgresErrorCodes.ReadOnlySqlTransaction } => RetryVerdict.Final,
            _ when isSent && IsOfConnection(error) => RetryVerdict.Dropped,
            PostgresException
            {
                SqlState: PostgresErrorCodes.DeadlockDetected or PostgresErrorCodes.SerializationFailure
                    or PostgresErrorCodes.LockNotAvailable or PostgresErrorCodes.QueryCanceled
                    or PostgresErrorCodes.AdminShutdown or PostgresErrorCodes.InsufficientResources
                    or PostgresErrorCodes.OutOfMemory,
            } => RetryVerdict.Transient,

            // A connection broke during its login. A server that rejects connections stays away for longer.
            NpgsqlException { InnerException: IOException inner } when !IsOfFile(inner) => RetryVerdict.Transient,
            _ => RetryVerdict.Final,
        },
        _ => RetryVerdict.Final,
    };

    /// <summary>Makes the exception for an error while the store is in use. Most of these errors may go away.</summary>
    /// <param name="what">The operation and the store's description.</param>
    /// <param name="error">The driver's error.</param>
    public static StoreException WhileRunning(string what, Exception error) => error is PostgresException said
        ? said.SqlState switch
        {
            PostgresErrorCodes.UndefinedTable or PostgresErrorCodes.UndefinedColumn => new StoreRefusedException(
                $"{what}: {OneLine(said)}. The tables have been dropped, or changed by a newer version of Tansu: restore them, or start that version.",
                error),
            PostgresErrorCodes.UniqueViolation => new StoreRefusedException(
                $"{what}: {OneLine(said)}. The tables are inconsistent: restore the database from a backup.",
                error),
            _ when IsConnectionLimit(said) => new StoreUnavailableException(
                $"{what}: {OneLine(said)} ({said.SqlState}). Each broker or command needs a connection: {RaiseLimit}",
                error),
            _ => new StoreUnavailableException($"{what}: {OneLine(said)} ({said.SqlState})", error)
            {
                // Hosted databases report the same code when they reach the size that is paid for.
                IsFull = said.SqlState == PostgresErrorCodes.DiskFull,

                // A read-only server is not a denial, because a failover may be going on.
                IsDenial = said.SqlState != PostgresErrorCodes.ReadOnlySqlTransaction && (Advice(said.SqlState, "") ?? AdviceOnPooler(said.MessageText)) is not null,
            },
        }
        : new StoreUnavailableException($"{what}: {Reason(error)}", error);

    /// <summary>
    /// Makes the exception for an error while the store is being opened, when an operator is there to act.
    /// </summary>
    /// <param name="store">The store's description.</param>
    /// <param name="user">The role, for the advice.</param>
    /// <param name="error">The driver's error.</param>
    public static StoreException WhileOpening(string store, string user, Exception error)
    {
        if (error is PostgresException said)
        {
            if (IsUnsupported(said))
            {
                return new StoreRefusedException(
                    $"{store}: {OneLine(said)}. Tansu requires this feature of PostgreSQL: allow role {user} to use "
                    + "it, or use another server.",
                    error);
            }

            return (Advice(said.SqlState, user) ?? AdviceOnPooler(said.MessageText)) is { } advice
                ? new StoreRefusedException($"{store}: {OneLine(said)}: {advice}.", error)
                : WhileRunning($"Opening {store}", error);
        }

        if (error is NpgsqlException { InnerException: { } cause }
            && (IsOfFile(cause) || cause is ArgumentException or NotSupportedException or System.Security.Cryptography.CryptographicException))
        {
            return new StoreRefusedException(
                $"{store}: cannot connect with the settings in the storage URL ({OneLine(cause.Message)}); check the "
                + "ssl parameters, the files they refer to, and the server's authentication method.",
                error);
        }

        // Without an inner exception, the error is the driver's own judgement: no password was given, or encryption is
        // not available.
        return error is NpgsqlException { InnerException: null } or NpgsqlException { InnerException: System.Security.Authentication.AuthenticationException }
            ? new StoreRefusedException(
                $"{store}: {Reason(error)}; correct the password or the ssl parameters of the storage URL.", error)
            : new StoreUnavailableException(
                $"{store} cannot be reached: {Reason(error)}; check the host and port in the storage URL, and that the "
                + "server is running.", error);
    }

    private static string? Advice(string sqlState, string user) => sqlState switch
    {
        PostgresErrorCodes.InvalidPassword => "correct the user or the password in the storage URL (or PGPASSWORD)",
        PostgresErrorCodes.InvalidAuthorizationSpecification =>
            "correct the user in the storage URL, or allow it in the server's pg_hba.conf",
        PostgresErrorCodes.InvalidCatalogName => "create it (CREATE DATABASE), or correct the storage URL",
        PostgresErrorCodes.InsufficientPrivilege or PostgresErrorCodes.InvalidSchemaName =>
            $"allow role {user} to create tables in the first schema of its search_path (GRANT CREATE, USAGE ON SCHEMA "
            + "…), or start Tansu once as the schema's owner and grant SELECT, INSERT, UPDATE and DELETE on the tables "
            + "whose names begin with tansu_",
        PostgresErrorCodes.UndefinedObject or PostgresErrorCodes.InvalidParameterValue =>
            "correct the options parameter in the storage URL",
        PostgresErrorCodes.ReadOnlySqlTransaction => "specify a writable server",
        _ => null,
    };

    /// <summary>
    /// Returns advice for a pooler's error message. PgBouncer up to version 1.18 has the same code for all its errors.
    /// </summary>
    private static string? AdviceOnPooler(string said) => said switch
    {
        _ when said.StartsWith("unsupported startup parameter", StringComparison.Ordinal) =>
            "the pooler does not support options or schema in the storage URL: set the search path on the role (ALTER "
            + "ROLE … SET search_path = …), or connect directly",
        _ when said.StartsWith("no such database", StringComparison.Ordinal) || said.EndsWith("does not exist", StringComparison.Ordinal) =>
            "correct the database in the storage URL or in the pooler's configuration",
        "no such user" or "password authentication failed" or "SASL authentication failed" =>
            "correct the user or the password in the storage URL or in the pooler's configuration",
        _ => null,
    };

    /// <summary>Returns the message of the driver or the server on one line.</summary>
    public static string Reason(Exception error) => error switch
    {
        PostgresException said => OneLine(said),
        PostgresPool.BusyException => error.Message,
        OperationCanceledException or TimeoutException => "timed out",
        NpgsqlException { InnerException: TimeoutException or OperationCanceledException } => "timed out",
        NpgsqlException { InnerException: SocketException or IOException or System.Security.Authentication.AuthenticationException } =>
            OneLine(error.InnerException!.Message),
        _ => OneLine(error.Message),
    };

    private static string OneLine(PostgresException said) => OneLine(said.MessageText);

    private static string OneLine(string message) => message.ReplaceLineEndings(" ").TrimEnd('.', ' ');
}
