using System.Data;
using Npgsql;
using NpgsqlTypes;

namespace Tansu.Adapters.Stores;

/// <summary>Short forms for the driver's commands and parameters, which are all positional.</summary>
internal static class PostgresCommands
{
    /// <summary>
    /// A condition that is always true, and makes its transaction wait until the commit is durable. Every statement
    /// that writes must have it.
    /// </summary>
    /// <remarks>
    /// <para>A provider, or another user of a pooler's session, may have set <c>synchronous_commit</c> to <c>off</c>.
    /// The change ends with the transaction, so it needs no session of its own.</para>
    /// <para>Without <c>fsync</c> only standbys keep a commit, as on Neon, and <c>local</c> does not wait for
    /// them.</para>
    /// <para>Only a warning reports a cancelled wait for the synchronous standby, so warnings must be sent.</para>
    /// </remarks>
    public const string Durably =
        """
        CASE WHEN current_setting('synchronous_commit') = 'off'
            OR (current_setting('synchronous_commit') = 'local' AND current_setting('fsync') = 'off')
        THEN set_config('synchronous_commit', 'on', true) = 'on' ELSE true END
        AND CASE WHEN current_setting('client_min_messages') = 'error'
        THEN set_config('client_min_messages', 'warning', true) = 'warning' ELSE true END
        """;

    public static NpgsqlCommand Command(this NpgsqlConnection connection, string statement, params ReadOnlySpan<NpgsqlParameter> parameters)
    {
        var command = connection.CreateCommand();
        command.CommandText = statement;
        foreach (var parameter in parameters)
        {
            command.Parameters.Add(parameter);
        }

        return command;
    }

    /// <summary>Runs a command and disposes it. Returns the number of rows that it has changed.</summary>
    public static async Task<int> RunAsync(this NpgsqlCommand command, CancellationToken cancellationToken)
    {
        using (command)
        {
            return await command.ExecuteNonQueryAsync(cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Runs a statement. Returns the first column of its first row, or null if there is no row.</summary>
    public static async Task<object?> ScalarAsync(
        this NpgsqlConnection connection,
        string statement,
        CancellationToken cancellationToken,
        params NpgsqlParameter[] parameters)
    {
        using var command = connection.Command(statement, parameters);
        return await command.ExecuteScalarAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Reports a connection that broke right after a statement's error, which the driver hides.</summary>
    public static void RequireOpenAfter(this NpgsqlConnection connection, PostgresException error)
    {
        if (connection.FullState != ConnectionState.Open)
        {
            throw new NpgsqlException($"the connection was lost after error {error.SqlState}", new IOException());
        }
    }

    public static NpgsqlParameter Parameter(long value) =>
        new NpgsqlParameter<long> { TypedValue = value, NpgsqlDbType = NpgsqlDbType.Bigint };

    public static NpgsqlParameter Parameter(int value) =>
        new NpgsqlParameter<int> { TypedValue = value, NpgsqlDbType = NpgsqlDbType.Integer };

    public static NpgsqlParameter Parameter(DateTime value) =>
        new NpgsqlParameter<DateTime> { TypedValue = value, NpgsqlDbType = NpgsqlDbType.TimestampTz };

    public static NpgsqlParameter Parameter(string value) =>
        new NpgsqlParameter<string> { TypedValue = value, NpgsqlDbType = NpgsqlDbType.Text };

    /// <summary>Sends an array as text, which the statement casts. The driver is built without arrays.</summary>
    public static NpgsqlParameter Parameter(IEnumerable<long> values) => Parameter($"{{{string.Join(',', values)}}}");

    public static NpgsqlParameter Parameter(ReadOnlyMemory<byte> value) =>
        new NpgsqlParameter<ReadOnlyMemory<byte>> { TypedValue = value, NpgsqlDbType = NpgsqlDbType.Bytea };

    /// <summary>
    /// Sends the whole stream, even if an earlier statement has read it. A contiguous copy would take megabytes of heap
    /// that no budget counts.
    /// </summary>
    public static NpgsqlParameter Parameter(SequenceStream value)
    {
        value.Position = 0;
        value.Upload = Transfer.Current;
        return new NpgsqlParameter<Stream> { TypedValue = value, NpgsqlDbType = NpgsqlDbType.Bytea };
    }

    /// <summary>Fills <paramref name="destination"/> from a column of the current row.</summary>
    /// <returns>False if the column has fewer bytes.</returns>
    public static async Task<bool> FillAsync(
        this NpgsqlDataReader row,
        int column,
        Memory<byte> destination,
        CancellationToken cancellationToken)
    {
        var stream = await row.GetStreamAsync(column, cancellationToken).ConfigureAwait(false);
        await using (stream.ConfigureAwait(false))
        {
            return await FillAsync(stream, destination, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Reads a column of the current row. With sequential access, each part counts as progress.</summary>
    public static async ValueTask<byte[]> ReadBytesAsync(
        this NpgsqlDataReader row, int column, CancellationToken cancellationToken)
    {
        var stream = await row.GetStreamAsync(column, cancellationToken).ConfigureAwait(false);
        await using (stream.ConfigureAwait(false))
        {
            var bytes = new byte[stream.Length];
            await FillAsync(stream, bytes, cancellationToken).ConfigureAwait(false);
            return bytes;
        }
    }

    private static async ValueTask<bool> FillAsync(Stream column, Memory<byte> rest, CancellationToken token)
    {
        while (!rest.IsEmpty && await column.ReadAsync(rest, token).ConfigureAwait(false) is > 0 and var count)
        {
            Transfer.Current?.Report(count);
            rest = rest[count..];
        }

        return rest.IsEmpty;
    }
}
