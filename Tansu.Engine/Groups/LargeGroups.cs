using Tansu.Adapters.Stores;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Groups;

/// <summary>Names a group in the log if it rebalances with more than 1/8 of the state's memory.</summary>
internal sealed class LargeGroups(GroupCoordinatorOptions options)
{
    private readonly long _largeBytes = options.StateBytes / 8;
    private readonly TroubleNotice _notice =
        new(options.OnNotice ?? delegate { }, options.TimeProvider) { Counted = "rebalances of large groups" };

    /// <summary>Looks at a group after an event. Measuring walks over the group, so only a rebalance does.</summary>
    public void Notice(ShardEvent.GroupChanged happened, Published<ShardState> published)
    {
        if (published.Size.LastingBytes > _largeBytes
            && happened.@event is GroupEvent.GenerationStarted
                or GroupEvent.ConsumersChanged { consumers.IsTargetsAssigned: true }
                or GroupEvent.ShareChanged { change.IsAssigned: true }
            && published.State.Groups.TryGetValue(happened.groupId, out var group)
            && ShardSize.ofRow(ArchiveRow.NewOfGroup(happened.groupId, group)) is var bytes
            && bytes > _largeBytes)
        {
            _notice.Tell(
                $"Group {happened.groupId} is rebalancing with {group.Members.Count} members, and uses {bytes >> 20} "
                + $"of the {options.StateBytes >> 20} MiB for the cluster's state. Its new members are rejected when "
                + "that memory runs short. Use fewer members or topics in the group, or raise --memory-limit");
        }
    }
}
