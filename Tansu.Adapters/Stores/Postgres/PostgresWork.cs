namespace Tansu.Adapters.Stores;

/// <summary>A piece of work on <see cref="PostgresConnections"/>, with a time limit.</summary>
internal sealed class PostgresWork : IDisposable
{
    private readonly PostgresConnections _connections;
    private readonly CancellationTokenSource _limit;

    public PostgresWork(PostgresConnections connections, TimeSpan timeout, CancellationToken cancellationToken)
    {
        _connections = connections;
        _limit = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        _limit.CancelAfter(timeout);
    }

    /// <summary>Cancelled with the caller's token, or when the time limit has passed.</summary>
    public CancellationToken Token => _limit.Token;

    /// <summary>The number of bytes to transfer.</summary>
    public long Bytes { get; init; }

    /// <summary>Ends the time limit now.</summary>
    /// <exception cref="ObjectDisposedException">The work has ended.</exception>
    public void TimeOut() => _limit.Cancel();

    public void Dispose()
    {
        _limit.Dispose();
        _connections.End();
    }
}
