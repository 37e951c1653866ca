using System.Buffers;
using System.Runtime.CompilerServices;
using Npgsql;
using static Tansu.Adapters.Stores.PostgresCommands;
using static Tansu.Adapters.Stores.PostgresGuard;

namespace Tansu.Adapters.Stores;

/// <summary>Stores objects as rows of <c>tansu_blob</c>.</summary>
internal sealed class PostgresBlobs(PostgresConnections connections) : IBlobStore
{
    /// <summary>
    /// The largest object in bytes. The server limits a value, and the message that carries it, to 1 GiB.
    /// </summary>
    private const int MaxBytes = 1000 * 1024 * 1024;

    private const int NamesAtOnce = 100;
    private const int PageSize = 1000;

    /// <summary>Characters that sort before and after all those of a name.</summary>
    private const char Lowest = '\u0001';
    private const char Highest = '\u007f';

    private static readonly string Put =
        $"""
        INSERT INTO tansu_blob (name, content) SELECT $1, $2 WHERE {OnServer(3)} AND {Durably}
        ON CONFLICT (name) DO UPDATE SET content = excluded.content, last_modified = excluded.last_modified
        """;

    private static readonly string Read =
        $"""
        SELECT octet_length(content), substring(content FROM $2 FOR $3) FROM tansu_blob
        WHERE name = $1 AND {OnServer(4)}
        """;

    private static readonly string Delete =
        $"DELETE FROM tansu_blob WHERE name = ANY (string_to_array($1, ',')) AND {OnServer(2)} AND {Durably}";

    /// <summary>
    /// Lists a range of names. Names are sorted by their bytes, so those with the same beginning form a range, and no
    /// pattern is needed.
    /// </summary>
    private static readonly string List =
        $"""
        SELECT name, octet_length(content), last_modified FROM tansu_blob
        WHERE name >= $1 AND name < $2 AND {OnServer(4)} ORDER BY name LIMIT $3
        """;

    private static readonly SearchValues<char> PrefixChars =
        SearchValues.Create("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./");

    public async ValueTask PutAsync(string name, ReadOnlySequence<byte> content, CancellationToken cancellationToken)
    {
        StoreNames.CheckBlob(name);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(content.Length, MaxBytes, nameof(content));
        cancellationToken.ThrowIfCancellationRequested();
        using var bytes = new SequenceStream(content);
        await connections.RunAsync(
            new($"Storing object {name}", content.Length, IsUpload: true),
            (connection, token) => Guarded(connection, Put, Parameter(name), Parameter(bytes)).RunAsync(token),
            cancellationToken).ConfigureAwait(false);
        if (DataObjectName.TimeOf(name) > 0)
        {
            connections.Guard.NoteUpload();
        }
    }

    public async ValueTask ReadAsync(string name, long position, Memory<byte> destination, CancellationToken cancellationToken)
    {
        StoreNames.CheckBlob(name);
        ArgumentOutOfRangeException.ThrowIfNegative(position);
        var length = await connections.ReadAsync(
            new($"Reading object {name}", destination.Length),
            (connection, token) => PostgresEventLog.ReadRangeAsync(
                Guarded(
                    connection,
                    Read,
                    Parameter(name),
                    Parameter((int)Math.Min(position, MaxBytes) + 1),
                    Parameter(destination.Length)),
                position,
                destination,
                token),
            cancellationToken).ConfigureAwait(false)
            ?? throw new BlobMissingException(name, $"There is no object {name}.");
        if (position > length - destination.Length)
        {
            throw new BlobMissingException(name, $"Object {name} has {length} bytes, too few for the requested range.");
        }
    }

    public async ValueTask DeleteAsync(IReadOnlyList<string> names, CancellationToken cancellationToken)
    {
        for (var i = 0; i < names.Count; i++)
        {
            StoreNames.CheckBlob(names[i]);
        }

        cancellationToken.ThrowIfCancellationRequested();
        foreach (var some in names.Chunk(NamesAtOnce))
        {
            await connections.RunAsync(
                new("Deleting objects"),
                (connection, token) => Guarded(connection, Delete, Parameter(string.Join(',', some))).RunAsync(token),
                cancellationToken).ConfigureAwait(false);
        }
    }

    public async IAsyncEnumerable<BlobInfo> ListAsync(
        string prefix,
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        if (prefix.AsSpan().ContainsAnyExcept(PrefixChars))
        {
            // No name has such a beginning.
            yield break;
        }

        var from = prefix;
        while (true)
        {
            var start = from;
            var page = await connections.RunAsync(
                new("Listing objects"),
                (connection, token) => ListAsync(
                    Guarded(connection, List, Parameter(start), Parameter(prefix + Highest), Parameter(PageSize)),
                    token),
                cancellationToken).ConfigureAwait(false);
            foreach (var info in page)
            {
                yield return info;
            }

            if (page.Count < PageSize)
            {
                yield break;
            }

            from = page[^1].Name + Lowest;
        }
    }

    private NpgsqlCommand Guarded(
        NpgsqlConnection connection, string statement, params ReadOnlySpan<NpgsqlParameter> own) =>
        connection.Command(statement, [.. own, connections.Guard.Server()]);

    private static async Task<List<BlobInfo>> ListAsync(NpgsqlCommand command, CancellationToken cancellationToken)
    {
        await using (command.ConfigureAwait(false))
        {
            var row = await command.ExecuteReaderAsync(cancellationToken).ConfigureAwait(false);
            await using (row.ConfigureAwait(false))
            {
                var page = new List<BlobInfo>();
                while (await row.ReadAsync(cancellationToken).ConfigureAwait(false))
                {
                    page.Add(new BlobInfo(row.GetString(0), row.GetInt32(1), new DateTimeOffset(row.GetDateTime(2))));
                }

                return page;
            }
        }
    }
}
