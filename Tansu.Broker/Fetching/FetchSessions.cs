using System.Security.Cryptography;

namespace Tansu.Broker.Fetching;

/// <summary>
/// The fetch sessions of this broker's clients, kept in memory only. After a restart or at another broker, clients get
/// FETCH_SESSION_ID_NOT_FOUND and begin a new session, as with Kafka.
/// </summary>
/// <param name="capacity">The most sessions. Further clients fetch without one.</param>
/// <param name="maxPartitions">The most partitions in all sessions.</param>
/// <param name="timeProvider">The clock for the age of sessions.</param>
internal sealed class FetchSessions(int capacity, long maxPartitions, TimeProvider timeProvider)
{
    /// <summary>The age that a session must have to be removed for another one, as in Kafka.</summary>
    private static readonly TimeSpan LeastAge = TimeSpan.FromMinutes(2);

    private readonly Lock _lock = new();
    private readonly Dictionary<int, FetchSession> _sessions = [];

    /// <summary>Creates a session; null if there is no room.</summary>
    /// <param name="usesTopicIds">Whether it names partitions by topic id.</param>
    /// <param name="partitions">The number of partitions at the beginning.</param>
    public FetchSession? Create(bool usesTopicIds, int partitions)
    {
        if (partitions > maxPartitions)
        {
            return null;
        }

        lock (_lock)
        {
            if ((_sessions.Count >= capacity && !TryEvict()) || !TryMakeRoom(partitions))
            {
                return null;
            }

            int id;
            do
            {
                id = RandomNumberGenerator.GetInt32(1, int.MaxValue);
            }
            while (_sessions.ContainsKey(id));

            var session = new FetchSession(id, usesTopicIds) { LastUsedTimestamp = timeProvider.GetTimestamp() };
            _sessions.Add(id, session);
            return session;
        }
    }

    /// <summary>Removes old sessions until all partitions fit, and this many more; false if they do not.</summary>
    public bool TryMakeRoom(int partitions = 0)
    {
        lock (_lock)
        {
            while (_sessions.Values.Sum(static session => (long)session.Count) + partitions > maxPartitions)
            {
                if (!TryEvict())
                {
                    return false;
                }
            }

            return true;
        }
    }

    /// <summary>Finds a session and notes its use; null if there is none.</summary>
    public FetchSession? Find(int id)
    {
        lock (_lock)
        {
            if (_sessions.TryGetValue(id, out var session))
            {
                session.LastUsedTimestamp = timeProvider.GetTimestamp();
            }

            return session;
        }
    }

    /// <summary>Removes a session.</summary>
    public void Remove(int id)
    {
        lock (_lock)
        {
            _sessions.Remove(id);
        }
    }

    private bool TryEvict()
    {
        FetchSession? oldest = null;
        foreach (var session in _sessions.Values)
        {
            if (oldest is null || session.LastUsedTimestamp < oldest.LastUsedTimestamp)
            {
                oldest = session;
            }
        }

        return oldest is not null
            && timeProvider.GetElapsedTime(oldest.LastUsedTimestamp) >= LeastAge
            && _sessions.Remove(oldest.Id);
    }
}
