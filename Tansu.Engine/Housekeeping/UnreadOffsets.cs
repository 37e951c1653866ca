using Tansu.Domain;

namespace Tansu.Engine.Housekeeping;

/// <summary>
/// Lets the offsets of topics expire that a live group no longer reads. Members subscribe to names, which only the
/// catalog knows, so <see cref="ShardCommand.ForgetExpired"/> cannot do this.
/// </summary>
internal static class UnreadOffsets
{
    /// <summary>Submits a command for each group that has such offsets, and none otherwise.</summary>
    /// <exception cref="TimeoutException">The store did not answer in time.</exception>
    public static Task ExpireAsync(
        ClusterShard shard, CatalogState catalog, GroupSettings groups, CommonOptions options)
    {
        var nowMs = options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds();
        var commands = new List<Task>();
        foreach (var (groupId, group) in shard.Replica.Current.State.Groups)
        {
            var named = group.Offsets.Keys
                .Where(partition => catalog.TopicsById.ContainsKey(partition.TopicId))
                .Select(partition => (partition, catalog.TopicsById[partition.TopicId].Name));
            if (GroupOffsets.expiredUnread(groups, nowMs, named, group) is [_, ..] expired)
            {
                var command = GroupCommand.NewExpireOffsets(expired);
                commands.Add(shard.Groups.AskAsync(groupId, command, options.StoreTimeout));
            }
        }

        return Task.WhenAll(commands);
    }
}
