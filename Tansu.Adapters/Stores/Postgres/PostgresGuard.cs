using System.Collections.Concurrent;
using Npgsql;
using static Tansu.Adapters.Stores.PostgresCommands;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Keeps a store from reading or writing a database that has lost commits which the store has seen. Each statement
/// carries a condition that fails on any server process but the verified one. A check of new connections would not do,
/// since a pooler keeps its clients connected through a failover.
/// </summary>
/// <param name="description">The store's description, for messages.</param>
/// <param name="first">The server process on which the store was opened.</param>
/// <param name="endsAtFailover">See <see cref="StoreOptions.EndsAtFailover"/>.</param>
internal sealed class PostgresGuard(string description, PostgresProcess first, bool endsAtFailover)
{
    /// <summary>Plain SQL cannot raise an error, so a failed condition casts this text to a boolean.</summary>
    private const string Violation = "Tansu detected a restart or failover of the server";

    /// <summary>Returns the tail of a log that lacks an entry; 0 if the log itself is lost.</summary>
    private static readonly string FindLoss =
        $"""
        SELECT coalesce(tail, 0) FROM (SELECT (SELECT tail FROM tansu_log WHERE id = $1 AND name = $5)) AS found (tail)
        WHERE (tail IS NULL OR NOT {HasEntry(2)}) AND {OnServer(4)}
        """;

    private readonly ConcurrentDictionary<(int Id, string Name), LastSeenEntry> _logs = new();
    private readonly TaskCompletionSource _ended = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile PostgresProcess _verified = first;
    private long _uploads;
    private long _uploadsBeforeEntry;

    /// <summary>The timeline of the verified server; 0 if it has none.</summary>
    public long Timeline => _verified.Timeline;

    /// <summary>Fails with <see cref="StoreRolledBackException"/> when the store can no longer be used.</summary>
    public Task Ended => _ended.Task;

    /// <summary>The number of data objects that this store has uploaded.</summary>
    public long Uploads => Volatile.Read(ref _uploads);

    /// <summary>The condition for the verified server. The numbered parameter is <see cref="Server"/>.</summary>
    public static string OnServer(int parameter) => Required($"pg_postmaster_start_time() = ${parameter}");

    /// <summary>
    /// The condition for the verified server and an intact log, whose id is the first parameter.
    /// <see cref="CommandOnLog"/> adds three parameters, beginning with the numbered one.
    /// </summary>
    public static string OnLog(int parameter) => $"{OnServer(parameter)} AND {Required(HasEntry(parameter + 1))}";

    /// <summary>Whether a statement failed by one of these conditions, and so had no effect.</summary>
    public static bool IsViolation(Exception error) =>
        error is PostgresException { SqlState: PostgresErrorCodes.InvalidTextRepresentation } said
        && said.MessageText.Contains(Violation, StringComparison.Ordinal);

    /// <summary>Makes the parameter of <see cref="OnServer"/>.</summary>
    /// <exception cref="StoreRolledBackException">The store can no longer be used.</exception>
    public NpgsqlParameter Server() =>
        Ended.Exception?.InnerException is { } rollback ? throw rollback : Parameter(_verified.StartedAt);

    /// <summary>Makes the command for a statement with <see cref="OnLog"/>.</summary>
    public NpgsqlCommand CommandOnLog(
        NpgsqlConnection connection, string statement, LastSeenEntry seen, params ReadOnlySpan<NpgsqlParameter> own)
    {
        var (number, identity) = seen.Value;
        return connection.Command(statement, [.. own, Server(), Parameter(number), Parameter(identity)]);
    }

    /// <summary>Returns the place where a log notes its newest entry.</summary>
    public LastSeenEntry Watch(int id, string name) => _logs.GetOrAdd((id, name), static _ => new());

    /// <summary>Counts the upload of a data object, to which a later entry may refer.</summary>
    public void NoteUpload() => Interlocked.Increment(ref _uploads);

    /// <summary>Notes that a watched entry was committed after these uploads, and so proves that they exist.</summary>
    public void NoteEntryAfter(long uploads) => Volatile.Write(ref _uploadsBeforeEntry, uploads);

    /// <summary>Examines the server after a violation, and accepts it if it has all that the store has seen.</summary>
    /// <exception cref="StoreRolledBackException">The server has lost commits, or may have.</exception>
    public async Task VerifyAsync(NpgsqlConnection connection, CancellationToken cancellationToken)
    {
        var known = _verified;
        var found = await PostgresProcess.ReadAsync(connection, description, cancellationToken).ConfigureAwait(false);
        var problem = await FindLossAsync(connection, found, cancellationToken).ConfigureAwait(false)
            ?? (endsAtFailover ? FindRisk(known, found) : null);
        if (problem is not null)
        {
            var rollback = new StoreRolledBackException($"{description}: {problem}") { Timeline = found.Timeline };
            _ended.TrySetException(rollback);
            throw rollback;
        }

        _verified = found;
    }

    private static string Required(string condition) =>
        $"(CASE WHEN {condition} THEN 'true' ELSE '{Violation}' END)::boolean";

    /// <summary>Compares an entry with a number and an identity. The log only has to reach a trimmed entry.</summary>
    private static string HasEntry(int parameter) =>
        $"""
        coalesce(
            (SELECT substring(head FROM 1 FOR octet_length(${parameter + 1})) = ${parameter + 1}
                FROM tansu_entry WHERE log = $1 AND number = ${parameter}),
            (SELECT tail >= ${parameter} FROM tansu_log WHERE id = $1),
            true)
        """;

    private string? FindRisk(PostgresProcess known, PostgresProcess found)
    {
        if (found.Timeline != known.Timeline)
        {
            return $"the database has failed over from timeline {known.Timeline} to {found.Timeline}";
        }

        if (found.Timeline == 0 && found != known)
        {
            return "the server has restarted or failed over";
        }

        return found != known && Uploads != Volatile.Read(ref _uploadsBeforeEntry)
            ? "the server has restarted since this broker's last upload"
            : null;
    }

    private async Task<string?> FindLossAsync(
        NpgsqlConnection connection, PostgresProcess server, CancellationToken cancellationToken)
    {
        foreach (var ((id, name), seen) in _logs)
        {
            var (number, identity) = seen.Value;
            NpgsqlParameter[] parameters =
                [Parameter(id), Parameter(number), Parameter(identity), Parameter(server.StartedAt), Parameter(name)];
            var found = await connection.ScalarAsync(FindLoss, cancellationToken, parameters).ConfigureAwait(false);
            if (found is long tail)
            {
                var finding = tail < number
                    ? $"log {name} ends with entry {tail}, but this broker has seen entry {number}"
                    : $"entry {number} of log {name} is not the one that this broker has seen";
                return $"{finding}: the database has lost commits in a failover or a restore";
            }
        }

        return null;
    }
}
