using Tansu.Broker.Usage;
using Tansu.Client;
using Tansu.Domain.Clients;

namespace Tansu.Broker.Network;

/// <summary>
/// Decides which clients keep a connection to a full broker (decision 0096). Above the limit, a few newcomers may log
/// in or send a first request. Each then displaces a connection of another holder, or is closed. Thread-safe.
/// </summary>
/// <param name="limit">The most connections, apart from newcomers and those of the command line.</param>
/// <param name="clock">The clock of the connections.</param>
internal sealed class ConnectionAdmission(int limit, TimeProvider clock)
{
    /// <summary>The most connections above the limit.</summary>
    public const int ExtraPlaces = 64;

    /// <summary>The extra places that the command line may keep, so that looking displaces no client.</summary>
    public const int ToolPlaces = 16;

    /// <summary>A newcomer that is silent for this long gives way, but only while all extra places are taken.</summary>
    private static readonly TimeSpan MaxSilence = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan MaxLoginTime = TimeSpan.FromSeconds(3);

    private readonly Lock _lock = new();

    /// <summary>The connections within the limit, each with its user, client id and address.</summary>
    private readonly Dictionary<Connection, string[]> _admitted = [];
    private readonly HashSet<Connection> _newcomers = [];
    private readonly HashSet<Connection> _tools = [];

    /// <summary>Whether the limit is reached.</summary>
    public bool IsFull
    {
        get
        {
            lock (_lock)
            {
                return _admitted.Count >= limit;
            }
        }
    }

    /// <summary>Whether a rejected newcomer may wait for a place, and leave room for others to log in.</summary>
    public bool HasRoomToWait
    {
        get
        {
            lock (_lock)
            {
                return _newcomers.Count <= ExtraPlaces / 2;
            }
        }
    }

    /// <summary>Leaves out connections in their login, since closing one would look like a wrong password.</summary>
    private HolderCensus<Connection> Census => field ??= new(
        _admitted.Keys.Where(static one => !one.Wire.AwaitsLogin || one.Wire.Age >= MaxLoginTime), PlaceOf, clock);

    /// <summary>Adds a connection that has not started yet. False if it is a newcomer above the limit.</summary>
    public bool Add(Connection connection)
    {
        lock (_lock)
        {
            if (_admitted.Count < limit)
            {
                _admitted.Add(connection, HolderOf(connection.Info, ""));
                return true;
            }

            _newcomers.Add(connection);
            return false;
        }
    }

    /// <summary>Notes that a client has logged in, or has sent its first request where no login is required.</summary>
    /// <returns>
    /// The connection that the caller must close; null if there is room. If it is this one, it may try again instead.
    /// </returns>
    public Connection? Identify(Connection connection, string clientId)
    {
        var holder = HolderOf(connection.Info, Creators.WithoutNumbers(clientId));
        lock (_lock)
        {
            // A connection that is in neither set is the tool's, or is being closed already.
            if (!_admitted.Remove(connection) && !_newcomers.Contains(connection))
            {
                return null;
            }

            Connection? displaced = null;
            if (_admitted.Count >= limit)
            {
                if (clientId == ClientOptions.DefaultClientId && _tools.Count < ToolPlaces)
                {
                    _newcomers.Remove(connection);
                    _tools.Add(connection);
                    return null;
                }

                // Unauthenticated clients may belong to several teams, and never displace authenticated ones.
                var found = holder[0] == ConnectionInfo.Anonymous
                    ? Census.Displace(holder, sharedNames: 1, growth: 1, needed: 1)
                    : Census.Displace(holder[..1], sharedNames: 0, growth: 1, needed: 1);
                if (found.Length == 0)
                {
                    return connection;
                }

                displaced = found[0];
                _admitted.Remove(displaced);
                Census.Remove(displaced);
            }

            _newcomers.Remove(connection);
            _admitted.Add(connection, holder);
            Census.Update(connection);
            return displaced;
        }
    }

    /// <summary>Takes the newcomers that are too slow to identify themselves, which the caller must close.</summary>
    public Connection[] TakeStalled()
    {
        lock (_lock)
        {
            Connection[] stalled = [.. _newcomers.Where(IsStalled)];
            _newcomers.ExceptWith(stalled);
            return stalled;
        }
    }

    /// <summary>Removes a connection that has ended or is rejected.</summary>
    public void Remove(Connection connection)
    {
        lock (_lock)
        {
            _admitted.Remove(connection);
            Census.Remove(connection);
            _newcomers.Remove(connection);
            _tools.Remove(connection);
        }
    }

    /// <summary>Names the holder that most likely leaks, and other large ones; null without connections.</summary>
    public string? DescribeSuspect()
    {
        lock (_lock)
        {
            var holders = Census.ToReport(out var total).Select(one => Describe(one, total)).ToArray();
            return holders is [] ? null : $"The likely cause is {string.Join(". Another large holder is ", holders)}.";
        }
    }

    private static string Describe(Holding<Connection>[] holder, long total)
    {
        var (user, client, address) = (holder[0], holder[1], holder[2]);
        var origin = $"{address.Weight} of them from {address.HolderName}";
        return user.HolderName == ConnectionInfo.Anonymous
            ? $"the client id '{client.HolderName}': {client.Weight} of {total} connections, {origin}"
            : $"{user.HolderName}: {user.Weight} of {total} connections, {origin} with the client id "
                + $"'{client.HolderName}'";
    }

    private static string[] HolderOf(ConnectionInfo info, string clientId) =>
        [BrokerUsage.Cut(info.Principal).ToString(), clientId, info.Address.ToString()];

    private static bool IsStalled(Connection newcomer)
    {
        var wire = newcomer.Wire;
        var silence = wire.Tls is { IsInHandshake: true } tls ? tls.WaitedForClient : wire.SinceActivity;
        var isLoggingIn = newcomer.Info.Login?.Exchange is not null;
        return wire.Age >= MaxLoginTime || (!newcomer.IsBusy && !isLoggingIn && silence >= MaxSilence);
    }

    private Place<Connection> PlaceOf(Connection one) => new(
        one,
        _admitted[one],
        placeWeight: 1,
        (long)one.Wire.Age.TotalMilliseconds,
        one.IsBusy ? 0 : (long)one.Wire.SinceActivity.TotalMilliseconds);
}
