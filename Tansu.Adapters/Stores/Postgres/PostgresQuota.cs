using System.Data;
using Npgsql;

namespace Tansu.Adapters.Stores;

/// <summary>Shares the connection limit of a role, database or server among processes, without coordination.</summary>
/// <remarks>
/// A pool may have as many connections as it leaves free. Busy pools then converge to equal sizes, and one more share
/// stays free for a starting broker, a command or another application. Thread-safe.
/// </remarks>
/// <param name="settings">The settings from the URL.</param>
/// <param name="notice">Receives notices for the operator.</param>
internal sealed class PostgresQuota(PostgresSettings settings, Action<string>? notice) : IDisposable
{
    /// <summary>The interval of <see cref="IsDue"/>, and of counts while connections are scarce.</summary>
    public static readonly TimeSpan Tick = TimeSpan.FromSeconds(2);

    /// <summary>How long a rejection stands in for the count where there is none.</summary>
    private const int RejectionLifetimeMs = 120_000;

    private const int TicksIfPlentiful = 15;

    /// <summary>More than one, so that reopening the listener's connection does not exhaust the limit again.</summary>
    private const int FreeForListener = 3;

    /// <summary>
    /// Counts the connections that this role could still open. Reserved ones are left to administrators. Every role
    /// may see the user and the database of other sessions.
    /// </summary>
    private const string CountFree =
        """
        SELECT least(
            current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int
                - coalesce(current_setting('reserved_connections', true)::int, 0) - count(*),
            CASE WHEN NOT rolsuper THEN nullif(rolconnlimit, -1) - count(*) FILTER (WHERE usename = rolname) END,
            CASE WHEN NOT rolsuper THEN nullif(datconnlimit, -1) - count(*) FILTER (WHERE datid = own.oid) END)
        FROM pg_stat_activity, pg_roles, pg_database AS own
        WHERE datid IS NOT NULL AND usename IS NOT NULL AND rolname = session_user AND own.datname = current_database()
        GROUP BY rolsuper, rolconnlimit, datconnlimit
        """;

    private readonly Lock _gate = new();
    private CancellationTokenSource _exhausted = new();
    private volatile Rejection? _rejection;
    private int _ticks;
    private int _hasReportedLimit;
    private int _hasReportedDenial;

    /// <summary>Whether the limit may restrict the pool. True until the first count.</summary>
    public bool IsScarce { get; private set; } = true;

    /// <summary>
    /// Cancelled while the server has no connection to spare for a listener. Read it again to see whether that is over.
    /// </summary>
    public CancellationToken Exhausted => Volatile.Read(ref _exhausted).Token;

    /// <summary>Advances by one <see cref="Tick"/>, and returns whether it is time to count.</summary>
    public bool IsDue() => ++_ticks % TicksIfPlentiful == 0 || IsScarce;

    /// <summary>Counts the free connections, and resizes the server's pool. Throws the driver's errors.</summary>
    /// <returns>The new size.</returns>
    public async Task<int> CountAsync(
        PostgresServer server, NpgsqlConnection connection, CancellationToken cancellationToken)
    {
        // Connections to a pooler are not the server's sessions, so only a rejection shows their limit.
        var free = server.Found.SharesSessions
            ? null
            : await ReadFreeAsync(connection, cancellationToken).ConfigureAwait(false);
        var accepted = _rejection is { } last && Environment.TickCount64 - last.AtMs < RejectionLifetimeMs
            ? last.OpenCount
            : int.MaxValue;
        return Apply(server.Pool, free ?? accepted - server.Pool.Count);
    }

    /// <summary>Shrinks a pool for which the server has rejected a connection.</summary>
    public void OnRejected(PostgresPool pool)
    {
        _rejection = new(Environment.TickCount64, pool.Count);
        Apply(pool, free: 0);
    }

    public void Dispose() => _exhausted.Dispose();

    private int Apply(PostgresPool pool, long free)
    {
        var maxSize = settings.Driver.MaxPoolSize;
        var size = (int)Math.Clamp((pool.Count + free) / 2, 1, maxSize);
        pool.Resize(size);
        lock (_gate)
        {
            IsScarce = free < Math.Max(2 * maxSize, FreeForListener);
            if (free <= 0)
            {
                // Cancel on another thread: the listener must not continue inside this lock.
                _ = _exhausted.CancelAsync();
            }
            else if (free >= FreeForListener && _exhausted.IsCancellationRequested)
            {
                _exhausted = new CancellationTokenSource();
            }
        }

        if (free <= 0 && pool.Count > 0 && Interlocked.Exchange(ref _hasReportedLimit, 1) == 0)
        {
            notice?.Invoke(
                $"{settings.Description} has reached a connection limit; continuing with fewer connections, which may "
                + $"be slower. To avoid this, {PostgresErrors.RaiseLimit}");
        }

        return size;
    }

    private async Task<long?> ReadFreeAsync(NpgsqlConnection connection, CancellationToken cancellationToken)
    {
        try
        {
            return await connection.ScalarAsync(CountFree, cancellationToken).ConfigureAwait(false) as long?;
        }
        catch (PostgresException error) when (connection.FullState == ConnectionState.Open)
        {
            if (Interlocked.Exchange(ref _hasReportedDenial, 1) == 0)
            {
                notice?.Invoke(
                    $"{settings.Description} does not list its sessions ({PostgresErrors.Reason(error)}). Tansu cannot "
                    + "leave connections free for other clients, and detects a dropped connection only by a timeout");
            }

            return null;
        }
    }

    private sealed record Rejection(long AtMs, int OpenCount);
}
