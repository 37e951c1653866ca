using Tansu.Broker.Usage;
using Tansu.Client;

namespace Tansu.Broker.Network;

/// <summary>
/// Decides which clients keep a connection to a full broker (decision 0096). Above the limit, a few newcomers may log
/// in or send a first request. Each then displaces a connection of a larger holder, or is closed. Thread-safe.
/// </summary>
/// <param name="limit">The most connections, apart from newcomers and those of the command line.</param>
internal sealed class ConnectionAdmission(int limit)
{
    /// <summary>The most connections above the limit.</summary>
    public const int ExtraPlaces = 64;

    /// <summary>The extra places that the command line may keep, so that looking displaces no client.</summary>
    public const int ToolPlaces = 16;

    /// <summary>A newcomer that is silent for this long gives way, but only while all extra places are taken.</summary>
    private static readonly TimeSpan MaxSilence = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan MaxLoginTime = TimeSpan.FromSeconds(3);

    private readonly Lock _lock = new();
    private readonly ConnectionHolders _admitted = new();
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

    /// <summary>Adds a connection that has not started yet.</summary>
    public void Add(Connection connection)
    {
        lock (_lock)
        {
            if (_admitted.Count < limit)
            {
                _admitted.Add(connection, HolderOf(connection.Info, ""));
            }
            else
            {
                _newcomers.Add(connection);
            }
        }
    }

    /// <summary>Notes that a client has logged in, or has sent its first request where no login is required.</summary>
    /// <returns>The connection that the caller must close, which may be this one; null if there is room.</returns>
    public Connection? Identify(Connection connection, string clientId)
    {
        var holder = HolderOf(connection.Info, Creators.WithoutNumbers(clientId));
        lock (_lock)
        {
            // A connection that is in neither set is being closed already.
            if (!_admitted.Remove(connection) && !_newcomers.Remove(connection))
            {
                return null;
            }

            Connection? displaced = null;
            if (_admitted.Count >= limit)
            {
                if (clientId == ClientOptions.DefaultClientId && _tools.Count < ToolPlaces)
                {
                    _tools.Add(connection);
                    return null;
                }

                displaced = _admitted.FindDisplaced(holder);
                if (displaced is null)
                {
                    return connection;
                }

                _admitted.Remove(displaced);
            }

            _admitted.Add(connection, holder);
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

    /// <summary>Removes a connection that has ended.</summary>
    public void Remove(Connection connection)
    {
        lock (_lock)
        {
            _admitted.Remove(connection);
            _newcomers.Remove(connection);
            _tools.Remove(connection);
        }
    }

    /// <inheritdoc cref="ConnectionHolders.DescribeLargest"/>
    public string? DescribeLargest()
    {
        lock (_lock)
        {
            return _admitted.DescribeLargest();
        }
    }

    private static ConnectionHolder HolderOf(ConnectionInfo info, string clientId) =>
        new(BrokerUsage.Cut(info.Principal).ToString(), info.Address.ToString(), clientId);

    private static bool IsStalled(Connection newcomer)
    {
        var wire = newcomer.Wire;
        var silence = wire.Tls is { IsInHandshake: true } tls ? tls.WaitedForClient : wire.SinceActivity;
        return wire.Age >= MaxLoginTime || (!newcomer.IsBusy && silence >= MaxSilence);
    }
}
