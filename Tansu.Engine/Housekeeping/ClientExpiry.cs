using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Housekeeping;

/// <summary>
/// Expires the idle producers, transactional ids and committed offsets of a shard, and logs the last two. Each method
/// throws <see cref="TimeoutException"/> if the store does not respond in time.
/// </summary>
internal sealed class ClientExpiry(CatalogLog catalog, ShardSettings settings, CommonOptions options)
{
    private const int MaxLoggedNames = 20;

    /// <summary>Submits commands only if something has expired.</summary>
    public async Task ExpireAsync(ClusterShard shard)
    {
        // Read the time first. After a suspension in between, either the time is old or the grace is new.
        var nowMs = shard.Replica.NowMs;
        var grace = shard.Archive.Grace;
        var before = shard.Replica.Current.State;
        var expiries = Shard.expiries(settings, grace, nowMs, before);
        if (expiries.Length > 0)
        {
            var command = ShardCommand.NewForgetIdle(nowMs, grace);
            await shard.Replica.SubmitAsync(command, Payload.None, options.StoreTimeout);
        }

        var unread = await ExpireUnreadAsync(shard, grace, nowMs);
        var after = shard.Replica.Current.State;
        var groups = expiries.OfType<ShardEvent.GroupChanged>().Select(static changed => changed.groupId).Union(unread);
        Log("expired committed offsets (--offsets-retention-minutes) of the groups", groups.Where(HasLostOffsets));
        Log("expired idle transactional ids (--transactional-id-expiration-ms)", expiries
            .OfType<ShardEvent.TransactionChanged>()
            .Select(static changed => changed.transactionalId)
            .Where(id => !after.Transactions.ContainsKey(id)));

        bool HasLostOffsets(string groupId) => before.Groups.GetValueOrDefault(groupId)?.Offsets.Count
            > (after.Groups.GetValueOrDefault(groupId)?.Offsets.Count ?? 0);
    }

    /// <summary>
    /// Expires the offsets of topics that a live group no longer reads, and returns those groups. Members subscribe to
    /// names, which only the catalog knows.
    /// </summary>
    private async Task<List<string>> ExpireUnreadAsync(ClusterShard shard, ClientGrace grace, long nowMs)
    {
        var topics = catalog.State.TopicsById;
        var groupIds = new List<string>();
        var commands = new List<Task>();
        foreach (var (groupId, group) in shard.Replica.Current.State.Groups)
        {
            var named = group.Offsets
                .Where(item => topics.ContainsKey(item.Key.TopicId) && !grace.SparesOffset(item.Value.CommitTimeMs))
                .Select(item => (item.Key, topics[item.Key.TopicId].Name));
            if (GroupOffsets.expiredUnread(settings.Groups, nowMs, named, group) is [_, ..] expired)
            {
                groupIds.Add(groupId);
                var command = GroupCommand.NewExpireOffsets(expired);
                commands.Add(shard.Groups.AskAsync(groupId, command, options.StoreTimeout));
            }
        }

        await Task.WhenAll(commands);
        return groupIds;
    }

    private void Log(string text, IEnumerable<string> names)
    {
        if (names.Order(StringComparer.Ordinal).ToArray() is [_, ..] all)
        {
            var more = all.Length > MaxLoggedNames ? $" and {all.Length - MaxLoggedNames} more" : "";
            options.OnCompacted?.Invoke($"{text}: {string.Join(", ", all.Take(MaxLoggedNames))}{more}");
        }
    }
}
