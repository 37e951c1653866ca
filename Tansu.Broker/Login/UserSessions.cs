using System.Collections.Concurrent;
using Serilog.Events;
using Tansu.Broker.Network;
using Tansu.Codec;

namespace Tansu.Broker.Login;

/// <summary>
/// Closes the connections of deleted users, also idle ones and those whose fetch waits. Looks once a second while there
/// are connections that have authenticated by password. Any thread may use it.
/// </summary>
/// <param name="exists">Whether the known catalog has a user.</param>
/// <param name="renew">Learns what other brokers have changed, unless the known catalog is new enough.</param>
/// <param name="log">The log, which tells of each closed connection.</param>
/// <param name="timeProvider">The clock.</param>
internal sealed class UserSessions(
    Func<string, bool> exists,
    Func<Task> renew,
    RateLimitedLog log,
    TimeProvider timeProvider) : IDisposable
{
    private static readonly TimeSpan LookEvery = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private readonly ConcurrentDictionary<ClientLogin, ConnectionInfo> _open = new();
    private ITimer? _timer;

    /// <summary>Watches a connection that has just authenticated as a user of the catalog, until it ends.</summary>
    public void Add(ConnectionInfo connection, string user)
    {
        var login = connection.Login!;
        login.StoredUser = user;
        lock (_lock)
        {
            if (!_open.TryAdd(login, connection))
            {
                return;
            }

            _timer ??= timeProvider.CreateTimer(state => _ = LookAsync(), null, LookEvery, LookEvery);
        }

        ForgetWhenClosed(_open, login);
    }

    /// <summary>Refuses a request at once, without waiting for the next look.</summary>
    /// <exception cref="CloseConnectionException">The connection's user was deleted.</exception>
    public void RequireUser(ClientLogin login)
    {
        if (FindCause(login) is { } cause)
        {
            throw new CloseConnectionException(cause);
        }
    }

    /// <summary>Stops looking.</summary>
    public void Dispose()
    {
        lock (_lock)
        {
            _timer?.Dispose();
            _timer = null;
        }
    }

    /// <summary>Static, since a connection outlasts a switch, and must not keep the former state in memory.</summary>
    private static void ForgetWhenClosed(ConcurrentDictionary<ClientLogin, ConnectionInfo> open, ClientLogin login) =>
        login.Closed.UnsafeRegister(state => open.TryRemove(login, out _), null);

    private string? FindCause(ClientLogin login) =>
        login.StoredUser is { } user && !exists(user) ? $"its user {Names.Printable(user)} was deleted" : null;

    private async Task LookAsync()
    {
        lock (_lock)
        {
            if (_open.IsEmpty)
            {
                Dispose();
                return;
            }
        }

        await renew().ConfigureAwait(false);
        foreach (var (login, connection) in _open)
        {
            if (FindCause(login) is { } cause && _open.TryRemove(login, out _))
            {
                const string Line = "Closing the connection from {RemoteAddress}: {Reason:l}";
                log.Write(LogEventLevel.Warning, Line, connection.RemoteAddress, cause);
                login.Close?.Invoke();
            }
        }
    }
}
