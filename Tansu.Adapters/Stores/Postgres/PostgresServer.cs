using Npgsql;

namespace Tansu.Adapters.Stores;

/// <summary>A server from the URL, and the connections to it.</summary>
/// <remarks>
/// A pooler in transaction mode lets connections share sessions: each statement may run in another one. Nothing may
/// then stay in a session, neither a prepared statement nor a LISTEN.
/// </remarks>
internal sealed class PostgresServer : IAsyncDisposable
{
    /// <summary>
    /// Seconds of silence after which a waiting connection is tested, because it may have died silently.
    /// </summary>
    private const int KeepAliveSeconds = 10;

    private const int PreparedStatements = 28;

    /// <summary>After a failover, the same name leads to a server that does not have the session.</summary>
    private const string FindLost =
        """
        SELECT NOT pg_is_in_recovery() AND NOT EXISTS (
            SELECT FROM pg_stat_activity
            WHERE pid = $1
                AND (state LIKE 'idle%' AND state_change < clock_timestamp() - interval '2 seconds') IS NOT TRUE)
        """;

    private static readonly TimeSpan FindLostTimeout = TimeSpan.FromSeconds(3);

    private readonly PostgresSource _preparing;

    /// <summary>Prepares the sources of connections, and opens none.</summary>
    /// <param name="settings">The settings from the URL.</param>
    /// <param name="found">The server.</param>
    /// <param name="onOpened">Checks each new connection of the pool, and returns its server process.</param>
    /// <param name="quota">Sets the size of the pool.</param>
    public PostgresServer(
        PostgresSettings settings,
        PostgresFound found,
        Func<PostgresServer, NpgsqlConnection, CancellationToken, Task<int>> onOpened,
        PostgresQuota quota)
    {
        Found = found;
        _preparing = new PostgresSource(settings, found.Host, driver =>
        {
            driver.MaxAutoPrepare = found.SharesSessions ? 0 : PreparedStatements;
            driver.AutoPrepareMinUsages = 2;
        });
        Pool = new PostgresPool(
            _preparing,
            TimeSpan.FromSeconds(settings.Driver.Timeout),
            (connection, token) => onOpened(this, connection, token),
            quota.OnRejected);
        Single = new PostgresSource(settings, found.Host);
        Waiting = new PostgresSource(settings, found.Host, static driver => driver.KeepAlive = KeepAliveSeconds);
    }

    /// <summary>The server's host, and what is known about it.</summary>
    public PostgresFound Found { get; }

    /// <summary>Connections for the store's work.</summary>
    public PostgresPool Pool { get; }

    /// <summary>Connections outside the pool, which are closed when they are disposed.</summary>
    public PostgresSource Single { get; }

    /// <summary>Connections outside the pool that wait for the server. They are tested while nothing happens.</summary>
    public PostgresSource Waiting { get; }

    /// <summary>
    /// Asks on a new connection whether a session is idle or gone. An overdue statement or its result was then lost.
    /// Silence alone proves nothing, because a statement may wait for a lock, the disk or a standby.
    /// </summary>
    /// <returns>Null if the server does not say.</returns>
    public async Task<bool?> IsLostAsync(int processId)
    {
        try
        {
            using var limit = new CancellationTokenSource(FindLostTimeout);
            var connection = await Single.OpenAsync(limit.Token).ConfigureAwait(false);
            await using (connection.ConfigureAwait(false))
            {
                var session = PostgresCommands.Parameter(processId);
                return await connection
                    .RunAsync((open, token) => open.ScalarAsync(FindLost, token, session), limit.Token)
                    .ConfigureAwait(false) as bool?;
            }
        }
        catch (Exception error) when (
            PostgresErrors.IsOfDriver(error) || error is StoreException or ObjectDisposedException)
        {
            // The statement has ended, or its timeout will end it.
            return null;
        }
    }

    public async ValueTask DisposeAsync()
    {
        Pool.Dispose();
        await _preparing.DisposeAsync().ConfigureAwait(false);
        await Single.DisposeAsync().ConfigureAwait(false);
        await Waiting.DisposeAsync().ConfigureAwait(false);
    }
}

/// <summary>A server that accepts writes.</summary>
/// <param name="Host">The server's host.</param>
/// <param name="SharesSessions">Whether a pooler lets connections to the server share sessions.</param>
/// <param name="Timeline">
/// How often a standby has become the primary in the server's history; 0 if the server was not asked.
/// </param>
internal sealed record PostgresFound(PostgresHost Host, bool SharesSessions, long Timeline)
{
    /// <summary>Whether connections to a server share sessions.</summary>
    /// <param name="settings">The settings from the URL. If they have an answer, it counts.</param>
    /// <param name="host">The server.</param>
    /// <param name="connection">A connection to the server.</param>
    /// <param name="processId">The id of the server process that answers on the connection.</param>
    /// <remarks>
    /// <para>A server tells each new connection the id of its process, for cancelling. A pooler tells a number of its
    /// own, because each transaction may run in another process.</para>
    /// <para>Some proxies do so too, although they keep one session for each connection. The providers that are checked
    /// here document that.</para>
    /// </remarks>
    public static bool AreSessionsShared(PostgresSettings settings, PostgresHost host, NpgsqlConnection connection, int processId) =>
        settings.SharesSessions ?? (connection.ProcessID != processId && !IsDocumentedAsOwn(host));

    private static bool IsDocumentedAsOwn(PostgresHost host) =>
        (host.Name.EndsWith(".neon.tech", StringComparison.OrdinalIgnoreCase)
            && !host.Name.Split('.')[0].EndsWith("-pooler", StringComparison.OrdinalIgnoreCase))
        || (host.Name.EndsWith(".pooler.supabase.com", StringComparison.OrdinalIgnoreCase) && host.Port == 5432);
}
