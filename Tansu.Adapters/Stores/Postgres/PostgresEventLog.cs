using System.Buffers;
using System.Data;
using Npgsql;
using static Tansu.Adapters.Stores.PostgresCommands;
using static Tansu.Adapters.Stores.PostgresGuard;

namespace Tansu.Adapters.Stores;

/// <summary>
/// A log in the database: a row of <c>tansu_log</c>, and the rows of <c>tansu_entry</c> that belong to it.
/// </summary>
internal sealed class PostgresEventLog(
    PostgresConnections connections,
    string name,
    int id,
    LogAnnouncer announcer,
    StoreOptions options) : IEventLog
{
    private const int MaxPartBytes = 128 * 1024 * 1024;

    /// <summary>The most bytes of heads that are read at a time.</summary>
    private const int HeadBytesAtOnce = 8 * 1024 * 1024;

    private const int TrimEntriesAtOnce = 128;

    private const string Find =
        """
        SELECT id, tail,
            (SELECT max(number) FROM tansu_entry WHERE log = id),
            (SELECT max(number) FROM tansu_snapshot WHERE log = id)
        FROM tansu_log WHERE name = $1
        """;

    private const string FindMark = $"SELECT 1 FROM tansu_blob WHERE name = '{StoreMarks.Prefix}' || $1";

    /// <summary>Creates a log, unless its mark shows that the log has existed and is lost.</summary>
    private const string Create =
        $"INSERT INTO tansu_log (name) SELECT $1 WHERE NOT EXISTS ({FindMark}) AND {Durably} ON CONFLICT DO NOTHING";

    /// <summary>
    /// Reads heads up to a limit of bytes. The server knows the lengths of external values without reading them, so
    /// entries beyond the limit cost nothing.
    /// </summary>
    /// <remarks>
    /// The newest entry gives the tail, because the log's row may have many dead versions. The row decides if the
    /// entries end before one that this broker has seen, or has had a conflict with.
    /// </remarks>
    private static readonly string Heads =
        $"""
        WITH found AS (SELECT coalesce(
            (SELECT number FROM tansu_entry WHERE log = $1 AND number >= greatest($5, $7) ORDER BY number DESC LIMIT 1),
            (SELECT tail FROM tansu_log WHERE id = $1)) AS tail)
        SELECT tail, current_setting('synchronous_standby_names') <> '',
            CASE WHEN tail > $7 THEN (
                SELECT substring(head FROM 1 FOR {EntryHead.IdentityBytes}) FROM tansu_entry
                WHERE log = $1 AND number = (SELECT tail FROM found)) END,
            statement_timestamp(), number, payload_length, head
        FROM found LEFT JOIN (
            SELECT number, head, octet_length(payload) AS payload_length,
                sum(octet_length(head)) OVER (ORDER BY number) - octet_length(head) AS bytes_before
            FROM (SELECT number, head, payload FROM tansu_entry WHERE log = $1 AND number > $2 ORDER BY number LIMIT $3) AS next
        ) AS sized ON bytes_before < $4
        WHERE tail IS NOT NULL AND {OnLog(6)}
        ORDER BY number
        """;

    /// <summary>
    /// Commits a change that blocks no append: a row lock, which goes into the write-ahead log. The synchronous standby
    /// confirms that log in order, and so has all earlier commits when this one returns.
    /// </summary>
    private static readonly string AwaitStandby =
        $"SELECT FROM tansu_log WHERE id = $1 AND {OnLog(2)} AND {Durably} FOR KEY SHARE";

    private static readonly string Payload =
        $"""
        SELECT octet_length(payload), substring(payload FROM $3 FOR $4) FROM tansu_entry
        WHERE log = $1 AND number = $2 AND {OnLog(5)}
        """;

    private static readonly string Payloads =
        $"""
        SELECT (SELECT substring(payload FROM skipped + 1 FOR bytes) FROM tansu_entry WHERE log = $1 AND number = entry)
        FROM unnest($2::bigint[], $3::integer[], $4::integer[]) WITH ORDINALITY AS wanted (entry, skipped, bytes, place)
        WHERE {OnLog(5)} ORDER BY place
        """;

    /// <summary>Deletes the lowest entries first, so that the remaining ones have no gaps.</summary>
    /// <remarks>
    /// The search skips the dead rows of earlier trims, unless a restore has brought those entries back.
    /// </remarks>
    private static readonly string Trim =
        $"""
        WITH lowest AS (
            SELECT number FROM tansu_entry
            WHERE log = $1 AND {OnLog(5)}
                AND number >= coalesce((SELECT 0 FROM tansu_entry WHERE log = $1 AND number = $4 - 1), $4)
            ORDER BY number LIMIT 1),
        deleted AS (
            DELETE FROM tansu_entry
            WHERE log = $1 AND number >= (TABLE lowest) AND number < least($2, (TABLE lowest) + $3) AND {Durably}
            RETURNING number)
        SELECT coalesce(max(number) + 1, (TABLE lowest), $4), count(*) FROM deleted
        """;

    private readonly PostgresAppends _appends = new(connections, name, id, options);
    private readonly PostgresSnapshots _snapshots = new(connections, name, id, options.OnDamage);
    private readonly LastSeenEntry _seen = connections.Guard.Watch(id, name);
    private long _conflictAt;
    private long _trimmedBelow;
    private long _durableUntil;
    private int _disposed;

    public string Name => name;

    public Exception? AppendError { get; private set; }

    public bool ReadsManyPayloads => true;

    /// <summary>Whether the log must be opened again before it can be used.</summary>
    public bool IsDisposed => Volatile.Read(ref _disposed) != 0;

    /// <summary>Finds or creates a log.</summary>
    /// <exception cref="StoreRefusedException">
    /// The log's tail, entries and snapshots contradict one another.
    /// </exception>
    public static Task<PostgresEventLog> OpenAsync(
        PostgresConnections connections,
        string name,
        LogAnnouncer announcer,
        StoreOptions options) =>
        connections.RunAsync(
            new($"Opening log {name}"),
            async (connection, token) =>
            {
                var id = await FindAsync(connection, connections.Description, name, token).ConfigureAwait(false);
                if (id is null && options.IsReadOnly)
                {
                    throw new StoreRefusedException($"There is no log {name} in {connections.Description}.")
                    {
                        LogEnd = 0,
                    };
                }

                id ??= await CreateAsync(connection, connections.Description, name, token).ConfigureAwait(false);
                return new PostgresEventLog(connections, name, id.Value, announcer, options);
            },
            CancellationToken.None);

    public async ValueTask<AppendOutcome> TryAppendAsync(
        long number,
        ReadOnlySequence<byte> head,
        ReadOnlySequence<byte> payload,
        CancellationToken cancellationToken)
    {
        ObjectDisposedException.ThrowIf(IsDisposed, this);
        ArgumentOutOfRangeException.ThrowIfZero(head.Length, nameof(head));
        ArgumentOutOfRangeException.ThrowIfGreaterThan(head.Length, MaxPartBytes, nameof(head));
        ArgumentOutOfRangeException.ThrowIfGreaterThan(payload.Length, MaxPartBytes, nameof(payload));
        cancellationToken.ThrowIfCancellationRequested();
        if (number < 1)
        {
            return AppendOutcome.Conflict;
        }

        using var headBytes = new SequenceStream(head);
        using var payloadBytes = new SequenceStream(payload);
        var uploads = connections.Guard.Uploads;
        var request = new TransferRequest(
            $"Appending entry {number} to log {name}", head.Length + payload.Length, IsUpload: true, IsCommit: true);
        var isSent = false;
        Task<bool> InsertAsync(NpgsqlConnection connection, CancellationToken token)
        {
            isSent = true;
            return _appends.InsertAsync(connection, number, headBytes, payloadBytes, token);
        }

        try
        {
            if (!await connections.SendAsync(request, InsertAsync, cancellationToken).ConfigureAwait(false))
            {
                Volatile.Write(ref _conflictAt, number);
                return AppendOutcome.Conflict;
            }
        }
        catch (Exception error) when (PostgresErrors.IsOfDriver(error))
        {
            var translated = connections.Translate(request.Key, error, cancellationToken);
            if (isSent && !PostgresErrors.SaysNotCommitted(error))
            {
                AppendError = translated;
                return AppendOutcome.Unknown;
            }

            throw translated;
        }

        _seen.Note(number, head);
        Volatile.Write(ref _durableUntil, number);
        connections.Guard.NoteEntryAfter(uploads);
        announcer.Announce(name);
        return AppendOutcome.Appended;
    }

    public async ValueTask<EntryHeads> ReadHeadsAsync(
        long after,
        int maxEntries,
        CancellationToken cancellationToken)
    {
        ObjectDisposedException.ThrowIf(IsDisposed, this);
        ArgumentOutOfRangeException.ThrowIfNegative(after);
        ArgumentOutOfRangeException.ThrowIfLessThan(maxEntries, 1);
        var (heads, tail, hasSynchronousStandby) = await connections.RunAsync(
            new($"Reading log {name}"),
            (connection, token) => ReadHeadsAsync(connection, after, maxEntries, token),
            cancellationToken).ConfigureAwait(false);

        // A commit whose wait for the standby was cancelled is visible, although a failover would lose it.
        if (hasSynchronousStandby && !options.IsReadOnly
            && heads.Count > 0 && heads[^1].Number > Volatile.Read(ref _durableUntil))
        {
            await connections.RunAsync(
                new($"Waiting for the synchronous standby to confirm entry {tail} of log {name}"),
                (connection, token) => Guarded(connection, AwaitStandby).RunAsync(token),
                cancellationToken).ConfigureAwait(false);
            Volatile.Write(ref _durableUntil, tail);
        }

        return heads;
    }

    public void NoteEntry(EntryHead head) => _seen.Note(head.Number, new(head.Head));

    public async ValueTask ReadPayloadAsync(
        long number,
        int position,
        Memory<byte> destination,
        CancellationToken cancellationToken)
    {
        ObjectDisposedException.ThrowIf(IsDisposed, this);
        var length = await connections.ReadAsync(
            new($"Reading entry {number} of log {name}", destination.Length),
            (connection, token) => ReadRangeAsync(
                Guarded(
                    connection,
                    Payload,
                    Parameter(number),
                    Parameter(Math.Clamp(position, 0, MaxPartBytes) + 1),
                    Parameter(destination.Length)),
                position,
                destination,
                token),
            cancellationToken).ConfigureAwait(false)
            ?? throw new EntryMissingException(name, number);
        ArgumentOutOfRangeException.ThrowIfNegative(position);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(position, length - destination.Length);
    }

    public async ValueTask<bool> TryReadPayloadsAsync(
        IReadOnlyList<PayloadRange> ranges, CancellationToken cancellationToken)
    {
        ObjectDisposedException.ThrowIf(IsDisposed, this);
        return await connections.ReadAsync(
            new($"Reading entries of log {name}", ranges.Sum(static range => range.Destination.Length)),
            (connection, token) => FillAsync(connection, ranges, token),
            cancellationToken).ConfigureAwait(false);
    }

    public async ValueTask SaveSnapshotAsync(
        long number,
        ReadOnlySequence<byte> content,
        CancellationToken cancellationToken)
    {
        ObjectDisposedException.ThrowIf(IsDisposed, this);
        ArgumentOutOfRangeException.ThrowIfLessThan(number, 1);
        await _snapshots.SaveAsync(number, content, cancellationToken).ConfigureAwait(false);
    }

    public async ValueTask<Snapshot?> LoadSnapshotAsync(long belowNumber, CancellationToken cancellationToken)
    {
        ObjectDisposedException.ThrowIf(IsDisposed, this);
        var snapshot = await _snapshots.LoadAsync(belowNumber, cancellationToken).ConfigureAwait(false);
        _seen.Note(snapshot?.Number ?? 0, head: default);
        return snapshot;
    }

    public async ValueTask TrimAsync(long below, CancellationToken cancellationToken)
    {
        ObjectDisposedException.ThrowIf(IsDisposed, this);
        while (await connections.RunAsync(
            new($"Trimming log {name}") { ServerTime = PostgresConnections.LongWork },
            (connection, token) => TrimSomeAsync(connection, below, token),
            cancellationToken).ConfigureAwait(false) > 0)
        {
        }
    }

    public ValueTask DisposeAsync()
    {
        Volatile.Write(ref _disposed, 1);
        return ValueTask.CompletedTask;
    }

    /// <summary>
    /// Reads a row with the length of a value and a range of it. Fills the buffer if the range is inside the value.
    /// </summary>
    /// <returns>The length of the whole value; null if there is no row.</returns>
    internal static async Task<int?> ReadRangeAsync(
        NpgsqlCommand command,
        long position,
        Memory<byte> destination,
        CancellationToken cancellationToken)
    {
        await using (command.ConfigureAwait(false))
        {
            var row = await command.ExecuteReaderAsync(CommandBehavior.SequentialAccess, cancellationToken).ConfigureAwait(false);
            await using (row.ConfigureAwait(false))
            {
                if (!await row.ReadAsync(cancellationToken).ConfigureAwait(false))
                {
                    return null;
                }

                var length = row.GetInt32(0);
                if (position >= 0 && position <= length - destination.Length && !destination.IsEmpty)
                {
                    await row.FillAsync(1, destination, cancellationToken).ConfigureAwait(false);
                }

                return length;
            }
        }
    }

    /// <summary>Creates a log, and returns its id.</summary>
    /// <remarks>
    /// Logical replication copies no sequences, so a moved database offers ids that are taken. Each attempt uses one
    /// up, which needs no privilege on the sequence.
    /// </remarks>
    private static async Task<int> CreateAsync(
        NpgsqlConnection connection, string store, string name, CancellationToken token)
    {
        while (true)
        {
            var isMarked = await connection.Command(Create, Parameter(name)).RunAsync(token).ConfigureAwait(false) == 0
                && await connection.ScalarAsync(FindMark, token, Parameter(name)).ConfigureAwait(false) is not null;
            if (await FindAsync(connection, store, name, token).ConfigureAwait(false) is { } id)
            {
                return id;
            }

            if (isMarked)
            {
                throw StoreMarks.Lost($"{store}: log {name} is missing from table tansu_log", 0);
            }
        }
    }

    private static async Task<int?> FindAsync(
        NpgsqlConnection connection,
        string store,
        string name,
        CancellationToken cancellationToken)
    {
        using var command = connection.Command(Find, Parameter(name));
        var row = await command.ExecuteReaderAsync(cancellationToken).ConfigureAwait(false);
        await using (row.ConfigureAwait(false))
        {
            if (!await row.ReadAsync(cancellationToken).ConfigureAwait(false))
            {
                return null;
            }

            var tail = row.GetInt64(1);
            if ((!row.IsDBNull(2) && row.GetInt64(2) != tail) || (!row.IsDBNull(3) && row.GetInt64(3) > tail))
            {
                throw new StoreRefusedException(
                    $"{store}: log {name} is corrupt: according to table tansu_log it ends with entry {tail}, which "
                    + "tansu_entry or tansu_snapshot contradicts. Restore the database from a backup.");
            }

            return row.GetInt32(0);
        }
    }

    /// <summary>Makes a command whose parameters are the log's id, the given ones, and those of the guard.</summary>
    private NpgsqlCommand Guarded(
        NpgsqlConnection connection, string statement, params ReadOnlySpan<NpgsqlParameter> own) =>
        connections.Guard.CommandOnLog(connection, statement, _seen, [Parameter(id), .. own]);

    /// <summary>Deletes some of the entries before a number, and returns their count.</summary>
    private async Task<long> TrimSomeAsync(NpgsqlConnection connection, long below, CancellationToken token)
    {
        var from = Volatile.Read(ref _trimmedBelow);
        using var command = Guarded(connection, Trim, Parameter(below), Parameter(TrimEntriesAtOnce), Parameter(from));
        var row = await command.ExecuteReaderAsync(token).ConfigureAwait(false);
        await using (row.ConfigureAwait(false))
        {
            await row.ReadAsync(token).ConfigureAwait(false);
            var (next, count) = (row.GetInt64(0), row.GetInt64(1));

            // The commit follows the row. Disposing the reader would wait for it without a time limit.
            await row.NextResultAsync(token).ConfigureAwait(false);
            Volatile.Write(ref _trimmedBelow, next);
            return count;
        }
    }

    private async Task<bool> FillAsync(
        NpgsqlConnection connection, IReadOnlyList<PayloadRange> ranges, CancellationToken token)
    {
        using var command = Guarded(
            connection,
            Payloads,
            Parameter(ranges.Select(static range => range.Number)),
            Parameter(ranges.Select(static range => (long)range.Position)),
            Parameter(ranges.Select(static range => (long)range.Destination.Length)));
        var row = await command.ExecuteReaderAsync(CommandBehavior.SequentialAccess, token).ConfigureAwait(false);
        await using (row.ConfigureAwait(false))
        {
            var filled = 0;
            for (var index = 0; await row.ReadAsync(token).ConfigureAwait(false); index++)
            {
                if (!await row.IsDBNullAsync(0, token).ConfigureAwait(false)
                    && await row.FillAsync(0, ranges[index].Destination, token).ConfigureAwait(false))
                {
                    filled++;
                }
            }

            return filled == ranges.Count;
        }
    }

    private async Task<(EntryHeads Heads, long Tail, bool HasSynchronousStandby)> ReadHeadsAsync(
        NpgsqlConnection connection,
        long after,
        int maxEntries,
        CancellationToken token)
    {
        using var command = Guarded(
            connection,
            Heads,
            Parameter(after),
            Parameter(maxEntries),
            Parameter(HeadBytesAtOnce),
            Parameter(Volatile.Read(ref _conflictAt)));
        var sentAt = options.Clock?.GetTimestamp() ?? 0;
        var row = await command.ExecuteReaderAsync(CommandBehavior.SequentialAccess, token).ConfigureAwait(false);
        await using (row.ConfigureAwait(false))
        {
            var heads = new List<EntryHead>();
            long? tail = null;
            var hasSynchronousStandby = false;
            while (await row.ReadAsync(token).ConfigureAwait(false))
            {
                if (tail is null)
                {
                    tail = await row.GetFieldValueAsync<long>(0, token).ConfigureAwait(false);
                    hasSynchronousStandby = await row.GetFieldValueAsync<bool>(1, token).ConfigureAwait(false);
                    var identity = await row.IsDBNullAsync(2, token).ConfigureAwait(false)
                        ? []
                        : await row.ReadBytesAsync(2, token).ConfigureAwait(false);
                    _seen.Note(tail.Value, new(identity));
                    var serverTime = await row.GetFieldValueAsync<DateTime>(3, token).ConfigureAwait(false);
                    options.Clock?.Report(sentAt, serverTime);
                }

                if (!await row.IsDBNullAsync(4, token).ConfigureAwait(false))
                {
                    var number = await row.GetFieldValueAsync<long>(4, token).ConfigureAwait(false);
                    var payloadLength = await row.GetFieldValueAsync<int>(5, token).ConfigureAwait(false);
                    var head = await row.ReadBytesAsync(6, token).ConfigureAwait(false);
                    heads.Add(new EntryHead(number, head, payloadLength));
                }
            }

            if (tail is null)
            {
                throw new StoreRefusedException(
                    $"{connections.Description}: log {name} has disappeared from table tansu_log. Restore the database from a backup.");
            }

            // Stop before a row that was lost. The next read begins there, and reports it.
            List<EntryHead> whole = [.. heads.TakeWhile((head, index) => head.Number == after + 1 + index)];
            var isEnd = whole.Count > 0 && whole[^1].Number >= tail;
            return after < tail && whole.Count == 0
                ? throw new EntryMissingException(name, after + 1)
                : (new EntryHeads(whole, isEnd), tail.Value, hasSynchronousStandby);
        }
    }
}
