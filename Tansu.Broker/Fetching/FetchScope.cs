using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Fetching;

/// <summary>
/// The partitions of one Fetch request: named in the request, or remembered by its session (KIP-227). Call
/// <see cref="Leave"/> when the request has been answered.
/// </summary>
internal sealed class FetchScope
{
    /// <summary>The epoch of a fetch without a session. It also ends the named session.</summary>
    private const int FinalEpoch = -1;

    /// <summary>The epoch that asks for a new session.</summary>
    private const int InitialEpoch = 0;

    private readonly FetchSession? _session;

    private FetchScope(FetchSession? session, List<FetchPartition> partitions, bool isIncremental)
    {
        _session = session;
        Partitions = partitions;
        IsIncremental = isIncremental;
    }

    /// <summary>The partitions in the order in which they are read.</summary>
    public List<FetchPartition> Partitions { get; }

    /// <summary>Whether the response leaves out unchanged partitions.</summary>
    public bool IsIncremental { get; }

    /// <summary>The session's id for the response; 0 without a session.</summary>
    public int SessionId => _session?.Id ?? 0;

    /// <summary>Finds the session or creates one.</summary>
    /// <returns>The scope, or the error for the whole request.</returns>
    public static (ErrorCode Error, FetchScope? Scope) Open(FetchSessions sessions, FetchRequest request, bool usesTopicIds)
    {
        if (request.SessionEpoch is FinalEpoch or InitialEpoch)
        {
            if (request.SessionId != 0)
            {
                sessions.Remove(request.SessionId);
            }

            var session = request.SessionEpoch == InitialEpoch && request.Topics.Length > 0 && !HasOverlongName(request)
                ? sessions.Create(usesTopicIds, request.Topics.Sum(static topic => topic.Partitions.Length))
                : null;
            session?.TryEnter();
            return (ErrorCode.None, new FetchScope(session, AllOf(request, usesTopicIds, session), isIncremental: false));
        }

        return Continue(sessions, request, usesTopicIds);
    }

    /// <summary>Ends the request's hold on the session.</summary>
    public void Leave() => _session?.Leave();

    /// <summary>Moves a partition that has been read to the end of the session's order.</summary>
    public void Served(FetchPartition partition) => _session?.MoveToEnd(partition);

    private static (ErrorCode Error, FetchScope? Scope) Continue(FetchSessions sessions, FetchRequest request, bool usesTopicIds)
    {
        var session = sessions.Find(request.SessionId);
        if (session is null)
        {
            return (ErrorCode.FetchSessionIdNotFound, null);
        }

        if (session.UsesTopicIds != usesTopicIds)
        {
            return (ErrorCode.FetchSessionTopicIdError, null);
        }

        if (!session.TryEnter())
        {
            return (ErrorCode.InvalidFetchSessionEpoch, null);
        }

        if (request.SessionEpoch != session.NextEpoch)
        {
            session.Leave();
            return (ErrorCode.InvalidFetchSessionEpoch, null);
        }

        session.NextEpoch = FetchSession.EpochAfter(session.NextEpoch);
        var countBefore = session.Count;
        Change(session, request, usesTopicIds);
        if (HasOverlongName(request) || (session.Count > countBefore && !sessions.TryMakeRoom()))
        {
            // The client begins again with a full fetch, which needs no session.
            sessions.Remove(session.Id);
            session.Leave();
            return (ErrorCode.FetchSessionIdNotFound, null);
        }

        if (session.Count == 0)
        {
            sessions.Remove(session.Id);
            session.Leave();
            return (ErrorCode.None, new FetchScope(null, [], isIncremental: true));
        }

        return (ErrorCode.None, new FetchScope(session, [.. session.Partitions], isIncremental: true));
    }

    /// <summary>Whether a name is too long for a topic. The limit of sessions does not count names.</summary>
    private static bool HasOverlongName(FetchRequest request) => Array.Exists(request.Topics, static topic => topic.Topic.Length > TopicName.MaxLength);

    private static void Change(FetchSession session, FetchRequest request, bool usesTopicIds)
    {
        foreach (var topic in request.ForgottenTopicsData)
        {
            foreach (var partition in topic.Partitions)
            {
                session.Remove(Key(usesTopicIds, topic.Topic, topic.TopicId, partition));
            }
        }

        foreach (var topic in request.Topics)
        {
            foreach (var partition in topic.Partitions)
            {
                session.Set(Key(usesTopicIds, topic.Topic, topic.TopicId, partition.Partition)).Want(partition);
            }
        }
    }

    private static List<FetchPartition> AllOf(FetchRequest request, bool usesTopicIds, FetchSession? session)
    {
        var partitions = new List<FetchPartition>();
        foreach (var topic in request.Topics)
        {
            foreach (var partition in topic.Partitions)
            {
                var key = Key(usesTopicIds, topic.Topic, topic.TopicId, partition.Partition);
                var wanted = session is null ? new FetchPartition(key) : session.Set(key);
                wanted.Want(partition);
                partitions.Add(wanted);
            }
        }

        return partitions;
    }

    private static FetchKey Key(bool usesTopicIds, string topic, Guid topicId, int partition) =>
        usesTopicIds ? new FetchKey(null, topicId, partition) : new FetchKey(topic, Guid.Empty, partition);
}
