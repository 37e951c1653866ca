using Tansu.Adapters.Threads;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Domain.Clients;
using Tansu.Engine.Shares;

namespace Tansu.Broker.Shares;

/// <summary>
/// The share sessions of a broker's clients (KIP-932). A session ends with its last request or with its connection, and
/// then releases its records. Safe to use from any thread.
/// </summary>
/// <param name="shares">The coordinator of locks.</param>
/// <param name="maxPartitions">The most partitions of all sessions together, apart from the reserve.</param>
internal sealed class ShareSessions(ShareCoordinator shares, long maxPartitions)
{
    /// <summary>The epoch of the request that opens a session.</summary>
    public const int FirstEpoch = 0;

    /// <summary>The epoch of the request that closes a session.</summary>
    public const int LastEpoch = -1;

    /// <summary>The partitions for each place in the reserve of <see cref="Admission"/>.</summary>
    private const int PartitionsPerPlace = 16;

    private readonly Lock _lock = new();
    private readonly Dictionary<(string GroupId, string MemberId), ShareSession> _sessions = [];
    private long _weight;
    private long _lastNumber;

    /// <summary>The most sessions (<c>group.share.max.share.sessions</c>).</summary>
    public int MaxSessions { get; init; } = int.MaxValue;

    /// <summary>Opens or finds the session of a request, and changes its partitions.</summary>
    /// <param name="groupId">The group.</param>
    /// <param name="memberId">The member.</param>
    /// <param name="epoch">The request's epoch. After <see cref="LastEpoch"/> the caller closes the session.</param>
    /// <param name="added">The partitions that the request names.</param>
    /// <param name="forgotten">The partitions that the member no longer fetches.</param>
    /// <param name="user">The client's principal.</param>
    /// <param name="connection">Is cancelled when the request's connection closes.</param>
    public (ShareSession? Session, ErrorCode Error) Enter(
        string groupId,
        string memberId,
        int epoch,
        TopicPartition[] added,
        TopicPartition[] forgotten,
        string user,
        CancellationToken connection)
    {
        lock (_lock)
        {
            var isKnown = _sessions.TryGetValue((groupId, memberId), out var session);
            if (epoch != FirstEpoch && (session is null || (epoch != LastEpoch && epoch != session.NextEpoch)))
            {
                return (null, isKnown ? ErrorCode.InvalidShareSessionEpoch : ErrorCode.ShareSessionNotFound);
            }

            session ??= new ShareSession(shares, groupId, memberId, ++_lastNumber) { User = user };
            var before = isKnown ? session.Weight : 0;
            var growth = session.Weight - before + added.Count(partition => !session.Used.Contains(partition));
            if (epoch != LastEpoch && growth > 0 && !HasRoom(session.User, growth, !isKnown))
            {
                return (null, ErrorCode.ShareSessionLimitReached);
            }

            // A session that is opened again keeps its locks, since the member may still work on their records.
            if (epoch == FirstEpoch || forgotten.Length > 0 || added.Length > 0)
            {
                session.Partitions = [.. (epoch == FirstEpoch ? [] : session.Partitions).Union(added).Except(forgotten)];
                session.Used.UnionWith(epoch == LastEpoch ? [] : added);
            }

            // Workers that live for one fetch must not all begin with the same partition.
            if (epoch == FirstEpoch)
            {
                Random.Shared.Shuffle(session.Partitions);
            }

            session.NextEpoch = epoch == int.MaxValue ? 1 : epoch + 1;
            _sessions[(groupId, memberId)] = session;
            _weight += session.Weight - before;
            if (session.Connection.Token != connection)
            {
                session.Connection.Unregister();
                session.Connection = connection.UnsafeRegister(state => _ = CloseAsync((ShareSession)state!), session);
            }

            return (session, ErrorCode.None);
        }
    }

    /// <summary>Notes the partition that a fetch has served first, so that the next one begins behind it.</summary>
    public void EndTurn(ShareSession session, TopicPartition served)
    {
        lock (_lock)
        {
            session.Partitions = ShareTurns.after(served, session.Partitions);
        }
    }

    /// <summary>Stops watching the connections. The reopened cluster releases the sessions' records.</summary>
    public void DetachConnections()
    {
        lock (_lock)
        {
            foreach (var session in _sessions.Values)
            {
                session.Connection.Unregister();
            }
        }
    }

    /// <summary>Ends a session, and releases the records that its member has not acknowledged.</summary>
    public async Task CloseAsync(ShareSession session)
    {
        lock (_lock)
        {
            if (_sessions.GetValueOrDefault((session.GroupId, session.MemberId)) != session)
            {
                return;
            }

            _sessions.Remove((session.GroupId, session.MemberId));
            _weight -= session.Weight;
            Invariant.Require(_sessions.Count > 0 || _weight == 0, "share sessions give back all their weight");
            session.Connection.Unregister();
        }

        await SideBySide.RunAsync(
            session.Used, partition => session.Shares.AskAsync(session.Ask(partition) with { ReleasesAll = true }));
    }

    private bool HasRoom(string user, long growth, bool isNew)
    {
        // Only a full broker pays for counting the user's sessions.
        var isFull = _weight + growth > maxPartitions || _sessions.Count >= MaxSessions;
        ShareSession[] own = isFull ? [.. _sessions.Values.Where(one => one.User == user)] : [];
        return (!isNew || Admission.fits(MaxSessions, placeSize: 1, _sessions.Count, own.Length, growth: 1))
            && Admission.fits(maxPartitions, PartitionsPerPlace, _weight, own.Sum(static one => one.Weight), growth);
    }
}
