using System.Data;
using System.Diagnostics;
using Npgsql;

namespace Tansu.Adapters.Stores;

/// <summary>
/// A connection pool whose size can change, unlike the driver's. <see cref="PostgresQuota"/> sets it. Thread-safe.
/// </summary>
/// <param name="source">Opens unpooled connections.</param>
/// <param name="maxWait">How long a caller waits while all connections are in use.</param>
/// <param name="onOpened">Checks each new connection, and returns the id of its server process.</param>
/// <param name="onRejected">Called when the server has no free connection. Must shrink the pool.</param>
internal sealed class PostgresPool(
    PostgresSource source,
    TimeSpan maxWait,
    Func<NpgsqlConnection, CancellationToken, Task<int>> onOpened,
    Action<PostgresPool> onRejected) : IDisposable
{
    private readonly Lock _gate = new();
    private readonly SemaphoreSlim _permits = new(1);
    private readonly List<Lease> _open = [];

    /// <summary>The last one is used next, so that surplus connections stay idle and can be closed.</summary>
    private readonly List<Lease> _idle = [];

    /// <summary>Permits that were in use when the pool shrank, and that are not released again.</summary>
    private int _revoked;

    /// <summary>The maximum number of connections at present.</summary>
    public int Size { get; private set; } = 1;

    /// <summary>The number of open connections.</summary>
    public int Count => _open.Count;

    /// <summary>
    /// Takes a connection until the result is disposed. If the server rejects a new connection, waits for an open one.
    /// Throws the driver's errors.
    /// </summary>
    /// <param name="leavesOne">Whether to leave the last idle connection, if there is room for a new one.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public async ValueTask<Lease> RentAsync(bool leavesOne, CancellationToken cancellationToken)
    {
        while (await _permits.WaitAsync(maxWait, cancellationToken).ConfigureAwait(false))
        {
            Lease? lease = null;
            try
            {
                return lease = TakeIdle(leavesOne) ?? await OpenAsync(cancellationToken).ConfigureAwait(false);
            }
            catch (PostgresException error) when (PostgresErrors.IsConnectionLimit(error))
            {
                onRejected(this);
                leavesOne = false;
                if (Count == 0)
                {
                    throw;
                }
            }
            finally
            {
                if (lease is null)
                {
                    Release();
                }
            }
        }

        throw new BusyException($"timed out waiting for a free connection, with a pool size of {Size}");
    }

    /// <summary>Whether a server process belongs to a connection of the pool.</summary>
    public bool Has(int processId)
    {
        lock (_gate)
        {
            return _open.Exists(lease => lease.ProcessId == processId);
        }
    }

    /// <summary>Changes the size. Surplus connections are closed as soon as they are idle.</summary>
    public void Resize(int size)
    {
        lock (_gate)
        {
            _revoked += Size - size;
            Size = size;
            while (_revoked > 0 && _permits.Wait(0))
            {
                _revoked--;
            }

            if (_revoked < 0)
            {
                _permits.Release(-_revoked);
                _revoked = 0;
            }
        }

        CloseIdle(TimeSpan.MaxValue);
    }

    /// <summary>Closes idle connections that exceed the size, or have been idle for this long.</summary>
    public void CloseIdle(TimeSpan maxIdle)
    {
        while (TakeSurplus(maxIdle) is { } lease)
        {
            lease.Connection.Dispose();
        }
    }

    /// <summary>Closes the idle connections now, and the others when they are returned.</summary>
    public void Clear()
    {
        lock (_gate)
        {
            _open.Clear();
        }

        CloseIdle(TimeSpan.Zero);
    }

    public void Dispose()
    {
        Clear();
        _permits.Dispose();
    }

    private async Task<Lease> OpenAsync(CancellationToken cancellationToken)
    {
        var connection = await source.OpenAsync(cancellationToken).ConfigureAwait(false);
        var lease = new Lease(this, connection);
        lock (_gate)
        {
            _open.Add(lease);
        }

        try
        {
            lease.ProcessId = await connection.RunAsync(onOpened, cancellationToken).ConfigureAwait(false);
            return lease;
        }
        catch
        {
            lock (_gate)
            {
                _open.Remove(lease);
            }

            await connection.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    private Lease? TakeIdle(bool leavesOne)
    {
        lock (_gate)
        {
            if (_idle is not [.., var newest]
                || !_open.Contains(newest)
                || (leavesOne && _idle.Count == 1 && _permits.CurrentCount > 0))
            {
                return null;
            }

            _idle.RemoveAt(_idle.Count - 1);
            return newest;
        }
    }

    private Lease? TakeSurplus(TimeSpan maxIdle)
    {
        lock (_gate)
        {
            if (_idle is not [var oldest, ..]
                || (_open.Count <= Size && Stopwatch.GetElapsedTime(oldest.IdleSince) < maxIdle))
            {
                return null;
            }

            _idle.RemoveAt(0);
            _open.Remove(oldest);
            return oldest;
        }
    }

    private void Return(Lease lease)
    {
        bool isKept;
        lock (_gate)
        {
            isKept = lease.Connection.FullState == ConnectionState.Open && _open.Count <= Size && _open.Contains(lease);
            if (isKept)
            {
                lease.IdleSince = Stopwatch.GetTimestamp();
                _idle.Add(lease);
            }
            else
            {
                _open.Remove(lease);
            }
        }

        Release();
        if (!isKept)
        {
            lease.Connection.Dispose();
        }
    }

    private void Release()
    {
        lock (_gate)
        {
            if (_revoked > 0)
            {
                _revoked--;
            }
            else
            {
                _permits.Release();
            }
        }
    }

    /// <summary>All connections were in use for too long.</summary>
    internal sealed class BusyException(string message) : TimeoutException(message);

    /// <summary>A connection of the pool. Disposing the lease returns it.</summary>
    internal sealed class Lease(PostgresPool pool, NpgsqlConnection connection) : IDisposable
    {
        public NpgsqlConnection Connection => connection;

        /// <summary>The server's own number. A proxy gives the driver another one.</summary>
        public int ProcessId { get; set; }

        public long IdleSince { get; set; } = Stopwatch.GetTimestamp();

        /// <summary>Whether the server has ended the idle session. Busy connections are not checked.</summary>
        public bool HasExpired =>
            Stopwatch.GetElapsedTime(IdleSince).TotalSeconds >= 1 && connection.IsClosedByServer();

        public void Dispose() => pool.Return(this);
    }
}
