using Tansu.Broker.Core;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Client;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Tool.Admin;
using Tansu.Tool.Terminal;
using CommittedOffset = Tansu.Client.CommittedOffset;
using GroupMember = Tansu.Client.GroupMember;

namespace Tansu.Web.WebConsole;

/// <summary>Describes a group, or an excerpt of a group that is above the console's limit.</summary>
internal sealed class GroupCall(Cluster cluster, IAuthorizer authorizer, ConnectionInfo user, JsonAnswer answer)
{
    /// <summary>The most partitions, and the most members, of an excerpt.</summary>
    private const int MaxRows = 500;

    /// <summary>The most characters of clients' texts in these rows. JSON takes up to six bytes for each.</summary>
    private const int MaxCharacters = 60_000;

    private readonly RequestContext _context = new(user, 0, 0, null);

    /// <summary>Writes the output of `group describe`, for an excerpt with the counts of all rows.</summary>
    public async Task WriteAsync(KafkaClient client, string groupId, CancellationToken token)
    {
        try
        {
            await new GroupCommands(client, answer.AsOutput())
                .RunAsync(GroupTask.NewDescribeGroups([groupId], false), token);
        }
        catch (ConsoleException tooLarge) when (tooLarge.Status == ConsoleException.Refused)
        {
            if (!Allows(ResourceType.Group, groupId) || await cluster.FindGroupAsync(groupId) is not { } group)
            {
                throw;
            }

            answer.Restart();
            WriteExcerpt(groupId, group, client.Options.BootstrapServers[0]);
        }
    }

    private static T[] Fitting<T>(IEnumerable<T> rows, Func<T, int> charactersOf)
    {
        var characters = 0;
        return [.. rows.Take(MaxRows).TakeWhile(row => (characters += charactersOf(row)) <= MaxCharacters)];
    }

    private void WriteExcerpt(string groupId, Group group, BrokerAddress coordinator)
    {
        var (worst, count, totalLag) = (new PriorityQueue<GroupOffset, long>(), 0, 0L);
        foreach (var offset in OffsetsOf(group))
        {
            count++;
            totalLag += offset.Lag ?? 0;
            worst.Enqueue(offset, offset.Lag ?? 0);
            if (worst.Count > MaxRows)
            {
                worst.Dequeue();
            }
        }

        var offsets = Fitting(
            worst.UnorderedItems.Select(static one => one.Element).OrderByDescending(static one => one.Lag),
            static one => one.Partition.Topic.Length + one.Committed!.Metadata.Length);
        var members = Fitting(
            group.Members.Values.Select(
                static one => new GroupMember(one.MemberId, one.InstanceId, one.ClientId, one.ClientHost, [])),
            static one => one.MemberId.Length + one.ClientId.Length + (one.InstanceId?.Length ?? 0));
        var (type, state) = (GroupKinds.typeName(group), GroupKinds.stateName(group));
        var description = new GroupDescription(
            groupId, type, state, group.ProtocolType ?? "", "", coordinator, members);
        var described = new DescribedGroup(description, offsets) { TotalLag = count > 0 ? totalLag : null };
        answer.AllowPage();
        answer.Json.WriteObjects("groups", [described], one => one.WriteJson(answer.Json));
        answer.Json.WriteStartObject("excerptOf");
        answer.Json.WriteNumber("partitions", count);
        answer.Json.WriteNumber("members", group.Members.Count);
        answer.Json.WriteEndObject();
    }

    private IEnumerable<GroupOffset> OffsetsOf(Group group)
    {
        var topics = GroupProgress.TopicsOf(group, cluster.Catalog).Where(one => Allows(ResourceType.Topic, one.Name));
        foreach (var position in topics.SelectMany(topic => GroupProgress.PositionsIn(group, topic)))
        {
            var partition = cluster.ShardOf(position.Topic, position.Partition).Partition(position.Key);
            var hasCommit = group.Offsets.TryGetValue(position.Key, out var stored);
            var committed = new CommittedOffset(position.Offset, -1, hasCommit ? stored.Metadata : "")
            {
                Lag = position.LagIn(partition),
            };
            yield return new(new(position.Topic.Name, position.Partition), committed, partition.HighWatermark, null)
            {
                Start = partition.LogStartOffset,
                CommitTimeMs = hasCommit ? position.CommitTimeMs : null,
            };
        }
    }

    private bool Allows(ResourceType type, string name) => authorizer.Allows(_context, Operation.Describe, type, name);
}
