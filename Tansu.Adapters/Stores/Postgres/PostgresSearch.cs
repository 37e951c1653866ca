using System.Globalization;
using Npgsql;

namespace Tansu.Adapters.Stores;

/// <summary>Finds the server that accepts writes among several.</summary>
internal static class PostgresSearch
{
    private const string Question = "SELECT pg_is_in_recovery(), current_setting('transaction_read_only'), pg_backend_pid()";

    /// <summary>
    /// Reads the name of the log file that the server is writing. The name begins with the timeline, in hexadecimal.
    /// </summary>
    private const string Timeline = "SELECT pg_walfile_name(pg_current_wal_lsn())";

    private const int TimelineDigits = 8;

    /// <summary>How long to wait for other servers once one has said that it accepts writes.</summary>
    public static readonly TimeSpan Grace = TimeSpan.FromSeconds(1);

    /// <summary>Asks all servers at the same time, and returns the one that accepts writes.</summary>
    /// <remarks>
    /// If several do, one of them was probably left behind by a failover and started again. The newest timeline then
    /// decides, and among equals the order in the URL.
    /// </remarks>
    /// <param name="settings">The settings from the URL.</param>
    /// <param name="timeline">The newest timeline that was ever used. Servers with an older one are ignored.</param>
    /// <param name="cancellationToken">Abandons the search.</param>
    /// <exception cref="StoreUnavailableException">No server accepts writes now.</exception>
    /// <exception cref="StoreRefusedException">All servers refuse for a reason that does not go away.</exception>
    public static async Task<PostgresFound> FindAsync(PostgresSettings settings, long timeline, CancellationToken cancellationToken)
    {
        var asking = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var answers = settings.Hosts.Select(host => Task.Run(() => AskAsync(settings, host, timeline, asking.Token), CancellationToken.None)).ToArray();
        var all = Task.WhenAll(answers);
        _ = all.ContinueWith(_ => asking.Dispose(), CancellationToken.None, TaskContinuationOptions.ExecuteSynchronously, TaskScheduler.Default);
        var waiting = answers.ToList();
        while (waiting.Count > 0 && !answers.Any(static answer => answer is { IsCompletedSuccessfully: true, Result.Found: not null }))
        {
            waiting.Remove(await Task.WhenAny(waiting).ConfigureAwait(false));
        }

        if (waiting.Count > 0)
        {
            await Task.WhenAny(all, Task.Delay(Grace, cancellationToken)).ConfigureAwait(false);
        }

        var found = answers
            .Where(static answer => answer.IsCompletedSuccessfully)
            .Select(static answer => answer.Result.Found)
            .Where(static found => found is not null)
            .MaxBy(static found => found!.Timeline);
        if (found is null)
        {
            throw NoneOf(settings, await all.ConfigureAwait(false));
        }

        if (!all.IsCompleted)
        {
            _ = asking.CancelAsync();
        }

        return found;
    }

    private static async Task<Answer> AskAsync(PostgresSettings settings, PostgresHost host, long newest, CancellationToken cancellationToken)
    {
        try
        {
            var source = new PostgresSource(settings, host);
            await using (source.ConfigureAwait(false))
            {
                var connection = await source.OpenAsync(cancellationToken).ConfigureAwait(false);
                await using (connection.ConfigureAwait(false))
                {
                    return await connection
                        .RunAsync((open, token) => AskAsync(settings, host, newest, open, token), cancellationToken)
                        .ConfigureAwait(false);
                }
            }
        }
        catch (Exception error) when (PostgresErrors.IsOfDriver(error))
        {
            return new Answer(null, $"{host}: {PostgresErrors.Reason(error)}", error);
        }
    }

    private static async Task<Answer> AskAsync(
        PostgresSettings settings,
        PostgresHost host,
        long newest,
        NpgsqlConnection connection,
        CancellationToken cancellationToken)
    {
        int processId;
        var command = connection.Command(Question);
        await using (command.ConfigureAwait(false))
        {
            var row = await command.ExecuteReaderAsync(cancellationToken).ConfigureAwait(false);
            await using (row.ConfigureAwait(false))
            {
                await row.ReadAsync(cancellationToken).ConfigureAwait(false);
                if (row.GetBoolean(0))
                {
                    return new Answer(null, $"{host} is a standby", null);
                }

                if (row.GetString(1) == "on")
                {
                    return new Answer(null, $"{host} has default_transaction_read_only=on", null);
                }

                processId = row.GetInt32(2);
            }
        }

        var timeline = await ReadTimelineAsync(connection, cancellationToken).ConfigureAwait(false);
        return timeline > 0 && timeline < newest
            ? new Answer(null, $"{host} was the primary before a failover", null)
            : new Answer(new PostgresFound(host, PostgresFound.AreSessionsShared(settings, host, connection, processId), timeline), "", null);
    }

    /// <summary>Reads the timeline of a primary server; 0 if it has none.</summary>
    public static async Task<long> ReadTimelineAsync(NpgsqlConnection connection, CancellationToken cancellationToken)
    {
        try
        {
            return await connection.ScalarAsync(Timeline, cancellationToken).ConfigureAwait(false) is string { Length: > TimelineDigits } file
                && long.TryParse(file.AsSpan(0, TimelineDigits), NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out var timeline)
                    ? timeline
                    : 0;
        }
        catch (PostgresException error) when (!PostgresErrors.IsOfConnection(error))
        {
            // Aurora has no such file, and neither have servers that only resemble PostgreSQL.
            connection.RequireOpenAfter(error);
            return 0;
        }
    }

    private static Exception NoneOf(PostgresSettings settings, Answer[] answers)
    {
        var refusals = answers
            .Where(static answer => answer.Error is not null)
            .Select(answer => PostgresErrors.WhileOpening(settings.Description, settings.User, answer.Error!))
            .Where(static error => error is StoreRefusedException)
            .ToArray();
        return refusals.Length == answers.Length
            ? refusals[0]
            : new StoreUnavailableException(
                $"{settings.Description}: no writable server "
                + $"found: {string.Join("; ", answers.Select(static answer => answer.Finding))}");
    }

    /// <param name="Found">The server, if it accepts writes; otherwise null.</param>
    /// <param name="Finding">The reason why the server cannot be used.</param>
    /// <param name="Error">The error that occurred, if any.</param>
    private sealed record Answer(PostgresFound? Found, string Finding, Exception? Error);
}
