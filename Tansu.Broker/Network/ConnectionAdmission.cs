using Tansu.Broker.Usage;
using Tansu.Client;
using Tansu.Domain.Clients;

namespace Tansu.Broker.Network;

/// <summary>
/// Counts connections for the rules of <see cref="Admission"/>. Only a login or a first request reveals the user, so a
/// full broker still accepts a few newcomers. Thread-safe.
/// </summary>
internal sealed class ConnectionAdmission(int limit, int userLimit)
{
    private const int ListedHolders = 3;

    /// <summary>A newcomer that is silent for this long is closed, but only while all extra places are taken.</summary>
    private static readonly TimeSpan MaxSilence = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan MaxLoginTime = TimeSpan.FromSeconds(3);

    private readonly Lock _lock = new();

    /// <summary>The connections within the limit or the reserve. A client is null until it is identified.</summary>
    private readonly Dictionary<Connection, Identity?> _admitted = [];
    private readonly Dictionary<string, int> _countsByUser = [];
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
                return _newcomers.Count <= Admission.LoginPlaces / 2;
            }
        }
    }

    /// <summary>The number of admitted connections of a user.</summary>
    public int CountOf(string user)
    {
        lock (_lock)
        {
            return _countsByUser.GetValueOrDefault(user);
        }
    }

    /// <summary>Adds a connection that has not started yet. False if it is a newcomer above the limit.</summary>
    public bool Add(Connection connection)
    {
        lock (_lock)
        {
            if (_admitted.Count < limit)
            {
                _admitted.Add(connection, null);
                return true;
            }

            _newcomers.Add(connection);
            return false;
        }
    }

    /// <summary>
    /// Decides on a client that has logged in, or has sent its first request where no login is required. A rejected
    /// one stays a newcomer, and may try again.
    /// </summary>
    public AdmissionOutcome Identify(Connection connection, string clientId)
    {
        var user = connection.Info.Principal;
        lock (_lock)
        {
            // Re-authentication keeps a connection's place. One that is in no set is being closed already.
            var hasPlace = _admitted.TryGetValue(connection, out var known);
            if (known is not null || (!_admitted.Remove(connection) && !_newcomers.Remove(connection)))
            {
                return AdmissionOutcome.Admitted;
            }

            var held = _countsByUser.GetValueOrDefault(user);
            var mayTakeToolPlace = clientId == ClientOptions.DefaultClientId && _tools.Count < Admission.ToolPlaces;
            var outcome = Admission.judge(limit, userLimit, _admitted.Count, held, hasPlace, mayTakeToolPlace);
            if (outcome == AdmissionOutcome.Admitted)
            {
                _admitted.Add(connection, new(user, clientId));
                _countsByUser[user] = held + 1;
            }
            else
            {
                (outcome == AdmissionOutcome.AdmittedAsTool ? _tools : _newcomers).Add(connection);
            }

            return outcome;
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
            if (_admitted.Remove(connection, out var client) && client is not null && --_countsByUser[client.User] == 0)
            {
                _countsByUser.Remove(client.User);
            }

            _newcomers.Remove(connection);
            _tools.Remove(connection);
        }
    }

    /// <summary>Lists the users or anonymous client ids with the most connections; null without any.</summary>
    public string? DescribeHolders()
    {
        Identity?[] clients;
        lock (_lock)
        {
            clients = [.. _admitted.Values];
        }

        var largest = clients.CountBy(NameOf).OrderByDescending(static one => one.Value).Take(ListedHolders);
        var list = string.Join(", ", largest.Select(static one => $"{one.Key} ({one.Value})"));
        return clients is [] ? null : $"The largest holders of the {clients.Length} connections: {list}.";
    }

    private static string NameOf(Identity? client) => client switch
    {
        null => "clients that are still connecting",
        { User: ConnectionInfo.Anonymous } => $"the client id '{Creators.WithoutNumbers(client.ClientId)}'",
        _ => BrokerUsage.Cut(client.User).ToString(),
    };

    private static bool IsStalled(Connection newcomer)
    {
        var wire = newcomer.Wire;
        var silence = wire.Tls is { IsInHandshake: true } tls ? tls.WaitedForClient : wire.SinceActivity;
        var isLoggingIn = newcomer.Info.Login?.Exchange is not null;
        return wire.Age >= MaxLoginTime || (!newcomer.IsBusy && !isLoggingIn && silence >= MaxSilence);
    }

    private sealed record Identity(string User, string ClientId);
}
