using System.Buffers;
using System.Data;
using Npgsql;
using Tansu.Codec.Records;
using static Tansu.Adapters.Stores.PostgresCommands;
using static Tansu.Adapters.Stores.PostgresGuard;

namespace Tansu.Adapters.Stores;

/// <summary>The snapshots of one log. Only the two newest are kept.</summary>
internal sealed class PostgresSnapshots(PostgresConnections connections, string name, int id, Action<string>? notice)
{
    private static readonly string Save =
        $"""
        INSERT INTO tansu_snapshot (log, number, crc32c, content)
        SELECT $1, $2, $3, $4
        WHERE {OnLog(5)} AND {Durably} AND coalesce(
            (SELECT true FROM tansu_entry WHERE log = $1 AND number = $2),
            (SELECT tail >= $2 FROM tansu_log WHERE id = $1))
        ON CONFLICT (log, number) DO UPDATE SET crc32c = excluded.crc32c, content = excluded.content
        """;

    private static readonly string DropOld =
        $"""
        DELETE FROM tansu_snapshot
        WHERE log = $1 AND {OnLog(2)} AND {Durably}
            AND number < (SELECT min(number) FROM (SELECT number FROM tansu_snapshot WHERE log = $1 ORDER BY number DESC LIMIT 2) AS newest)
        """;

    private static readonly string Load =
        $"""
        SELECT number, crc32c, content FROM tansu_snapshot
        WHERE log = $1 AND number < $2 AND {OnLog(3)} ORDER BY number DESC LIMIT 1
        """;

    private readonly LastSeenEntry _seen = connections.Guard.Watch(id, name);

    public async Task SaveAsync(long number, ReadOnlySequence<byte> content, CancellationToken cancellationToken)
    {
        using var bytes = new SequenceStream(content);
        var saved = await connections.RunAsync(
            new($"Saving snapshot {number} of log {name}", content.Length, IsUpload: true),
            (connection, token) => SaveAsync(connection, number, bytes, token),
            cancellationToken).ConfigureAwait(false);
        if (!saved)
        {
            throw new ArgumentOutOfRangeException(nameof(number), number, "The log has no such entry yet.");
        }
    }

    public async Task<Snapshot?> LoadAsync(long belowNumber, CancellationToken cancellationToken)
    {
        while (true)
        {
            // The server reads the whole snapshot from its disk before it sends the first byte.
            var (snapshot, isWhole) = await connections.RunAsync(
                new($"Loading a snapshot of log {name}") { ServerTime = PostgresConnections.LongWork },
                (connection, token) => LoadAsync(connection, belowNumber, token),
                cancellationToken).ConfigureAwait(false);
            if (snapshot is null || isWhole)
            {
                return snapshot;
            }

            notice?.Invoke(
                $"{connections.Description}: snapshot {snapshot.Number} of log {name} is corrupt; falling back to an "
                + "older snapshot");
            belowNumber = snapshot.Number;
        }
    }

    private async Task<bool> SaveAsync(
        NpgsqlConnection connection,
        long number,
        SequenceStream content,
        CancellationToken cancellationToken)
    {
        var save = connections.Guard.CommandOnLog(
            connection,
            Save,
            _seen,
            Parameter(id),
            Parameter(number),
            Parameter((long)Crc32C.Compute(content.Content)),
            Parameter(content));
        if (await save.RunAsync(cancellationToken).ConfigureAwait(false) == 0)
        {
            return false;
        }

        await connections.Guard.CommandOnLog(connection, DropOld, _seen, Parameter(id))
            .RunAsync(cancellationToken).ConfigureAwait(false);
        return true;
    }

    private async Task<(Snapshot? Snapshot, bool IsWhole)> LoadAsync(
        NpgsqlConnection connection,
        long belowNumber,
        CancellationToken cancellationToken)
    {
        using var command =
            connections.Guard.CommandOnLog(connection, Load, _seen, Parameter(id), Parameter(belowNumber));
        var row = await command.ExecuteReaderAsync(CommandBehavior.SequentialAccess, cancellationToken)
            .ConfigureAwait(false);
        await using (row.ConfigureAwait(false))
        {
            if (!await row.ReadAsync(cancellationToken).ConfigureAwait(false))
            {
                return (null, true);
            }

            var number = await row.GetFieldValueAsync<long>(0, cancellationToken).ConfigureAwait(false);
            var checksum = await row.GetFieldValueAsync<long>(1, cancellationToken).ConfigureAwait(false);
            var content = await row.ReadBytesAsync(2, cancellationToken).ConfigureAwait(false);
            return (new Snapshot(number, content), Crc32C.Compute(content) == checksum);
        }
    }
}
