using Npgsql;

namespace Tansu.Adapters.Stores;

/// <summary>A primary server from its start until it stops. During that time it loses no commit.</summary>
/// <param name="StartedAt">The server's start time, in microseconds. It serves only as an identity.</param>
/// <param name="Timeline">The server's timeline; 0 if it has none.</param>
internal sealed record PostgresProcess(DateTime StartedAt, long Timeline)
{
    private const string Started = "SELECT pg_postmaster_start_time() WHERE NOT pg_is_in_recovery()";

    /// <summary>Identifies the server of a connection.</summary>
    /// <exception cref="StoreUnavailableException">The server is a standby.</exception>
    public static async Task<PostgresProcess> ReadAsync(
        NpgsqlConnection connection, string description, CancellationToken cancellationToken) => new(
        await connection.ScalarAsync(Started, cancellationToken).ConfigureAwait(false) as DateTime?
            ?? throw new StoreUnavailableException($"{description} is a read-only standby"),
        await PostgresSearch.ReadTimelineAsync(connection, cancellationToken).ConfigureAwait(false));
}
