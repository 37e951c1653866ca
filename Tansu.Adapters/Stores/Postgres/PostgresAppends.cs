using Npgsql;
using static Tansu.Adapters.Stores.PostgresCommands;
using static Tansu.Adapters.Stores.PostgresGuard;

namespace Tansu.Adapters.Stores;

/// <summary>The compare-and-swap of one log.</summary>
/// <remarks>
/// All statements make the same change under the same row lock. The faster ones can miss the row, so only
/// <see cref="Append"/> reports a conflict.
/// </remarks>
internal sealed class PostgresAppends(PostgresConnections connections, string name, int id, StoreOptions options)
{
    /// <summary>
    /// The condition for the verified server, soon after a full check by that server's clock. A busy writer so saves
    /// the lookup and the returned row, which add a tenth to a commit.
    /// </summary>
    private const string Proven = "pg_postmaster_start_time() = $5 AND statement_timestamp() < $6";

    private const string Returning = " RETURNING statement_timestamp(), (SELECT address::text FROM advanced)";

    private static readonly string Append = AppendIf(OnLog(5)) + Returning;
    private static readonly string AppendAt = AppendIf($"{OnLog(5)} AND ctid = $8::tid") + Returning;
    private static readonly string AppendAgain = AppendIf(Proven);
    private static readonly string AppendAgainAt = AppendIf($"{Proven} AND ctid = $7::tid") + Returning;

    /// <summary>Too short to restore the tables of a running server and to write the lost entries again.</summary>
    private static readonly TimeSpan ProofLifetime = TimeSpan.FromMilliseconds(250);

    private readonly LastSeenEntry _seen = connections.Guard.Watch(id, name);
    private readonly PostgresLogRow _row = new(commits => options.OnNotice?.Invoke(
        $"{connections.Description}: a long transaction has kept PostgreSQL from cleaning up after the last {commits} "
        + $"commits to log {name}. Tables grow and commits gradually slow down until it ends. Look for the oldest "
        + "backend_xmin in pg_stat_activity, or xmin in pg_replication_slots"));

    private volatile Proof? _proof;

    /// <summary>Appends an entry; false after a conflict. Throws the driver's errors.</summary>
    public async Task<bool> InsertAsync(
        NpgsqlConnection connection, long number, SequenceStream head, SequenceStream payload, CancellationToken token)
    {
        var address = _row.TakeAddress();

        // Expire the proof early here, so that the server seldom has to reject it.
        if (_proof is { } proof && options.TimeProvider.GetElapsedTime(proof.Timestamp) < ProofLifetime * 0.8)
        {
            using var again = connection.Command(
                address is null ? AppendAgain : AppendAgainAt,
                [.. Entry(), connections.Guard.Server(), Parameter(proof.ServerTime + ProofLifetime)]);
            if (address is null
                ? await again.ExecuteNonQueryAsync(token).ConfigureAwait(false) > 0
                : await RunAsync(again, number, address, token).ConfigureAwait(false) is not null)
            {
                return true;
            }
        }

        _proof = null;
        return (address is not null && await ProveAsync(AppendAt, address).ConfigureAwait(false))
            || await ProveAsync(Append, at: null).ConfigureAwait(false);

        NpgsqlParameter[] Entry() => [Parameter(id), Parameter(number), Parameter(head), Parameter(payload)];

        async Task<bool> ProveAsync(string statement, string? at)
        {
            using var command = connections.Guard.CommandOnLog(connection, statement, _seen, Entry());
            var found = await RunAsync(command, number, at, token).ConfigureAwait(false);
            _proof = found;
            return found is not null;
        }
    }

    /// <summary>Makes the statement that appends an entry by compare-and-swap.</summary>
    /// <remarks>
    /// Of two concurrent appends, the second waits for the first one's lock on the log's row. It then reads the row
    /// again, finds another tail, and inserts nothing.
    /// </remarks>
    private static string AppendIf(string condition) =>
        $"""
        WITH advanced AS (
            UPDATE tansu_log SET tail = $2 WHERE id = $1 AND tail = $2 - 1 AND {condition}
            RETURNING id, ctid AS address)
        INSERT INTO tansu_entry (log, number, head, payload) SELECT id, $2, $3, $4 FROM advanced
        WHERE {Durably}
        """;

    /// <summary>Runs a statement with <see cref="Returning"/>; null if it has changed nothing.</summary>
    private async Task<Proof?> RunAsync(NpgsqlCommand command, long number, string? address, CancellationToken token)
    {
        if (address is not null)
        {
            command.Parameters.Add(Parameter(address));
        }

        var (begun, sentAt) = (options.TimeProvider.GetTimestamp(), options.Clock?.GetTimestamp() ?? 0);
        var row = await command.ExecuteReaderAsync(token).ConfigureAwait(false);
        await using (row.ConfigureAwait(false))
        {
            if (!await row.ReadAsync(token).ConfigureAwait(false))
            {
                return null;
            }

            var serverTime = row.GetDateTime(0);
            var newAddress = row.GetString(1);
            options.Clock?.Report(sentAt, serverTime);

            // The commit follows the row. Disposing the reader would wait for it without a time limit.
            await row.NextResultAsync(token).ConfigureAwait(false);
            _row.Note(number, newAddress);
            return new Proof(begun, serverTime);
        }
    }

    /// <summary>An append that found the log intact: its local timestamp, and the server's time.</summary>
    private sealed record Proof(long Timestamp, DateTime ServerTime);
}
