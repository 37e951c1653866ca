using System.Data;
using Npgsql;

namespace Tansu.Adapters.Stores;

/// <summary>Asks the server to end a session 35 s after its connection has died silently.</summary>
/// <remarks>
/// By default, such sessions count against the connection limit for two hours. Startup parameters would not do:
/// poolers reject them, and they would override the settings of the role, the database and the server.
/// </remarks>
internal static class PostgresKeepalives
{
    /// <summary>
    /// Keepalives pause while a response is unacknowledged, so that case needs its own limit. The limit also shortens
    /// the keepalives, and so must not be combined with the operator's.
    /// </summary>
    private const string WithUserTimeout =
        "NOT EXISTS (SELECT FROM pg_settings WHERE name LIKE 'tcp%' AND source NOT IN ('default', 'session'))";

    /// <summary>Runs a new connection's first query, which makes the settings without another round trip.</summary>
    /// <param name="connection">The connection.</param>
    /// <param name="isShared">Whether the session serves other clients too, which may be slow to read.</param>
    /// <param name="query">Runs a query that ends with the given WHERE clause.</param>
    public static async Task<T> ApplyAsync<T>(NpgsqlConnection connection, bool isShared, Func<string, Task<T>> query)
    {
        var wantsUserTimeout = isShared ? "false" : WithUserTimeout;
        try
        {
            return await query(
                $"""
                WHERE 0 <= (
                    SELECT count(set_config(name, wanted, false))
                    FROM pg_settings JOIN (VALUES
                        ('tcp_keepalives_idle', '20'), ('tcp_keepalives_interval', '5'), ('tcp_keepalives_count', '3'),
                        ('tcp_user_timeout', '35000')) AS own (name, wanted) USING (name)
                    WHERE source = 'default' AND (name <> 'tcp_user_timeout' OR {wantsUserTimeout}))
                """).ConfigureAwait(false);
        }
        catch (PostgresException) when (connection.FullState == ConnectionState.Open)
        {
            // The server may withhold the view or the settings.
            return await query("").ConfigureAwait(false);
        }
    }
}
