using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Engine;

namespace Tansu.Broker.Access;

/// <summary>Finds consumer groups for a request.</summary>
internal sealed class GroupAccess(BrokerAccess common, Func<RequestContext, bool>? movesCoordinator = null)
    : CoordinatorAccess(common)
{
    /// <summary>Finds the shard of a consumer group, which need not exist.</summary>
    public (ClusterShard? Shard, ErrorCode Error) FindGroup(
        RequestContext context, Operation operation, string groupId)
    {
        if (Check(context, operation, ResourceType.Group, groupId) is var error and not ErrorCode.None)
        {
            return (null, error);
        }

        // Every request that can create a group needs the permission to read it.
        var shard = Cluster.ShardOf(groupId);
        if (operation == Operation.Read && !shard.Replica.Current.State.Groups.ContainsKey(groupId))
        {
            context.Usage?.NewGroups.Add(context.Creator, groupId);
        }

        return (shard, ErrorCode.None);
    }

    /// <summary>Finds the shard of a member's group, unless the member must move to another coordinator.</summary>
    /// <param name="context">The request.</param>
    /// <param name="groupId">The group.</param>
    /// <param name="mayMove">Whether the client hides a rejection of this request from its application.</param>
    public (ClusterShard? Shard, ErrorCode Error) Coordinate(
        RequestContext context, string groupId, bool mayMove = false)
    {
        var found = FindGroup(context, Operation.Read, groupId);
        return found.Shard is not null
            && (context.Connection.Handover.TryRedirectMember()
                || (mayMove && movesCoordinator?.Invoke(context) == true))
            ? (null, ErrorCode.NotCoordinator)
            : found;
    }

    /// <summary>Whether a restore keeps a group empty, by the catalog as this broker knows it.</summary>
    public bool IsPaused(ClusterShard shard, string groupId) => shard.Groups.Find(groupId) is { } group
        && GroupPause.isPaused(shard.Replica.NowMs, Cluster.Catalog, group);

    /// <summary>Catches up, and returns a lookup of the named groups that the client may describe.</summary>
    public async ValueTask<(Func<string, Group?> Find, ErrorCode Error)> ReadGroupsAsync(
        RequestContext context, string[] groupIds, bool needsOffsets = false)
    {
        var archivedBytes = 0L;
        var (found, error) = await ReadAsync<Group>(groupIds, async (shard, id) =>
        {
            var group = Allows(context, Operation.Describe, ResourceType.Group, id)
                ? await Cluster.FindGroupAsync(id)
                : null;
            if (group is not null && shard.Groups.Find(id) is null)
            {
                group = needsOffsets ? group : ArchiveLookup.outline(group);
                archivedBytes += ShardSize.ofRow(ArchiveRow.NewOfGroup(id, group));
                Messages.CheckResponse(archivedBytes);
            }

            return group;
        });
        return (Find, error);

        // A standby's reader has combined its own group with the archived one.
        Group? Find(string id) => found.TryGetValue(id, out var read) && Cluster.LocalShard is null
            ? Cluster.ShardOf(id).Groups.Find(id) ?? read
            : read;
    }

    /// <summary>Lists the groups of a shard that the client may see.</summary>
    public IEnumerable<KeyValuePair<string, Group>> GroupsOf(
        RequestContext context, Operation operation, ShardState state) =>
        state.Groups.Where(group => Allows(context, operation, ResourceType.Group, group.Key));

    /// <summary>Lists the configurations of a group, which need not exist.</summary>
    public (IEnumerable<DescribedConfig>? Configs, ErrorCode Error) DescribeGroupConfigs(
        RequestContext context, string groupId) =>
        Check(context, Operation.DescribeConfigs, ResourceType.Group, groupId) is var error and not ErrorCode.None
            ? (null, error)
            : (DescribedConfig.OfGroup(Cluster.Catalog, Settings, groupId), ErrorCode.None);
}
