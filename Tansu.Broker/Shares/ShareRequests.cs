using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Domain;
using Tansu.Engine.Shares;

namespace Tansu.Broker.Shares;

/// <summary>The acknowledgements of a request for one partition.</summary>
/// <param name="Partition">The partition.</param>
/// <param name="Batches">Ranges of offsets, each with one type for all of them or one for each.</param>
internal sealed record PartitionAcknowledgements(TopicPartition Partition, (long First, long Last, sbyte[] Types)[] Batches);

/// <summary>An error code with its explanation, if there is one.</summary>
internal readonly record struct ShareError(ErrorCode Code, string? Message = null);

/// <summary>The steps that the handlers of share groups have in common.</summary>
internal static class ShareRequests
{
    /// <summary>Member ids are UUIDs, as in Kafka.</summary>
    private const int MaxMemberIdLength = 36;

    /// <summary>Checks the ACL and the ids of a member's request.</summary>
    public static ShareError JudgeMember(this ShareAccess broker, RequestContext context, string? groupId, string? memberId) =>
        broker.Check(context, Operation.Read, ResourceType.Group, groupId ?? "") is var denied and not ErrorCode.None ? new(denied)
        : string.IsNullOrWhiteSpace(groupId) ? new(ErrorCode.InvalidRequest, "GroupId can't be empty.")
        : memberId is not { Length: > 0 and <= MaxMemberIdLength }
            ? new(ErrorCode.InvalidRequest, $"MemberId must have 1 to {MaxMemberIdLength} characters.")
        : default;

    /// <summary>The error of a share group's refusal, in Kafka's words.</summary>
    public static ShareError ErrorOf(Refusal refusal, string groupId) => new(Errors.Of(refusal), refusal switch
    {
        { IsGroupIdNotFound: true } => $"Group {groupId} not found.",
        { IsWrongGroupType: true } => $"Group {groupId} is not a share group.",
        { IsNonEmptyGroup: true } => "The group is not empty.",
        { IsGroupMaxSizeReached: true } => "The share group is full. --group-max-size allows up to 1000 members.",
        _ => Errors.Describe(refusal),
    });

    /// <summary>
    /// Explains the error of a topic or partition whose offsets were to change. Kafka's tools print it.
    /// </summary>
    public static string? Explain(ErrorCode code) => code switch
    {
        ErrorCode.UnknownTopicOrPartition => "This server does not host this topic-partition.",
        ErrorCode.TopicAuthorizationFailed => "Topic authorization failed.",
        ErrorCode.InvalidRequest => "The start offset must not be negative.",
        _ => null,
    };

    /// <summary>Asks a share group. The reply is null if there is an error.</summary>
    public static async ValueTask<(GroupReply? Reply, ShareError Error)> AskAsync(string groupId, Func<Task<GroupReply>> ask)
    {
        GroupReply? reply = null;
        var code = await CoordinatorCalls.GuardAsync(async () =>
        {
            reply = await ask();
            return ErrorCode.None;
        });
        return reply is GroupReply.GroupRefused refused ? (null, ErrorOf(refused.refusal, groupId)) : (reply, new(code));
    }

    /// <summary>Opens or finds the session of a request. The session is null if there is an error.</summary>
    public static (ShareSession? Session, ShareError Error) Enter(
        this ShareAccess broker,
        (string? GroupId, string? MemberId, int Epoch) request,
        TopicPartition[] added,
        TopicPartition[] forgotten,
        RequestContext context)
    {
        var user = context.Connection.Principal;
        var (session, code) = broker.Sessions.Enter(
            request.GroupId!, request.MemberId!, request.Epoch, added, forgotten, user, context.ClientGone);
        return (session, new(code, code == ErrorCode.ShareSessionLimitReached
            ? "The broker has reached its share session limit. Use fewer consumers or more brokers, or raise "
                + "--memory-limit or --group-share-max-share-sessions."
            : null));
    }

    /// <summary>
    /// Applies the acknowledgements of a request side by side, and returns the error of each partition.
    /// </summary>
    public static async Task<ShareError[]> AcknowledgeAsync(
        this ShareAccess broker, RequestContext context, ShareSession session, PartitionAcknowledgements[] partitions, bool isRenewal)
    {
        if (Array.Exists(partitions, one => !broker.Knows(byId: true, one.Partition.TopicId.Value, name: null)))
        {
            await broker.CatchUpCatalogAsync();
        }

        return await SideBySide.RunAsync(partitions, async one =>
            one.Batches.Length == 0 ? default
            : broker.FindPartition(context, one.Partition) is (null, var error) ? new ShareError(error)
            : Parse(one.Batches, isRenewal) is not { } parsed
                ? new ShareError(ErrorCode.InvalidRequest, "Acknowledgements must be ordered, and have one valid type, or one for each offset.")
            : ErrorOf((await session.Shares.AskAsync(session.Ask(one.Partition) with { Acknowledgements = parsed })).Outcome));
    }

    /// <summary>The error of a holder's answer.</summary>
    public static ShareError ErrorOf(ShareOutcome outcome) => outcome switch
    {
        ShareOutcome.LockLost or ShareOutcome.NotHolder => new(
            ErrorCode.InvalidRecordState, "The member does not hold the record's lock: the lock expired, or its broker is unavailable."),
        ShareOutcome.RenewalForbidden => new(ErrorCode.InvalidRecordState, "Renewing acquisition locks is not enabled for the group."),
        ShareOutcome.Unavailable => new(ErrorCode.KafkaStorageError, "The storage request timed out."),
        ShareOutcome.TooManyLocks => new(
            ErrorCode.KafkaStorageError, "The broker has no memory for more locks. Acknowledge records, or use a larger --memory-limit."),
        _ => default,
    };

    /// <summary>Joins neighbouring offsets with the same type; null if the batches are malformed.</summary>
    private static Acknowledgement[]? Parse((long First, long Last, sbyte[] Types)[] batches, bool isRenewal)
    {
        var parsed = new List<Acknowledgement>();
        var highest = isRenewal ? AcknowledgeType.Renew : AcknowledgeType.Reject;
        var before = -1L;
        foreach (var (first, last, types) in batches)
        {
            if (first <= before || last < first || last == long.MaxValue || (types.Length != 1 && types.Length != last - first + 1))
            {
                return null;
            }

            for (int start = 0, end; start < types.Length; start = end)
            {
                var type = (AcknowledgeType)types[start];
                if (type < AcknowledgeType.Gap || type > highest)
                {
                    return null;
                }

                end = types.AsSpan(start).IndexOfAnyExcept(types[start]) is >= 0 and var length ? start + length : types.Length;
                parsed.Add(new Acknowledgement(first + start, end == types.Length ? last : first + end - 1, type));
            }

            before = last;
        }

        return [.. parsed];
    }
}
