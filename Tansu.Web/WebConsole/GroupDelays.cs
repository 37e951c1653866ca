using System.Text.Json;
using Tansu.Adapters.Threads;
using Tansu.Broker.Core;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Tool.Terminal;

namespace Tansu.Web.WebConsole;

/// <summary>A group's longest time lag, which may be unknown, and the number of its stalled partitions.</summary>
internal sealed record GroupDelay(string Group, long? LagMs, int StalledPartitions, bool HasMembers)
{
    /// <summary>The group's rank in a list that cannot show all groups.</summary>
    public long Rank { get; init; }

    /// <summary>The records that were deleted before the group's members read them.</summary>
    public long ExpiredRecords { get; init; }

    /// <summary>Whether the broker cannot tell yet if the group is delayed or stalled in some partition.</summary>
    public bool IsUndecided { get; init; }

    public bool IsLate => IsDelayed || StalledPartitions > 0 || ExpiredRecords > 0;

    public bool IsDelayed => LagMs > TimeLag.DelayedAboveMs;

    /// <summary>Writes the delay as properties of a JSON object.</summary>
    public void Write(Utf8JsonWriter json)
    {
        json.WriteNumberOrNull("lagMs", LagMs);
        json.WriteBoolean("delayed", IsDelayed);
        json.WriteNumber("stalledPartitions", StalledPartitions);
        json.WriteNumber("expiredRecords", ExpiredRecords);
    }
}

/// <summary>Sums up time lags and stalls for the list of groups and the overview, within a user's ACLs.</summary>
internal sealed class GroupDelays(
    Cluster cluster, TopicDirectory directory, LagWatch lags, IAuthorizer authorizer, TimeProvider clock)
{
    /// <summary>An archived group costs storage reads, so only those with the most lag are measured.</summary>
    private const int MaxArchived = 20;

    private const int MaxListed = 10;

    /// <summary>An older state could lack so many commits that a group looks stalled.</summary>
    private static readonly TimeSpan MaxStateAge = TimeSpan.FromSeconds(15);

    private static readonly TimeSpan StoreTimeout = TimeSpan.FromSeconds(1.5);

    /// <summary>Measures the groups whose lag in records the user has just read.</summary>
    /// <param name="totals">The lags in records, by group.</param>
    /// <param name="topic">The only topic that counts; null for all.</param>
    /// <param name="user">The visitor.</param>
    public async Task<Dictionary<string, GroupDelay>> MeasureAsync(
        Dictionary<string, long?> totals, string? topic, ConnectionInfo user)
    {
        var delays = new Dictionary<string, GroupDelay>();
        var archived = 0;
        foreach (var (groupId, total) in totals.OrderByDescending(static one => one.Value))
        {
            var isResident = cluster.ShardOf(groupId).Replica.Current.State.Groups.TryGetValue(groupId, out var group);
            if (!isResident && total > 0 && archived++ < MaxArchived)
            {
                group = await cluster.FindGroupAsync(groupId);
            }

            delays[groupId] = group is null || total is null
                ? new(groupId, total == 0 ? 0 : null, 0, HasMembers: false)
                : Measure(groupId, group, topic, user);
        }

        return delays;
    }

    /// <summary>Finds the late and undecided groups in memory, the worst first; null if the store is slow.</summary>
    /// <param name="user">The visitor; null for one who may see only their number.</param>
    public async Task<GroupDelay[]?> FindLateAsync(ConnectionInfo? user)
    {
        var reading = directory.CatchUpAsync(MaxStateAge, cluster.Shards).AsTask();
        await reading.WaitAsync(StoreTimeout, clock).Settled();
        if (reading is not { IsCompletedSuccessfully: true, Result: true })
        {
            return null;
        }

        return
        [
            .. cluster.Shards.SelectMany(static shard => shard.Replica.Current.State.Groups)
                .Select(one => Measure(one.Key, one.Value, null, user))
                .Where(static one => one.IsLate || one.IsUndecided)
                .Where(one => Allows(user, ResourceType.Group, one.Group))
                .OrderByDescending(static one => one.StalledPartitions > 0 || one.ExpiredRecords > 0)
                .ThenByDescending(static one => one.Rank)
                .ThenByDescending(static one => one.LagMs),
        ];
    }

    /// <summary>Writes the number of late groups, and for a user the first of them.</summary>
    public static void WriteLate(Utf8JsonWriter json, GroupDelay[]? found, bool withNames)
    {
        var late = Array.FindAll(found ?? [], static one => one.IsLate);
        json.WriteBoolean("groupCheckPending", late.Length != found?.Length);
        json.WriteNumber("lateGroupCount", late.Length);
        json.WriteObjects("lateGroups", late.Take(withNames ? MaxListed : 0), one =>
        {
            json.WriteString("group", one.Group);
            json.WriteBoolean("hasMembers", one.HasMembers);
            one.Write(json);
        });
    }

    private GroupDelay Measure(string groupId, Group group, string? topic, ConnectionInfo? user)
    {
        GroupPosition[] positions = [.. GroupProgress.PositionsOf(group, cluster.Catalog)
            .Where(one => topic is null || one.Topic.Name == topic)];
        PartitionLag[] shown = [.. lags.Measure(groupId, group, positions)
            .GroupBy(static one => one.Topic.Name)
            .Where(ofTopic => Allows(user, ResourceType.Topic, ofTopic.Key))
            .SelectMany(static ofTopic => ofTopic)];
        var stalled = shown.Count(static one => one.IsStalled);
        return new(groupId, PartitionLag.LongestMs(shown), stalled, !group.Members.IsEmpty)
        {
            Rank = GroupProgress.RankOf(group, positions),
            ExpiredRecords = shown.Sum(static one => one.ExpiredRecords),
            IsUndecided = Array.Exists(shown, static one => one.IsUndecided),
        };
    }

    private bool Allows(ConnectionInfo? user, ResourceType type, string name) =>
        user is null || authorizer.Allows(new RequestContext(user, 0, 0, null), Operation.Describe, type, name);
}
