using Npgsql;

namespace Tansu.Adapters.Stores;

/// <summary>A primary server from its start until it stops. During that time it loses no commit.</summary>
/// <param name="StartedAt">
/// The server's start time, in microseconds. It serves only as an identity. The Unix epoch if the server withholds it.
/// </param>
/// <param name="Timeline">The server's timeline; 0 if it has none.</param>
internal sealed record PostgresProcess(DateTime StartedAt, long Timeline)
{
    /// <summary>The expression for <see cref="StartedAt"/>.</summary>
    public const string StartTime = "pg_postmaster_start_time()";

    private const string NoStartTime = "timestamptz 'epoch'";

    /// <summary>Whether the server reports its start time.</summary>
    public bool HasStartTime => StartedAt != DateTime.UnixEpoch;

    /// <summary>Tells the operator which protection this server does not allow; null if there is none.</summary>
    public string? Limitation => (HasStartTime, Timeline) switch
    {
        (false, _) =>
            $"does not report its start time ({StartTime}), so a broker detects a failover only if log entries that it "
            + "has seen are lost. Use synchronous replication, or stop all brokers during a failover",
        (_, 0) =>
            "does not report its timeline (pg_current_wal_lsn(), pg_walfile_name()), as is usual on Aurora. If a "
            + "failover loses commits that no running broker has seen, consumers are not told. Among several servers "
            + "in the storage URL, a former primary is not recognized",
        _ => null,
    };

    /// <summary>Identifies the server of a connection.</summary>
    /// <exception cref="StoreUnavailableException">The server is a standby.</exception>
    public static async Task<PostgresProcess> ReadAsync(
        NpgsqlConnection connection, string description, CancellationToken cancellationToken)
    {
        Task<object?> ReadIfPrimaryAsync(string time) =>
            connection.ScalarAsync($"SELECT {time} WHERE NOT pg_is_in_recovery()", cancellationToken);

        object? startedAt;
        try
        {
            startedAt = await ReadIfPrimaryAsync(StartTime).ConfigureAwait(false);
        }
        catch (PostgresException error) when (PostgresErrors.IsUnsupported(error))
        {
            startedAt = await ReadIfPrimaryAsync(NoStartTime).ConfigureAwait(false);
        }

        return new(
            startedAt as DateTime? ?? throw new StoreUnavailableException($"{description} is a read-only standby"),
            await PostgresSearch.ReadTimelineAsync(connection, cancellationToken).ConfigureAwait(false));
    }

    /// <summary>Removes <see cref="StartTime"/> from a statement if the server would reject it.</summary>
    public string Adapt(string statement) =>
        HasStartTime ? statement : statement.Replace(StartTime, NoStartTime, StringComparison.Ordinal);
}
