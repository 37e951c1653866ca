using Npgsql;
using Tansu.Domain.Writers;

namespace Tansu.Adapters.Stores;

/// <summary>
/// Stores a cluster in a PostgreSQL database (<c>postgres://user@host/database</c>), for any number of brokers.
/// </summary>
/// <remarks><c>docs/internals/store-postgres.md</c> describes tables, statements and rights.</remarks>
public sealed class PostgresStore : IStore, ILogSignal, IResettableStore
{
    private readonly PostgresConnections _connections;
    private readonly StoreOptions _options;
    private readonly LogAnnouncer _announcer;
    private readonly LogListener _listener;
    private readonly Lock _gate = new();
    private readonly Dictionary<string, Task<PostgresEventLog>> _logs = new(StringComparer.Ordinal);
    private bool _disposed;

    private PostgresStore(
        PostgresSettings settings,
        PostgresFound found,
        PostgresProcess process,
        PostgresPublications? publications,
        PostgresStandbys standbys,
        StoreOptions options)
    {
        _options = options;
        _connections = new PostgresConnections(settings, found, options)
        {
            Guard = new PostgresGuard(settings.Description, process, options.EndsAtFailover),
            Publications = publications,
            Standbys = standbys,
        };
        _announcer = new LogAnnouncer(_connections, options.OnNotice);
        _listener = new LogListener(_connections, OpenLogNames, _announcer, options.OnNotice);
        Blobs = new PostgresBlobs(_connections);
    }

    /// <inheritdoc/>
    public string Description => _connections.Description;

    /// <inheritdoc/>
    public StoreLimits Limits => DatabaseLimits;

    internal static StoreLimits DatabaseLimits { get; } = new(8 * 1024 * 1024, TimeSpan.Zero)
    {
        ReadAheadBytes = 1024 * 1024,
        DefaultNodeLease = TimeSpan.FromSeconds(9),
        MaxCatalogAge = TimeSpan.FromSeconds(1),
        IsReadingFree = true,
        EntryBacklog = TimeSpan.FromSeconds(1.5),
    };

    /// <inheritdoc/>
    public Speed Speed => _connections.Speed;

    /// <inheritdoc/>
    public IBlobStore Blobs { get; }

    /// <inheritdoc/>
    public IBlobStore? Marks => Blobs;

    /// <inheritdoc/>
    public PostgresStandbys Standbys => _connections.Standbys;

    /// <inheritdoc cref="PostgresGuard.Timeline"/>
    public long Timeline => _connections.Guard.Timeline;

    /// <inheritdoc cref="PostgresGuard.Ended"/>
    public Task Lost => _connections.Guard.Ended;

    /// <summary>
    /// Opens a database, and creates the tables if necessary. Any number of brokers may do so at the same time.
    /// </summary>
    /// <param name="url">
    /// <c>postgres://user:password@host:port/database?parameter=value</c>, or with <c>postgresql://</c>. For the
    /// parameters see <c>docs/guides/storage-postgres.md</c>. The password defaults to <c>PGPASSWORD</c>.
    /// Of several servers, the store uses the one that accepts writes.
    /// </param>
    /// <param name="options">The store's options.</param>
    /// <param name="cancellationToken">Abandons the opening.</param>
    /// <exception cref="StoreRefusedException">
    /// URL, password, database, rights, settings or the tables' version are not as they must be.
    /// </exception>
    /// <exception cref="StoreUnavailableException">The server cannot be reached, or cannot serve now.</exception>
    public static async Task<PostgresStore> OpenAsync(string url, StoreOptions options, CancellationToken cancellationToken)
    {
        ArgumentException.ThrowIfNullOrEmpty(url);
        cancellationToken.ThrowIfCancellationRequested();
        var settings = PostgresUrl.Parse(url);
        try
        {
            return await ConnectAsync(settings, options, cancellationToken).ConfigureAwait(false);
        }
        catch (StoreException error) when (settings.EnvironmentNote is { } note)
        {
            throw StoreEnvironment.Annotate(error, note);
        }
    }

    private static async Task<PostgresStore> ConnectAsync(
        PostgresSettings settings, StoreOptions options, CancellationToken cancellationToken)
    {
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        limit.CancelAfter(options.RequestTimeout);
        try
        {
            var found = settings.Hosts.Count == 1
                ? new PostgresFound(settings.Hosts[0], SharesSessions: false, Timeline: 0)
                : await PostgresSearch.FindAsync(settings, options.MinTimeline, limit.Token).ConfigureAwait(false);
            var source = new PostgresSource(settings, found.Host);
            await using (source.ConfigureAwait(false))
            {
                var publications = options is { IsReadOnly: false, OnNotice: { } onNotice }
                    ? new PostgresPublications(settings.Description, onNotice)
                    : null;
                var connection = await source.OpenAsync(limit.Token).ConfigureAwait(false);
                await using var closing = connection.ConfigureAwait(false);
                var standbys = new PostgresStandbys(settings);
                var (sharesSessions, process) = await connection.RunAsync(
                    async (open, own) =>
                    {
                        await standbys.CheckAsync(open, own).ConfigureAwait(false);
                        return await PostgresSchema.PrepareAsync(open, settings, found.Host, options, publications, own)
                            .ConfigureAwait(false);
                    },
                    limit.Token).ConfigureAwait(false);

                // Report these only after a success, because a start may repeat the opening many times.
                foreach (var notice in settings.Notices)
                {
                    options.OnNotice?.Invoke(notice);
                }

                if (options.EndsAtFailover && process.Timeline == 0)
                {
                    options.OnNotice?.Invoke(
                        $"{settings.Description} does not report its timeline (pg_current_wal_lsn(), "
                        + "pg_walfile_name()), as is usual on Aurora. If a failover loses commits that no running "
                        + "broker has seen, consumers are not told. Among several servers in the storage URL, a former "
                        + "primary is not recognized");
                }

                found = found with { SharesSessions = sharesSessions };
                return new PostgresStore(settings, found, process, publications, standbys, options);
            }
        }
        catch (Exception error) when (PostgresErrors.IsOfDriver(error) && !cancellationToken.IsCancellationRequested)
        {
            throw PostgresErrors.WhileOpening(settings.Description, settings.User, error);
        }
        catch (Exception error) when (error is ArgumentException or NotSupportedException or System.Security.Cryptography.CryptographicException)
        {
            throw new StoreRefusedException(
                $"{settings.Description}: the driver rejected the parameters in the storage URL; check the ssl "
                + "parameters.", error);
        }
    }

    /// <inheritdoc/>
    public async ValueTask<IEventLog> OpenLogAsync(string name, CancellationToken cancellationToken)
    {
        StoreNames.CheckLog(name);
        cancellationToken.ThrowIfCancellationRequested();
        Task<PostgresEventLog> opening;
        lock (_gate)
        {
            ObjectDisposedException.ThrowIf(_disposed, this);
            if (!_logs.TryGetValue(name, out opening!) || IsGone(opening))
            {
                // The caller's token must not cancel this: other callers may wait for the same log.
                opening = PostgresEventLog.OpenAsync(_connections, name, _announcer, _options);
                _logs[name] = opening;
            }
        }

        return await opening.WaitAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <inheritdoc/>
    public async ValueTask<ReadOnlyMemory<byte>> GetOrCreateClusterAsync(
        ReadOnlyMemory<byte> proposed,
        CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfZero(proposed.Length, nameof(proposed));
        return await _connections.RunAsync(
            new("Reading or creating the cluster object"),
            (connection, token) => GetOrCreateClusterAsync(connection, proposed, token),
            cancellationToken).ConfigureAwait(false);
    }

    /// <inheritdoc/>
    public async ValueTask<byte[]?> FindClusterAsync(CancellationToken cancellationToken) =>
        await _connections.RunAsync(
            new("Reading the cluster object"), ReadClusterAsync, cancellationToken).ConfigureAwait(false);

    /// <inheritdoc/>
    public IDisposable Subscribe(Action<string> onAppended, Func<int>? linked = null)
    {
        _announcer.Linked = linked;
        return _listener.Subscribe(onAppended);
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        Task<PostgresEventLog>[] logs;
        lock (_gate)
        {
            if (_disposed)
            {
                return;
            }

            _disposed = true;
            logs = [.. _logs.Values];
        }

        await _listener.DisposeAsync().ConfigureAwait(false);
        await _announcer.DisposeAsync().ConfigureAwait(false);
        await _connections.CompleteAsync().ConfigureAwait(false);
        foreach (var opening in logs)
        {
            // All openings have ended, together with the connections that they used.
            if (opening.IsCompletedSuccessfully)
            {
                await (await opening.ConfigureAwait(false)).DisposeAsync().ConfigureAwait(false);
            }
        }

        await _connections.DisposeAsync().ConfigureAwait(false);
    }

    async Task IResettableStore.ResetAsync(
        IReadOnlyList<string> logNames, Func<Task> confirmAsync, CancellationToken cancellationToken)
    {
        const string Delete = """
            WITH entries AS (DELETE FROM tansu_entry), snapshots AS (DELETE FROM tansu_snapshot),
                logs AS (DELETE FROM tansu_log), marks AS (DELETE FROM tansu_blob WHERE name LIKE 'marks/%')
            DELETE FROM tansu_cluster
            """;
        await confirmAsync();
        await _connections.RunAsync(
            new("Deleting the logs") { ServerTime = PostgresConnections.LongWork },
            (connection, token) => connection.ScalarAsync(Delete, token),
            cancellationToken);
    }

    /// <summary>Whether a log must be opened again, because it failed to open or has been disposed.</summary>
    private static bool IsGone(Task<PostgresEventLog> opening) =>
        opening.IsCompleted && (!opening.IsCompletedSuccessfully || opening.GetAwaiter().GetResult().IsDisposed);

    private async Task<ReadOnlyMemory<byte>> GetOrCreateClusterAsync(
        NpgsqlConnection connection,
        ReadOnlyMemory<byte> proposed,
        CancellationToken cancellationToken)
    {
        // The cluster object never changes once it exists. A broker that loses the race waits for the winner's commit,
        // and then reads the winner's object.
        if (await ReadClusterAsync(connection, cancellationToken).ConfigureAwait(false) is { } stored)
        {
            return stored;
        }

        await Standbys.CheckAsync(connection, cancellationToken).ConfigureAwait(false);
        Standbys.RequireSynchronous();
        var command = connection.Command(
            $"INSERT INTO tansu_cluster (content) SELECT $1 WHERE {PostgresCommands.Durably} ON CONFLICT DO NOTHING",
            PostgresCommands.Parameter(proposed));
        await command.RunAsync(cancellationToken).ConfigureAwait(false);
        return await ReadClusterAsync(connection, cancellationToken).ConfigureAwait(false)
            ?? throw new StoreUnavailableException("The cluster object was deleted while it was being created.");
    }

    private static async Task<byte[]?> ReadClusterAsync(NpgsqlConnection connection, CancellationToken cancellationToken) =>
        await connection.ScalarAsync("SELECT content FROM tansu_cluster", cancellationToken).ConfigureAwait(false) as byte[];

    private string[] OpenLogNames()
    {
        lock (_gate)
        {
            return [.. _logs.Keys];
        }
    }
}
