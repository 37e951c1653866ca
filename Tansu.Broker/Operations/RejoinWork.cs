using Tansu.Adapters.Stores;
using Tansu.Broker.Access;
using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Client.Operations;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Engine;

namespace Tansu.Broker.Operations;

/// <summary>Resets the offsets of a running group, with the ACLs of an OffsetCommit, and audits the change.</summary>
internal sealed class RejoinWork(GroupAccess groups, TopicAccess topics, RequestContext context, ResetAndRejoin reset)
{
    /// <summary>The limits of resets.</summary>
    public static readonly JobKind Kind =
        new(16, TimeSpan.FromSeconds(1), "too many groups are being reset: try again");

    private const int MostAuditedPartitions = 20;
    private const string Unavailable = "the store is unavailable, and nothing was changed: try again";

    /// <summary>Checks the ACLs and the partitions, and returns the function that starts the reset.</summary>
    /// <exception cref="Client.KafkaClientException">The reset is rejected.</exception>
    public Func<OperationJob, Task<object>> Prepare()
    {
        var (shard, denied) = groups.FindGroup(context, Operation.Read, reset.Group);
        if (shard is null)
        {
            throw OperationRefusal.Of(denied, "resetting offsets needs an ACL for Read on the group");
        }

        if (reset.Group.Length == 0 || System.Text.Encoding.UTF8.GetByteCount(reset.Group) > short.MaxValue)
        {
            throw OperationRefusal.Of(ErrorCode.InvalidGroupId, "the group id is empty or too long");
        }

        var offsets = Array.ConvertAll(reset.Offsets, Resolve);
        if (offsets.Length == 0 || offsets.DistinctBy(static one => one.Partition).Count() < offsets.Length)
        {
            throw OperationRefusal.Of("a reset needs at least one partition, and one offset for each");
        }

        return _ => Task.Run(() => RunAsync(shard, offsets));
    }

    private OffsetToCommit Resolve(NewOffset? wanted)
    {
        if (wanted is not { Offset: >= 0 })
        {
            throw OperationRefusal.Of(ErrorCode.OffsetOutOfRange, "an offset is missing or negative");
        }

        var (topic, error) = topics.FindTopic(context, Operation.Read, wanted.Topic);
        if (error == ErrorCode.TopicAuthorizationFailed)
        {
            throw OperationRefusal.Of(error, "resetting offsets needs an ACL for Read on each topic");
        }

        return topic is not null && topic.Has(wanted.Partition)
            ? new OffsetToCommit(new TopicPartition(topic.Id, wanted.Partition), wanted.Offset, -1, "")
            : throw OperationRefusal.Of(ErrorCode.UnknownTopicOrPartition, "a topic or partition does not exist");
    }

    private async Task<object> RunAsync(ClusterShard shard, OffsetToCommit[] offsets)
    {
        // A job remembers its failure, so the errors of the store must not be ones that the tool retries.
        var (find, error) = await groups.ReadGroupsAsync(context, [reset.Group], needsOffsets: true);
        if (error != ErrorCode.None)
        {
            throw OperationRefusal.Of(Unavailable);
        }

        var before = find(reset.Group) ?? GroupModule.initial;
        if (topics.CouldSkipHiddenRecords(context, before))
        {
            // The tool checks the other topics, and names their partitions.
            throw OperationRefusal.Of("nothing was changed, because the group has no valid committed offset in a topic "
                + "that you may not read, and a rejoin could skip the records that wait there. Ask a user with "
                + "ACLs for all of its topics to reset it");
        }

        var begunAtMs = groups.NowMs;
        Task AuditAsync(string remark) => groups.AuditAsync(
            context, "reset offsets", [(reset.Group, remark + DetailsOf(before, offsets))], begunAtMs);

        try
        {
            var command = reset.Seen is { } seen
                ? GroupCommand.NewResetAsPreviewed(offsets, seen, reset.HadMembers)
                : GroupCommand.NewResetAndRejoin(offsets);
            var reply = await shard.Groups.AskAsync(reset.Group, command, groups.Settings.CoordinatorTimeout);
            if (reply is GroupReply.GroupRefused refused)
            {
                throw refused.refusal.IsCommitOvertaken
                    ? OperationRefusal.Of("nothing was changed, because the group has moved on since the preview")
                    : OperationRefusal.Of(Errors.Of(refused.refusal), ReasonOf(refused.refusal));
            }
        }
        catch (TimeoutException)
        {
            await AuditAsync("timed out, and may have been made: ");
            throw OperationRefusal.Of("the reset timed out: check the group's offsets before you try again");
        }
        catch (StoreException failure)
        {
            throw OperationRefusal.Of(Errors.Of(failure, ApiFamily.Admin)?.Message ?? Unavailable);
        }

        await AuditAsync("");
        return new RejoinReport(before.Members.Count);
    }

    private static string ReasonOf(Refusal refusal) => refusal switch
    {
        Refusal.WrongGroupType wrong => wrong.reason,
        _ => "a topic was deleted meanwhile",
    };

    private string DetailsOf(Group before, OffsetToCommit[] offsets)
    {
        var members = before.Members.Count;
        var removal = members == 0 ? "" : $"removed {members} {(members == 1 ? "member" : "members")}; ";
        var changes = reset.Offsets.Take(MostAuditedPartitions).Zip(offsets, (one, resolved) =>
            before.Offsets.TryGetValue(resolved.Partition, out var old)
                ? $"{one.Topic}:{one.Partition} from {old.Offset} to {one.Offset}"
                : $"{one.Topic}:{one.Partition} to {one.Offset}");
        var more = offsets.Length - MostAuditedPartitions;
        return removal + string.Join(", ", changes) + (more > 0 ? $" and {more} more" : "");
    }
}
