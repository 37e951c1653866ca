using System.Data;
using Npgsql;

namespace Tansu.Adapters.Stores;

/// <summary>Watches for a standby that would lose acknowledged records if it took over.</summary>
public sealed class PostgresStandbys
{
    /// <summary>The remedy for <see cref="Risk"/>.</summary>
    public const string Remedy =
        "Set synchronous_standby_names on the server, or accept that loss with "
        + $"{PostgresParameters.AllowAsyncStandby}=true in the storage URL.";

    /// <summary>
    /// Every role sees these columns, unlike a sender's state. Logical senders have a database, and backup tools stream
    /// the log without being able to take over.
    /// </summary>
    private const string Find =
        """
        SELECT EXISTS (
            SELECT FROM pg_stat_replication AS sender JOIN pg_stat_activity AS session USING (pid)
            WHERE session.datid IS NULL
                AND sender.application_name !~ '^(pg_basebackup|pg_receivewal|pg_receivexlog|barman_.*)$'
                AND (current_setting('synchronous_standby_names') = ''
                    OR current_setting('synchronous_commit') = 'local'))
        """;

    private readonly string _description;
    private bool _isWatching;

    internal PostgresStandbys(PostgresSettings settings)
    {
        _description = settings.Description;
        _isWatching = !settings.AllowsAsyncStandby;
    }

    /// <summary>Describes the risk as of the last check; null if there is none, or it is accepted.</summary>
    public string? Risk { get; private set; }

    /// <summary>Updates <see cref="Risk"/>. Throws the driver's errors.</summary>
    internal async Task CheckAsync(NpgsqlConnection connection, CancellationToken token)
    {
        try
        {
            Risk = _isWatching && await connection.ScalarAsync(Find, token).ConfigureAwait(false) is true
                ? $"{_description} has an asynchronous standby, so a failover would lose acknowledged records."
                : null;
        }
        catch (PostgresException failure) when (connection.FullState == ConnectionState.Open)
        {
            // Syntax and access errors (class 42) last: the server lacks the views, or the role may not read them.
            _isWatching = !failure.SqlState.StartsWith("42", StringComparison.Ordinal);
        }
    }

    /// <summary>Rejects a database with such a standby.</summary>
    /// <exception cref="StoreRefusedException">A failover would lose records.</exception>
    internal void RequireSynchronous()
    {
        if (Risk is { } risk)
        {
            throw new StoreRefusedException($"{risk} {Remedy}");
        }
    }
}
