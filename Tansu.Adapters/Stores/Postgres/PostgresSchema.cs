using System.Data;
using Npgsql;

namespace Tansu.Adapters.Stores;

/// <summary>Checks the tables when a store is opened, and creates or migrates them if necessary.</summary>
/// <remarks><c>docs/internals/store-postgres.md</c> describes the tables.</remarks>
internal static class PostgresSchema
{
    /// <summary>The version of the tables that this build reads and writes.</summary>
    private const int Version = 1;

    /// <summary>
    /// The lock under which brokers that start at the same time migrate one after another. No other program should use
    /// its number.
    /// </summary>
    private const string MigrationLock = "362411881333"; // "Tansu" in ASCII

    private const string Begin = $"SELECT pg_advisory_xact_lock({MigrationLock}), {PostgresCommands.Durably}";

    private const string Find =
        """
        SELECT to_regclass('tansu_schema') IS NOT NULL, current_setting('synchronous_standby_names'),
            current_setting('fsync'), pg_is_in_recovery(), current_setting('transaction_read_only'), pg_backend_pid(),
            current_setting('search_path')
        """;

    /// <summary>Finds tables in a schema of the search path that PostgreSQL skips for lack of USAGE.</summary>
    private const string FindDeniedSchema =
        """
        SELECT nspname::text
        FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace,
            unnest(string_to_array(current_setting('search_path'), ',')) AS listed
        WHERE relname = 'tansu_schema' AND NOT has_schema_privilege(relnamespace, 'USAGE')
            AND nspname::text IN (replace(btrim(listed, ' "'), '$user', current_user), lower(btrim(listed)))
        """;

    /// <summary>Creates the tables of version 1.</summary>
    /// <remarks>
    /// <para>A log's row changes with every commit. That is cheap as long as the row's page has room and no index
    /// contains <c>tail</c>.</para>
    /// <para>The server does not compress stored bytes, so that it can read a range of them without the rest.</para>
    /// </remarks>
    private const string CreateVersion1 =
        """
        CREATE TABLE tansu_schema (one boolean PRIMARY KEY DEFAULT true CHECK (one), version integer NOT NULL);
        CREATE TABLE tansu_cluster (one boolean PRIMARY KEY DEFAULT true CHECK (one), content bytea NOT NULL);
        CREATE TABLE tansu_log (
            id integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
            name text COLLATE "C" NOT NULL UNIQUE,
            tail bigint NOT NULL DEFAULT 0
        ) WITH (fillfactor = 10);
        CREATE TABLE tansu_entry (
            log integer NOT NULL,
            number bigint NOT NULL,
            head bytea NOT NULL,
            payload bytea NOT NULL,
            PRIMARY KEY (log, number)
        );
        ALTER TABLE tansu_entry ALTER head SET STORAGE EXTERNAL, ALTER payload SET STORAGE EXTERNAL;
        CREATE TABLE tansu_snapshot (
            log integer NOT NULL,
            number bigint NOT NULL,
            crc32c bigint NOT NULL,
            content bytea NOT NULL,
            PRIMARY KEY (log, number)
        );
        ALTER TABLE tansu_snapshot ALTER content SET STORAGE EXTERNAL;
        CREATE TABLE tansu_blob (
            name text COLLATE "C" PRIMARY KEY,
            content bytea NOT NULL,
            last_modified timestamptz NOT NULL DEFAULT now()
        );
        ALTER TABLE tansu_blob ALTER content SET STORAGE EXTERNAL;
        INSERT INTO tansu_schema (version) VALUES (1);
        """;

    private const string MissingRights =
        """
        SELECT string_agg(privilege || ' on ' || relation, ', ')
        FROM (VALUES
            ('tansu_schema', 'SELECT'),
            ('tansu_cluster', 'SELECT'), ('tansu_cluster', 'INSERT'),
            ('tansu_log', 'SELECT'), ('tansu_log', 'INSERT'), ('tansu_log', 'UPDATE'),
            ('tansu_entry', 'SELECT'), ('tansu_entry', 'INSERT'), ('tansu_entry', 'DELETE'),
            ('tansu_snapshot', 'SELECT'), ('tansu_snapshot', 'INSERT'), ('tansu_snapshot', 'UPDATE'), ('tansu_snapshot', 'DELETE'),
            ('tansu_blob', 'SELECT'), ('tansu_blob', 'INSERT'), ('tansu_blob', 'UPDATE'), ('tansu_blob', 'DELETE')
        ) AS needed (relation, privilege)
        WHERE NOT has_table_privilege(relation, privilege)
        """;

    /// <summary>Returns the statement that closes the tables to Supabase's web API, or null if they are.</summary>
    /// <remarks>
    /// Supabase may grant every new table in <c>public</c> to these roles. They stand for everybody who has the
    /// project's public key, and for the users of its applications.
    /// </remarks>
    private const string FindExposure =
        """
        SELECT 'REVOKE ALL ON ' || string_agg(DISTINCT relname::text, ', ')
            || ' FROM ' || string_agg(DISTINCT rolname::text, ', ')
        FROM pg_class, aclexplode(relacl) JOIN pg_roles ON pg_roles.oid = grantee
        WHERE rolname IN ('anon', 'authenticated') AND grantee <> relowner AND pg_table_is_visible(pg_class.oid)
            AND relname IN ('tansu_schema', 'tansu_cluster', 'tansu_log', 'tansu_log_id_seq', 'tansu_entry',
                'tansu_snapshot', 'tansu_blob')
        """;

    /// <summary>
    /// Checks the server and the tables, and creates missing tables. Throws the driver's errors and the exceptions of
    /// <see cref="IStore"/>.
    /// </summary>
    /// <param name="connection">A connection to the server.</param>
    /// <param name="settings">The settings from the URL.</param>
    /// <param name="host">The server.</param>
    /// <param name="options">The store's options.</param>
    /// <param name="publications">Reports the publications of the tables; null to report none.</param>
    /// <param name="cancellationToken">Abandons the call. The tables then exist completely or not at all.</param>
    /// <returns>Whether a pooler lets connections share sessions, and the server's identity.</returns>
    public static async Task<(bool SharesSessions, PostgresProcess Process)> PrepareAsync(
        NpgsqlConnection connection,
        PostgresSettings settings,
        PostgresHost host,
        StoreOptions options,
        PostgresPublications? publications,
        CancellationToken cancellationToken)
    {
        var store = settings.Description;
        var (hasTables, sharesSessions) = await CheckServerAsync(
            connection, settings, host, options.OnNotice, cancellationToken).ConfigureAwait(false);
        settings.IgnoredLocation?.Check(store, hasTables, options);
        if (!hasTables)
        {
            if (await connection.ScalarAsync(FindDeniedSchema, cancellationToken) is string denied)
            {
                throw new StoreRefusedException(
                    $"{store}: role {settings.User} lacks USAGE on schema {denied}: ask its owner to GRANT it.");
            }

            if (options.IsReadOnly)
            {
                throw new StoreRefusedException($"{store} holds no cluster.") { IsAbsent = true };
            }

            await MigrateAsync(connection, cancellationToken).ConfigureAwait(false);
        }

        CheckVersion(store, await ReadVersionAsync(connection, cancellationToken).ConfigureAwait(false));
        if (!options.IsReadOnly
            && await connection.ScalarAsync(MissingRights, cancellationToken).ConfigureAwait(false) is string missing)
        {
            throw new StoreRefusedException(
                $"{store}: role {settings.User} lacks {missing}: ask the owner of the tables to GRANT it.");
        }

        if (!options.IsReadOnly)
        {
            await CloseTablesAsync(connection, store, options.OnNotice, cancellationToken).ConfigureAwait(false);
        }

        if (publications is not null)
        {
            await publications.CheckIfDueAsync(connection, cancellationToken).ConfigureAwait(false);
        }

        var process = await PostgresProcess.ReadAsync(connection, store, cancellationToken).ConfigureAwait(false);
        return (sharesSessions, process);
    }

    /// <exception cref="StoreRefusedException">The tables have a version that this build does not know.</exception>
    public static void CheckVersion(string store, int version)
    {
        if (version != Version)
        {
            throw new StoreRefusedException(version > Version
                ? $"{store} has tables of version {version}, created by a newer version of Tansu; this one supports "
                    + $"version {Version}. Run the newer version."
                : $"{store} has no version in table tansu_schema: restore the database from a backup.");
        }
    }

    private static async Task<(bool HasTables, bool SharesSessions)> CheckServerAsync(
        NpgsqlConnection connection,
        PostgresSettings settings,
        PostgresHost host,
        Action<string>? notice,
        CancellationToken cancellationToken)
    {
        var store = settings.Description;
        using var command = connection.Command(Find);
        var row = await command.ExecuteReaderAsync(cancellationToken).ConfigureAwait(false);
        await using (row.ConfigureAwait(false))
        {
            await row.ReadAsync(cancellationToken).ConfigureAwait(false);
            // Neon's servers keep nothing on their own disks. Its safekeepers, the standby walproposer, do.
            if (row.GetString(2) == "off" && row.GetString(1) != "walproposer")
            {
                notice?.Invoke(
                    $"{store} runs with fsync=off: a crash of the database host can lose acknowledged records");
            }

            if (row.GetBoolean(3))
            {
                throw new StoreRefusedException($"{store} is a read-only standby: specify the primary server.");
            }

            if (row.GetString(4) == "on")
            {
                throw new StoreRefusedException(
                    $"{store} has default_transaction_read_only=on, which prevents all writes: set it to off for the "
                    + "server, the database and the role.");
            }

            var sharesSessions = PostgresFound.AreSessionsShared(settings, host, connection, row.GetInt32(5));
            if (sharesSessions)
            {
                CheckSearchPath(settings, row.GetString(6), hasTables: row.GetBoolean(0), notice);
                notice?.Invoke(
                    $"{store} is behind a pooler; a direct connection is faster. Without dedicated sessions, this "
                    + "broker cannot prepare statements and must poll for other brokers' writes. If the pooler is in "
                    + "session mode, add pgbouncer=false to the storage URL");
            }

            return (row.GetBoolean(0), sharesSessions);
        }
    }

    /// <summary>
    /// Checks that the session has the search path from the URL. A pooler may ignore it, and the tables would then be
    /// another cluster's.
    /// </summary>
    private static void CheckSearchPath(
        PostgresSettings settings, string actual, bool hasTables, Action<string>? notice)
    {
        if (settings.SearchPath is { } wanted && Plain(wanted) != Plain(actual))
        {
            throw new StoreRefusedException(
                $"{settings.Description}: the pooler ignores the search_path in the storage URL: set it on the role "
                + $"(ALTER ROLE {settings.User} SET search_path = {wanted}), or connect directly.");
        }

        if (settings is { SearchPath: null, EnvironmentSearchPath: { } ignored } && Plain(ignored) != Plain(actual))
        {
            var problem = $"{settings.Description}: the pooler ignores the search_path in PGOPTIONS";
            if (!hasTables)
            {
                throw new StoreRefusedException($"{problem}: set it on the role, or connect directly.");
            }

            notice?.Invoke($"{problem}. The existing cluster stays in {actual}: remove the setting");
        }

        static string Plain(string path) => path.Replace(" ", "", StringComparison.Ordinal).Replace("\"", "", StringComparison.Ordinal);
    }

    private static async Task<int> ReadVersionAsync(NpgsqlConnection connection, CancellationToken cancellationToken) =>
        await connection.ScalarAsync("SELECT version FROM tansu_schema", cancellationToken).ConfigureAwait(false) as int? ?? 0;

    /// <summary>Closes tables that an earlier version has left open, or says how their owner can.</summary>
    private static async Task CloseTablesAsync(
        NpgsqlConnection connection,
        string store,
        Action<string>? notice,
        CancellationToken cancellationToken)
    {
        if (await connection.ScalarAsync(FindExposure, cancellationToken).ConfigureAwait(false) is not string revoke)
        {
            return;
        }

        await MigrateAsync(connection, cancellationToken).ConfigureAwait(false);
        var left = await connection.ScalarAsync(FindExposure, cancellationToken).ConfigureAwait(false) as string;
        notice?.Invoke(left is null
            ? $"{store} had tables that Supabase's web API could read and change. That access has been "
                + $"revoked: {revoke}"
            : $"{store} has tables that Supabase's web API can read and change. Run this as their owner: {left}");
    }

    private static async Task MigrateAsync(NpgsqlConnection connection, CancellationToken cancellationToken)
    {
        var transaction = await connection.BeginTransactionAsync(IsolationLevel.ReadCommitted, cancellationToken).ConfigureAwait(false);
        await using (transaction.ConfigureAwait(false))
        {
            await connection.Command(Begin).RunAsync(cancellationToken).ConfigureAwait(false);

            // Another broker may have created the tables first. Do not use to_regclass again: within a transaction it
            // remembers missing tables.
            const string Exists = "SELECT EXISTS (SELECT FROM pg_class WHERE relname = 'tansu_schema' AND pg_table_is_visible(oid))";
            if (await connection.ScalarAsync(Exists, cancellationToken).ConfigureAwait(false) is false)
            {
                await connection.Command(CreateVersion1).RunAsync(cancellationToken).ConfigureAwait(false);
            }

            // Revoke in the same transaction, so that new tables are never open. Only the owner may revoke.
            const string Owned = FindExposure + " AND pg_has_role(relowner, 'USAGE')";
            if (await connection.ScalarAsync(Owned, cancellationToken).ConfigureAwait(false) is string revoke)
            {
                await connection.Command(revoke).RunAsync(cancellationToken).ConfigureAwait(false);
            }

            await transaction.CommitAsync(cancellationToken).ConfigureAwait(false);
        }
    }
}
