using Tansu.Domain;

namespace Tansu.Broker.Network;

/// <summary>The leaders that a connection's client would find in Metadata, once they have settled.</summary>
internal interface ISettledLeaders
{
    /// <summary>Whether this broker is far from the store, and the client's roles are all elsewhere.</summary>
    bool HasNoRoleHere { get; }

    /// <summary>Checks again that no node has joined or left.</summary>
    bool IsCurrent();

    /// <summary>Whether the client should use another node. The rack is that of a consumer, or empty.</summary>
    bool IsElsewhere(Topic topic, int partition, string rack);

    /// <summary>Describes a partition's leader.</summary>
    LeaderHint HintOf(Topic topic, int partition);
}

/// <summary>A partition's leader, as a response names it (KIP-951).</summary>
internal sealed record LeaderHint(Node Node, string? Rack, int Epoch);

/// <summary>
/// Chooses the requests of a connection that get a hint or NOT_LEADER_OR_FOLLOWER, because their leaders have moved.
/// The client gets a few rounds after each change, and its retries are served. So brokers that disagree cannot starve
/// it. Thread-safe.
/// </summary>
internal sealed class LeaderMoves(TimeProvider clock)
{
    /// <summary>librdkafka refreshes only the topics that get an error, so one round may not reach them all.</summary>
    private const int MaxRounds = 4;

    private const int MaxPartitionsPerRound = 1024;

    private static readonly TimeSpan LookEvery = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan RoundTime = TimeSpan.FromSeconds(5);

    /// <summary>A round takes further partitions for this long.</summary>
    private static readonly TimeSpan GatherTime = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();

    /// <summary>The partitions of this round, each with its first rejected sequence until that is retried.</summary>
    private Dictionary<(TopicId, int), int?>? _told;
    private ISettledLeaders? _leaders;
    private long? _lookedAt;
    private long? _roundAt;
    private int? _change;
    private bool _hasSeenChange;
    private int _rounds;

    /// <summary>Whether the client would repeat its latest produce or fetch request after a disconnect.</summary>
    public bool RetriesRequests { get; set; }

    /// <summary>The number of departed nodes at the previous transactional request; null before the first.</summary>
    public int? Departures { get; set; }

    /// <summary>Whether <see cref="Learn"/> is due.</summary>
    public bool IsLookDue => _lookedAt is not { } at || clock.GetElapsedTime(at) >= LookEvery;

    /// <summary>False if no request can be rejected at present, as with a single broker.</summary>
    public bool IsActive => _leaders is not null || _told is not null;

    private bool IsInRound => _roundAt is { } at && clock.GetElapsedTime(at) < RoundTime;

    /// <summary>Takes in the number of the latest change of the nodes, and its leaders if they have settled.</summary>
    public void Learn(int change, ISettledLeaders? leaders)
    {
        lock (_lock)
        {
            _lookedAt = clock.GetTimestamp();
            _leaders = leaders;
            _told = IsInRound ? _told : null;
            if (_change is not null && _change != change)
            {
                _hasSeenChange = true;
                _rounds = 0;
            }

            _change = change;
        }
    }

    /// <summary>Begins a round if a leader or coordinator has moved, and returns the leaders; otherwise null.</summary>
    public ISettledLeaders? TryRedirect(Func<ISettledLeaders, bool> hasMoved)
    {
        lock (_lock)
        {
            return MayBegin(MaxRounds) && hasMoved(_leaders!) && TryBegin() ? _leaders : null;
        }
    }

    /// <summary>The hint for a batch that is stored although its partition has moved; null for none.</summary>
    public LeaderHint? HintFor(Topic topic, int partition)
    {
        lock (_lock)
        {
            if (!(IsInRound || MayBegin(MaxRounds))
                || _leaders?.IsElsewhere(topic, partition, "") != true
                || !(IsInRound || TryBegin()))
            {
                return null;
            }

            // Each hint makes the client go through all partitions of the topic, so pipelined batches get none.
            _told = _told is { Count: < MaxPartitionsPerRound } ? _told : [];
            return _told.TryAdd((topic.Id, partition), null) ? _leaders.HintOf(topic, partition) : null;
        }
    }

    /// <summary>
    /// Whether to reject an idempotent producer's batch. Later batches of its partition are rejected too until its
    /// retry arrives, since they would be out of order.
    /// </summary>
    /// <param name="topic">The batch's topic.</param>
    /// <param name="partition">The batch's partition.</param>
    /// <param name="sequence">The batch's first sequence.</param>
    /// <param name="mayHaveAliases">
    /// Whether another broker may have given the producer its own leaders. It then gets one round after a change.
    /// </param>
    public bool Rejects(Topic topic, int partition, int sequence, bool mayHaveAliases)
    {
        lock (_lock)
        {
            var maxRounds = !mayHaveAliases || _leaders is { HasNoRoleHere: true } ? MaxRounds
                : _hasSeenChange ? 1 : 0;
            if (MayBegin(maxRounds) && _leaders!.IsElsewhere(topic, partition, "") && TryBegin())
            {
                _told = [];
            }

            if (_told is null || !IsInRound)
            {
                return false;
            }

            if (_told.TryGetValue((topic.Id, partition), out var first))
            {
                // After another change the partition may be back, and its retry stored by the broker in between.
                var precedesRetry = sequence > first && _leaders?.IsCurrent() == true;
                _told[(topic.Id, partition)] = precedesRetry ? first : null;
                return precedesRetry;
            }

            return clock.GetElapsedTime(_roundAt!.Value) < GatherTime
                && _told.Count < MaxPartitionsPerRound
                && _leaders?.IsElsewhere(topic, partition, "") == true
                && _told.TryAdd((topic.Id, partition), sequence);
        }
    }

    private bool MayBegin(int maxRounds) => _leaders is not null && _rounds < maxRounds && !IsInRound;

    private bool TryBegin()
    {
        if (!_leaders!.IsCurrent())
        {
            _leaders = null;
            return false;
        }

        _rounds++;
        _roundAt = clock.GetTimestamp();
        _told = null;
        return true;
    }
}
