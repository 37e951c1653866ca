using Tansu.Domain;

namespace Tansu.Host.Access;

/// <summary>
/// The ids of members that have just left their group over this broker. A group accepts every new member id
/// (<see cref="GroupRules.isHandedOut"/>). But a member that has left must be unknown, as in Kafka.
/// </summary>
internal sealed class DepartedMembers(TimeProvider timeProvider)
{
    /// <summary>The most ids to remember. The oldest are dropped first.</summary>
    private const int MostMembers = 10_000;

    private readonly Lock _lock = new();
    private readonly HashSet<string> _memberIds = [];
    private readonly Queue<(string MemberId, long At)> _inOrder = new();

    /// <summary>Remembers a member for as long as its group would accept the id.</summary>
    public void Add(string memberId)
    {
        lock (_lock)
        {
            if (_memberIds.Add(memberId))
            {
                _inOrder.Enqueue((memberId, timeProvider.GetTimestamp()));
            }

            while (_inOrder.TryPeek(out var oldest)
                && (_inOrder.Count > MostMembers || timeProvider.GetElapsedTime(oldest.At).TotalMilliseconds > GroupRules.MemberIdMs))
            {
                _memberIds.Remove(_inOrder.Dequeue().MemberId);
            }
        }
    }

    /// <summary>Whether this member has left.</summary>
    public bool Contains(string memberId)
    {
        lock (_lock)
        {
            return _memberIds.Contains(memberId);
        }
    }
}
