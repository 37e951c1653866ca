using System.Data;
using Npgsql;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Warns once if a publication includes the store's tables. A connector that captures them into this cluster causes a
/// larger commit with each commit. Moving a database needs such a publication too, so it is never rejected.
/// </summary>
/// <param name="description">The store's description.</param>
/// <param name="notice">Receives the warning.</param>
internal sealed class PostgresPublications(string description, Action<string> notice)
{
    /// <summary>Debezium creates its own publication when it starts, which is after the broker's start.</summary>
    private const int IntervalMs = 25_000;

    private const string Find =
        """
        SELECT string_agg(DISTINCT pubname::text, ', ') FROM pg_publication_tables
        WHERE tablename IN ('tansu_log', 'tansu_entry', 'tansu_snapshot', 'tansu_blob') AND schemaname = (
            SELECT nspname FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
            WHERE pg_class.oid = 'tansu_entry'::regclass)
        """;

    private long _dueAtMs;

    /// <summary>Looks for publications, unless it has just done so. Throws the driver's errors.</summary>
    public async Task CheckIfDueAsync(NpgsqlConnection connection, CancellationToken token)
    {
        if (Environment.TickCount64 < _dueAtMs)
        {
            return;
        }

        _dueAtMs = Environment.TickCount64 + IntervalMs;
        try
        {
            if (await connection.ScalarAsync(Find, token).ConfigureAwait(false) is string names)
            {
                _dueAtMs = long.MaxValue;
                notice(
                    $"{description}: publication {names} includes Tansu's own tables. If Debezium captures them into "
                    + "this cluster, each commit causes a larger one until the connector fails or the disk is full. "
                    + "Publish only your application's tables, or give Tansu its own database. Ignore this if the "
                    + "publication only replicates the database to another server");
            }
        }
        catch (PostgresException) when (connection.FullState == ConnectionState.Open)
        {
            // The server lacks the view, or the role may not read it.
            _dueAtMs = long.MaxValue;
        }
    }
}
