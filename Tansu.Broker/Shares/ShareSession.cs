using Tansu.Domain;
using Tansu.Engine.Shares;

namespace Tansu.Broker.Shares;

/// <summary>The partitions that one member of a share group fetches from this broker.</summary>
internal sealed class ShareSession(ShareCoordinator shares, string groupId, string memberId, long number)
{
    /// <summary>The share group.</summary>
    public string GroupId => groupId;

    /// <summary>The member.</summary>
    public string MemberId => memberId;

    /// <summary>The user that has opened the session.</summary>
    public required string User { get; init; }

    /// <summary>The coordinator of the member's locks.</summary>
    public ShareCoordinator Shares => shares;

    /// <summary>The epoch of the next request.</summary>
    public int NextEpoch { get; set; } = 1;

    /// <summary>The partitions to fetch, in the order of their turns. A change makes a new array.</summary>
    public TopicPartition[] Partitions { get; set; } = [];

    /// <summary>The partitions that the session ever had. The member may still have locks in any of them.</summary>
    public HashSet<TopicPartition> Used { get; } = [];

    /// <summary>Ends the session when the connection of its last request closes.</summary>
    public CancellationTokenRegistration Connection { get; set; }

    /// <summary>The memory of the session, counted in partitions.</summary>
    public long Weight => Used.Count + 2 + (groupId.Length / 128);

    /// <summary>Begins a request of the member to the holder of a partition.</summary>
    public ShareAsk Ask(TopicPartition partition) => new(groupId, memberId, partition) { Session = number };
}
