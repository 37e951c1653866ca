using Npgsql;
using Tansu.Adapters.Threads;

namespace Tansu.Adapters.Stores;

/// <summary>Listens for appends of other brokers (<c>LISTEN tansu</c>), on a connection of its own.</summary>
/// <remarks>
/// <para>The first subscription opens the connection, and it is opened again whenever it is lost. Each time, every open
/// log is signalled once, because notifications may have been missed.</para>
/// <para>Behind a pooler whose connections share sessions, no broker can listen. A broker also stops listening while
/// the server has no connection to spare. It then finds appends by polling.</para>
/// </remarks>
internal sealed class LogListener(
    PostgresConnections connections,
    Func<IReadOnlyCollection<string>> openLogNames,
    LogAnnouncer announcer,
    Action<string>? notice) : IAsyncDisposable
{
    private static readonly TimeSpan ShortestPause = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan LongestPause = TimeSpan.FromSeconds(5);

    private readonly Lock _gate = new();
    private readonly CancellationTokenSource _stopping = new();
    private Subscription[] _subscriptions = [];
    private Task? _loop;

    public IDisposable Subscribe(Action<string> onAppended)
    {
        lock (_gate)
        {
            ObjectDisposedException.ThrowIf(_stopping.IsCancellationRequested, typeof(PostgresStore));
            var subscription = new Subscription(this, onAppended);
            _subscriptions = [.. _subscriptions, subscription];
            _loop ??= RunAsync();
            return subscription;
        }
    }

    public async ValueTask DisposeAsync()
    {
        Task loop;
        lock (_gate)
        {
            _stopping.Cancel();
            loop = _loop ?? Task.CompletedTask;
        }

        await loop.ConfigureAwait(false);
    }

    private async Task RunAsync()
    {
        await Task.Yield();
        var fresh = new Backoff(ShortestPause, LongestPause, TimeProvider.System, Random.Shared);
        var (backoff, isFailing) = (fresh, false);
        while (!_stopping.IsCancellationRequested)
        {
            if (connections.IsInDoubt)
            {
                await connections.SearchAsync().WaitAsync(_stopping.Token)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }

            using var here = CancellationTokenSource.CreateLinkedTokenSource(
                _stopping.Token, connections.Moved, connections.Quota.Exhausted);
            try
            {
                // A connection to a replaced primary would never fail, and never bring a notification.
                if (!connections.IsInDoubt && !here.IsCancellationRequested)
                {
                    await ListenAsync(connections.Server, () => isFailing = false, here.Token).ConfigureAwait(false);
                }
            }
            catch (PostgresException expired) when (expired.SqlState == PostgresErrorCodes.IdleSessionTimeout)
            {
                // The server is healthy, and so are the other connections.
            }
#pragma warning disable CA1031 // After any error try another connection, to keep listening.
            catch (Exception error)
#pragma warning restore CA1031
            {
                if (error is PostgresException said && PostgresErrors.IsConnectionLimit(said))
                {
                    connections.Quota.OnRejected(connections.Server.Pool);
                }
                else if (!here.IsCancellationRequested)
                {
                    // An idle broker learns only here that its server is gone.
                    var translated = connections.Translate("Listening for appends", error, _stopping.Token);
                    if (!isFailing)
                    {
                        notice?.Invoke($"{translated.Message}; retrying");
                    }
                }
            }

            backoff = isFailing ? backoff : fresh;
            isFailing = true;
            await backoff.WaitAsync(_stopping.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Listens until the connection is lost or another server is in use.</summary>
    private async Task ListenAsync(PostgresServer server, Action onConnected, CancellationToken cancellationToken)
    {
        if (server.Found.SharesSessions)
        {
            await Task.Delay(Timeout.InfiniteTimeSpan, cancellationToken)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            return;
        }

        var connection = await server.Waiting.OpenAsync(cancellationToken).ConfigureAwait(false);
        await using (connection.ConfigureAwait(false))
        {
            connection.Notification += (_, said) =>
            {
                if (!server.Pool.Has(said.PID))
                {
                    Signal(said.Payload);
                }
            };
            using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
            limit.CancelAfter(connections.RequestTimeout);
            announcer.ListenerProcessId = await connection.RunAsync(BeginAsync, limit.Token).ConfigureAwait(false);
            onConnected();
            foreach (var name in openLogNames())
            {
                Signal(name);
            }

            try
            {
                while (true)
                {
                    await connection.WaitAsync(cancellationToken).ConfigureAwait(false);
                }
            }
            finally
            {
                // After a restart, the server may give this process id to another broker's listener.
                announcer.ListenerProcessId = 0;
            }
        }
    }

    /// <returns>The id of the server process that listens.</returns>
    private async Task<int> BeginAsync(NpgsqlConnection connection, CancellationToken token)
    {
        await connection.Command($"LISTEN {LogAnnouncer.ChannelName}").RunAsync(token).ConfigureAwait(false);
        return await connections.Keepalives.ApplyAsync(
            connection, isShared: false, where => connection.ScalarAsync($"{LogAnnouncer.BeListener} {where}", token))
            .ConfigureAwait(false) as int? ?? 0;
    }

    private void Signal(string logName)
    {
        foreach (var subscription in Volatile.Read(ref _subscriptions))
        {
            subscription.OnAppended(logName);
        }
    }

    private void Remove(Subscription subscription)
    {
        lock (_gate)
        {
            _subscriptions = [.. _subscriptions.Where(other => other != subscription)];
        }
    }

    private sealed class Subscription(LogListener listener, Action<string> onAppended) : IDisposable
    {
        public Action<string> OnAppended => onAppended;

        public void Dispose() => listener.Remove(this);
    }
}
