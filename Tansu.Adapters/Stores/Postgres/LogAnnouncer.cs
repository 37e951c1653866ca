using System.Data;
using System.Threading.Channels;
using Npgsql;
using static Tansu.Adapters.Stores.PostgresCommands;

namespace Tansu.Adapters.Stores;

/// <summary>Tells other brokers of appends (<c>NOTIFY tansu</c>).</summary>
/// <remarks>
/// <para>Notifications are never part of an append's transaction: the server commits transactions that notify only one
/// after another. While a notification is under way, the next ones gather.</para>
/// <para>Appending with notifications costs a third more than appending alone, and wakes every listener. So none is
/// sent while all brokers that listen are linked with this one, which pushes its entries to them.</para>
/// </remarks>
internal sealed class LogAnnouncer : IAsyncDisposable
{
    /// <summary>The channel that brokers listen on; the payload is a log's name.</summary>
    public const string ChannelName = "tansu";

    /// <summary>
    /// Takes the shared lock that every listener holds while it listens. Returns the id of the server process that
    /// holds it.
    /// </summary>
    public const string BeListener = $"SELECT pg_backend_pid() FROM pg_advisory_lock_shared({ListenersLock})";

    /// <summary>
    /// The two numbers of that lock, which no other program should use. They spell "Tans" and "list".
    /// </summary>
    private const string ListenersLock = "1415671411, 1818850164";

    /// <summary>
    /// Sends notifications without waiting for the disk, because a hint need not survive a crash. The setting ends with
    /// the statement's transaction.
    /// </summary>
    private const string Notify =
        $"SELECT set_config('synchronous_commit', 'off', true), pg_notify('{ChannelName}', name) FROM unnest(string_to_array($1, ',')) AS name";

    /// <summary>Counts the processes that hold the lock of listeners, without this broker's own listener.</summary>
    private const string Look =
        $"""
        SELECT count(*) FROM pg_locks
        WHERE locktype = 'advisory' AND (classid, objid, objsubid) = ({ListenersLock}, 2) AND pid <> $1
            AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
        """;

    private static readonly TimeSpan LookEvery = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan PauseAfterFailure = TimeSpan.FromMilliseconds(500);

    private readonly PostgresConnections _connections;
    private readonly Action<string>? _notice;
    private readonly Lock _gate = new();
    private readonly HashSet<string> _appended = new(StringComparer.Ordinal);
    private readonly Channel<bool> _wake = Channel.CreateBounded<bool>(new BoundedChannelOptions(1) { FullMode = BoundedChannelFullMode.DropWrite });
    private readonly CancellationTokenSource _stopping = new();
    private readonly Task _loop;
    private int _listenerProcessId;
    private bool _othersListen;
    private long _nextLook;

    public LogAnnouncer(PostgresConnections connections, Action<string>? notice)
    {
        _connections = connections;
        _notice = notice;
        _loop = RunAsync();
    }

    private TimeSpan UntilNextLook => TimeSpan.FromMilliseconds(Math.Max(0, _nextLook - Environment.TickCount64));

    /// <summary>
    /// The id of the server process that runs this store's own <see cref="BeListener"/>; 0 if there is none. The
    /// announcer ignores this listener when it looks for others.
    /// </summary>
    public int ListenerProcessId
    {
        set => Volatile.Write(ref _listenerProcessId, value);
    }

    /// <summary>Returns the number of listeners that need no notification; null for none.</summary>
    public Func<int>? Linked { get; set; }

    /// <summary>Announces an append and returns at once. Other brokers learn of it soon, or not at all.</summary>
    public void Announce(string logName)
    {
        lock (_gate)
        {
            _appended.Add(logName);
        }

        _wake.Writer.TryWrite(true);
    }

    /// <summary>Stops sending notifications.</summary>
    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        await _loop.ConfigureAwait(false);
        _stopping.Dispose();
    }

    private async Task RunAsync()
    {
        try
        {
            var hasNotified = false;
            while (await _wake.Reader.WaitToReadAsync(_stopping.Token).ConfigureAwait(false))
            {
                _wake.Reader.TryRead(out _);
                try
                {
                    if (!_othersListen)
                    {
                        await Task.Delay(UntilNextLook, _stopping.Token).ConfigureAwait(false);
                    }

                    var names = Take();
                    await _connections.RunAsync(
                        new("Notifying other brokers of appends"),
                        (connection, token) => SendAsync(connection, names, token),
                        _stopping.Token).ConfigureAwait(false);
                    hasNotified = false;
                }
#pragma warning disable CA1031 // After any error try another connection, to keep notifying.
                catch (Exception error)
#pragma warning restore CA1031
                {
                    // Only hints are lost: other brokers also look at the logs by themselves.
                    if (!hasNotified && !_stopping.IsCancellationRequested)
                    {
                        hasNotified = true;
                        _notice?.Invoke($"{error.Message}; retrying");
                    }

                    await Task.Delay(PauseAfterFailure, _stopping.Token).ConfigureAwait(false);
                }
            }
        }
        catch (OperationCanceledException) when (_stopping.IsCancellationRequested)
        {
        }
    }

    private string Take()
    {
        lock (_gate)
        {
            var names = string.Join(',', _appended);
            _appended.Clear();
            return names;
        }
    }

    /// <returns>Whether a notification was needed.</returns>
    private async Task<bool> SendAsync(NpgsqlConnection connection, string names, CancellationToken cancellationToken)
    {
        if (!_othersListen || UntilNextLook == TimeSpan.Zero)
        {
            _othersListen = await DoOthersListenAsync(connection, cancellationToken).ConfigureAwait(false);
            _nextLook = Environment.TickCount64 + (long)LookEvery.TotalMilliseconds;
        }

        // A broker that begins to listen after this check first reads the ends of the logs, and finds these appends
        // there.
        if (_othersListen)
        {
            await connection.ScalarAsync(Notify, cancellationToken, Parameter(names)).ConfigureAwait(false);
        }

        return _othersListen;
    }

    private async Task<bool> DoOthersListenAsync(NpgsqlConnection connection, CancellationToken cancellationToken)
    {
        try
        {
            var own = Parameter(Volatile.Read(ref _listenerProcessId));
            var listeners = await connection.ScalarAsync(Look, cancellationToken, own).ConfigureAwait(false) as long?;
            return listeners > (Linked?.Invoke() ?? 0);
        }
        catch (PostgresException) when (connection.FullState == ConnectionState.Open)
        {
            // Always notify if the server has no pg_locks or the role may not read it. An error that has closed the
            // connection is not such a case.
            return true;
        }
    }
}
