using Npgsql;
using Tansu.Domain.Writers;

namespace Tansu.Adapters.Stores;

/// <summary>
/// The connections of one store, all to the same server. Of several servers, the store uses the one that accepts
/// writes.
/// </summary>
/// <remarks>
/// All work goes through <see cref="StoreTransport"/>. Errors become the exceptions of <see cref="IStore"/>.
/// </remarks>
internal sealed class PostgresConnections : IAsyncDisposable
{
    /// <summary>The <see cref="TransferRequest.ServerTime"/> of a statement that may visit a gigabyte.</summary>
    public static readonly TimeSpan LongWork = TimeSpan.FromMinutes(1);

    /// <summary>Shorter than the time after which NATs drop idle connections.</summary>
    private static readonly TimeSpan MaxIdle = TimeSpan.FromMinutes(2);

    private readonly PostgresSettings _settings;
    private readonly Action<string>? _notice;
    private readonly ReadGate _reads;
    private readonly StoreTransport _transport;
    private readonly StoreRetries _retries;
    private readonly Lock _gate = new();
    private readonly TaskCompletionSource _idle = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly CancellationTokenSource _stopping = new();
    private readonly List<PostgresServer> _servers = [];
    private readonly Task _resizing;
    private CancellationTokenSource _moved = new();
    private Task _search = Task.CompletedTask;
    private int _failures;
    private int _failuresBeforeFind;
    private int _running;
    private bool _closing;

    public PostgresConnections(PostgresSettings settings, PostgresFound found, StoreOptions options)
    {
        _settings = settings;
        _notice = options.OnNotice;
        RequestTimeout = options.RequestTimeout;
        Description = settings.Description;
        Quota = new PostgresQuota(settings, _notice);
        Server = new PostgresServer(settings, found, OnOpenedAsync, Quota);
        _servers.Add(Server);
        _reads = new ReadGate(1, RequestTimeout, TimeProvider.System);
        _transport = new StoreTransport(RequestTimeout, TimeProvider.System);
        _retries = new StoreRetries(options with { TimeProvider = TimeProvider.System }, Random.Shared);
        _resizing = ResizeAsync();
    }

    /// <summary>
    /// The server in use. With connections to several servers, a broker could read from one that lacks the commits of
    /// another.
    /// </summary>
    public PostgresServer Server { get; private set; }

    /// <summary>
    /// Cancelled when the store changes to another server. Take this token before <see cref="Server"/>, so that no
    /// change is missed.
    /// </summary>
    public CancellationToken Moved
    {
        get
        {
            lock (_gate)
            {
                return _moved.Token;
            }
        }
    }

    /// <summary>Reports the publications that are created while the store is open; null to report none.</summary>
    public required PostgresPublications? Publications { get; init; }

    /// <summary>Finds the standbys that connect while the store is open.</summary>
    public required PostgresStandbys Standbys { get; init; }

    /// <summary>The store's share of the server's connections.</summary>
    public PostgresQuota Quota { get; }

    /// <summary>Provides the conditions with which statements detect a failover.</summary>
    public required PostgresGuard Guard { get; init; }

    /// <summary>The longest time for which a request may make no progress.</summary>
    public TimeSpan RequestTimeout { get; }

    /// <summary>Kind and place of the store, without secrets.</summary>
    public string Description { get; }

    /// <inheritdoc cref="IStore.Speed"/>
    public Speed Speed => _transport.Speed;

    /// <summary>
    /// Whether <see cref="Server"/> has failed, and no search has found a primary since. It may then come back without
    /// knowing that another server has replaced it.
    /// </summary>
    public bool IsInDoubt => Volatile.Read(ref _failuresBeforeFind) != Volatile.Read(ref _failures);

    /// <summary>Runs work that may be abandoned at any point, and repeats it after isolated failures.</summary>
    /// <param name="request">The work's size and direction. Its key describes the work in error messages.</param>
    /// <param name="run">The work, which gets a connection from the pool.</param>
    /// <param name="cancellationToken">Abandons the work.</param>
    /// <exception cref="ObjectDisposedException">The store has been disposed.</exception>
    public Task<T> RunAsync<T>(
        TransferRequest request,
        Func<NpgsqlConnection, CancellationToken, Task<T>> run,
        CancellationToken cancellationToken)
    {
        var isSent = false;
        return _retries.RunAsync(AttemptAsync, error => PostgresErrors.Judge(error, isSent), cancellationToken);

        async Task<T> AttemptAsync()
        {
            isSent = false;
            try
            {
                return await SendAsync(request, RunOnConnectionAsync, cancellationToken).ConfigureAwait(false);
            }
            catch (Exception error) when (PostgresErrors.IsOfDriver(error))
            {
                throw Translate(request.Key, error, cancellationToken);
            }
        }

        Task<T> RunOnConnectionAsync(NpgsqlConnection connection, CancellationToken token)
        {
            isSent = true;
            return run(connection, token);
        }
    }

    /// <summary>Runs work that reads records. Half of the connections are enough for that.</summary>
    /// <inheritdoc cref="RunAsync"/>
    public Task<T> ReadAsync<T>(
        TransferRequest request,
        Func<NpgsqlConnection, CancellationToken, Task<T>> run,
        CancellationToken cancellationToken)
    {
        _reads.MaxReads = Math.Max(1, Server.Pool.Size / 2);
        return _reads.RunAsync(
            request.Key, (int)request.Bytes, () => RunAsync(request, run, cancellationToken), cancellationToken);
    }

    /// <summary>Makes one attempt, and throws the driver's errors for <see cref="Translate"/>.</summary>
    /// <inheritdoc cref="RunAsync"/>
    public async Task<T> SendAsync<T>(
        TransferRequest request,
        Func<NpgsqlConnection, CancellationToken, Task<T>> run,
        CancellationToken cancellationToken)
    {
        cancellationToken.ThrowIfCancellationRequested();
        lock (_gate)
        {
            ObjectDisposedException.ThrowIf(_closing, typeof(PostgresStore));
            _running++;
        }

        try
        {
            // Probes of a slow server begin between two commits. If one took the log's connection, the next commit
            // would wait several round trips for a new one, and peers would fence it.
            var leavesOne = request is { IsUpload: true, IsCommit: false, Bytes: < SpeedModule.BulkBytes }
                && SpeedModule.recentLongWrite(TransferWindow.SecondsOf(TimeProvider.System), Speed) > TimeSpan.Zero;
            return await _transport.SendAsync(request, own => RunOnPoolAsync(run, leavesOne, own), cancellationToken)
                .ConfigureAwait(false);
        }
        finally
        {
            End();
        }
    }

    /// <summary>
    /// Returns the exception of <see cref="IStore"/> for an error. If the error shows that connections are lost, drops
    /// those in the pool.
    /// </summary>
    public Exception Translate(string what, Exception error, CancellationToken cancellationToken)
    {
        // Requests time out on connections whose server or NAT mapping has disappeared silently.
        var isGone = PostgresErrors.IsOfConnection(error)
            || error is ConnectionDroppedException
            || (error is OperationCanceledException && !cancellationToken.IsCancellationRequested);
        if (isGone)
        {
            // Such failures break all connections in the pool, and one is enough to know of it.
            Server.Pool.Clear();
        }

        if (_settings.Hosts.Count > 1 && isGone)
        {
            Interlocked.Increment(ref _failures);
            _ = SearchAsync();
        }

        return error is OperationCanceledException && cancellationToken.IsCancellationRequested
            ? new OperationCanceledException(error.Message, error, cancellationToken)
            : PostgresErrors.WhileRunning($"{what} in {Description}", error);
    }

    /// <summary>Waits for the work under way, and refuses new work.</summary>
    public async Task CompleteAsync()
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        await _resizing.ConfigureAwait(false);
        lock (_gate)
        {
            _closing = true;
            if (_running == 0)
            {
                _idle.TrySetResult();
            }
        }

        await _idle.Task.ConfigureAwait(false);
    }

    /// <summary>Waits for the work under way, and closes the connections.</summary>
    public async ValueTask DisposeAsync()
    {
        await CompleteAsync().ConfigureAwait(false);
        await _search.ConfigureAwait(false);
        foreach (var server in _servers)
        {
            await server.DisposeAsync().ConfigureAwait(false);
        }

        Quota.Dispose();
        _stopping.Dispose();
    }

    /// <summary>
    /// Looks for the server that accepts writes, with one search at a time. Does not throw: callers that need a
    /// connection report why there is none.
    /// </summary>
    internal Task SearchAsync()
    {
        lock (_gate)
        {
            if (_search.IsCompleted && !_closing)
            {
                _search = FindAsync();
            }

            return _search;
        }

        async Task FindAsync()
        {
            await Task.Yield();
            using var limit = CancellationTokenSource.CreateLinkedTokenSource(_stopping.Token);
            limit.CancelAfter(RequestTimeout);
            var failures = Volatile.Read(ref _failures);
            try
            {
                Use(await PostgresSearch.FindAsync(_settings, Server.Found.Timeline, limit.Token).ConfigureAwait(false));
                Volatile.Write(ref _failuresBeforeFind, failures);
            }
            catch (Exception error) when (PostgresErrors.IsOfDriver(error) || error is StoreUnavailableException or StoreRefusedException)
            {
            }
        }
    }

    private void End()
    {
        lock (_gate)
        {
            if (--_running == 0 && _closing)
            {
                _idle.TrySetResult();
            }
        }
    }

    /// <summary>Runs statements on a connection of the pool. Throws the driver's errors.</summary>
    private async Task<T> RunOnPoolAsync<T>(
        Func<NpgsqlConnection, CancellationToken, Task<T>> run, bool leavesOne, CancellationToken token)
    {
        while (true)
        {
            using var lease = await RentAsync(leavesOne, token).ConfigureAwait(false);
            if (!lease.HasExpired)
            {
                var server = Server;
                Transfer.Current!.Watch(() => IsLostAsync(server, lease.ProcessId));
                return await lease.Connection.RunAsync((open, own) => RunGuardedAsync(open, run, own), token)
                    .ConfigureAwait(false);
            }

            // No byte was sent, so even an append can take another connection. The cause may be a failover.
            await lease.Connection.CloseAsync().ConfigureAwait(false);
            if (_settings.Hosts.Count > 1)
            {
                Interlocked.Increment(ref _failures);
            }
        }
    }

    /// <summary>Whether an overdue statement will never get a response.</summary>
    private async Task<bool> IsLostAsync(PostgresServer server, int processId)
    {
        // Return to the caller first, which holds a lock.
        await Task.Yield();

        // A pooler hides the session in which a statement runs.
        var asking = server.Found.SharesSessions ? Task.FromResult<bool?>(null) : server.IsLostAsync(processId);
        await Task.WhenAny(asking, Task.Delay(PostgresSearch.Grace)).ConfigureAwait(false);
        if (_settings.Hosts.Count > 1 && asking is not { IsCompletedSuccessfully: true, Result: not null })
        {
            await SearchAsync().ConfigureAwait(false);
        }

        return Server.Found.Host != server.Found.Host || await asking.ConfigureAwait(false) == true;
    }

    /// <summary>
    /// Runs statements, and again after a restart of the server that has lost nothing. Throws the driver's errors, also
    /// for a commit that the synchronous standby has not confirmed. PostgreSQL reports such a commit as a success.
    /// </summary>
    private async Task<T> RunGuardedAsync<T>(
        NpgsqlConnection connection, Func<NpgsqlConnection, CancellationToken, Task<T>> run, CancellationToken token)
    {
        var isUnconfirmed = false;
        NoticeEventHandler onNotice = (_, said) => isUnconfirmed |= said.Notice.Routine == "SyncRepWaitForLSN";
        connection.Notice += onNotice;
        T result;
        try
        {
            result = await run(connection, token).ConfigureAwait(false);
        }
        catch (PostgresException error) when (PostgresGuard.IsViolation(error))
        {
            connection.RequireOpenAfter(error);
            await Guard.VerifyAsync(connection, token).ConfigureAwait(false);
            result = await run(connection, token).ConfigureAwait(false);
        }
        finally
        {
            connection.Notice -= onNotice;
        }

        return isUnconfirmed ? throw new NpgsqlException("the wait for the synchronous standby was cancelled") : result;
    }

    /// <summary>
    /// Takes a connection from the pool. Throws the driver's errors. If there are several servers, a failure starts a
    /// search for the primary, and then another attempt.
    /// </summary>
    private async ValueTask<PostgresPool.Lease> RentAsync(bool leavesOne, CancellationToken token)
    {
        if (IsInDoubt)
        {
            // The search needs a connection of its own, and the pool may hold the last one that the server allows.
            Server.Pool.CloseIdle(TimeSpan.Zero);
            await SearchAsync().WaitAsync(token).ConfigureAwait(false);
        }

        var server = Server;
        try
        {
            return await server.Pool.RentAsync(leavesOne, token).ConfigureAwait(false);
        }
        catch (Exception error) when (_settings.Hosts.Count > 1
            && !token.IsCancellationRequested
            && error is not PostgresPool.BusyException
            && (PostgresErrors.IsOfDriver(error) || error is StoreUnavailableException))
        {
            Interlocked.Increment(ref _failures);
            await SearchAsync().WaitAsync(token).ConfigureAwait(false);
            if (Server == server)
            {
                throw;
            }
        }

        return await Server.Pool.RentAsync(leavesOne, token).ConfigureAwait(false);
    }

    private void Use(PostgresFound found)
    {
        CancellationTokenSource moved;
        PostgresServer before;
        lock (_gate)
        {
            before = Server;
            if (found == before.Found)
            {
                return;
            }

            var known = _servers.Find(server => server.Found == found);
            if (known is null)
            {
                known = new PostgresServer(_settings, found, OnOpenedAsync, Quota);
                _servers.Add(known);
            }

            Server = known;
            moved = _moved;
            _moved = new CancellationTokenSource();
        }

        before.Pool.Clear();
        _notice?.Invoke(
            $"{Description}: now connected to {found.Host}{(found.SharesSessions ? ", behind a pooler" : "")}");

        // Do not dispose this source: a task that has taken its token may begin to wait only now.
        moved.Cancel();
    }

    /// <summary>Adapts the pool to the free connections of the server, even while the store is idle.</summary>
    private async Task ResizeAsync()
    {
        while (!_stopping.IsCancellationRequested)
        {
            await Task.Delay(PostgresQuota.Tick, _stopping.Token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            var server = Server;
            server.Pool.CloseIdle(MaxIdle);
            if (Quota.IsDue() && server.Pool.Count > 0)
            {
                // Requests report a failure of the server themselves.
                Task counting = RunAsync(
                    new("Counting connections"), (open, token) => LookAsync(server, open, token), _stopping.Token);
                await counting.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
    }

    private async Task<int> LookAsync(PostgresServer server, NpgsqlConnection connection, CancellationToken token)
    {
        var size = await Quota.CountAsync(server, connection, token).ConfigureAwait(false);
        await Standbys.CheckAsync(connection, token).ConfigureAwait(false);
        if (Publications is not null)
        {
            await Publications.CheckIfDueAsync(connection, token).ConfigureAwait(false);
        }

        return size;
    }

    /// <inheritdoc cref="PostgresSettings.Keepalives"/>
    public PostgresKeepalives Keepalives => _settings.Keepalives;

    private async Task<int> OnOpenedAsync(PostgresServer server, NpgsqlConnection connection, CancellationToken token)
    {
        var processId = await Keepalives
            .ApplyAsync(connection, server.Found.SharesSessions, where => CheckAsync(server, connection, where, token))
            .ConfigureAwait(false);
        if (Quota.IsScarce || server.Pool.Size < _settings.Driver.MaxPoolSize)
        {
            await Quota.CountAsync(server, connection, token).ConfigureAwait(false);
        }

        return processId;
    }

    /// <summary>Checks a new connection for everything that was checked when the store was opened.</summary>
    /// <remarks>
    /// A standby or a pooler may have replaced the server since then, or the tables may have been migrated.
    /// </remarks>
    /// <returns>The id of the server process.</returns>
    private async Task<int> CheckAsync(
        PostgresServer server, NpgsqlConnection connection, string where, CancellationToken token)
    {
        using var command = connection.Command(
            $"SELECT version, pg_is_in_recovery(), pg_backend_pid() FROM tansu_schema {where}");
        var row = await command.ExecuteReaderAsync(token).ConfigureAwait(false);
        await using (row.ConfigureAwait(false))
        {
            var version = await row.ReadAsync(token).ConfigureAwait(false) ? row.GetInt32(0) : 0;
            PostgresSchema.CheckVersion(Description, version);
            if (row.GetBoolean(1))
            {
                throw new StoreUnavailableException($"{Description} is a read-only standby");
            }

            // In a shared session, another client may have prepared another statement under the same name, which
            // would then run.
            if (!server.Found.SharesSessions
                && PostgresFound.AreSessionsShared(_settings, server.Found.Host, connection, row.GetInt32(2)))
            {
                Use(server.Found with { SharesSessions = true });
                throw new StoreUnavailableException($"{Description} is now behind a pooler");
            }

            return row.GetInt32(2);
        }
    }
}
