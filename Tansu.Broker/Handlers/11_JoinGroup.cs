using System.Buffers.Binary;
using Tansu.Adapters.Threads;
using Tansu.Broker.Access;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Groups;

namespace Tansu.Broker.Handlers;

/// <summary>
/// JoinGroup (API key 11). Version 1 brought the rebalance timeout, 4 member ids with which a new client must ask again
/// (KIP-394), 5 static members (KIP-345), 6 flexible encoding. Version 7 brought the protocol type in the response, 8
/// reasons (KIP-800), 9 assignments that a leader may skip (KIP-814).
/// </summary>
internal sealed class JoinGroupHandler(GroupAccess broker) : Handler<JoinGroupRequest, JoinGroupResponse>
{
    private const short FirstVersionWithRebalanceTimeout = 1;
    private const short FirstVersionWithKnownMemberId = 4;
    private const short FirstVersionWithProtocolType = 7;
    private const short FirstVersionWithSkippedAssignment = 9;

    public override async ValueTask<JoinGroupResponse?> HandleAsync(
        RequestContext context,
        JoinGroupRequest request)
    {
        broker.Messages.CheckGroupData(context);
        var (shard, denied) = broker.Coordinate(context, request.GroupId);
        if (shard is null)
        {
            return Refuse(context, denied, request.MemberId);
        }

        if (request.GroupId.Length == 0)
        {
            return Refuse(context, ErrorCode.InvalidGroupId, request.MemberId);
        }

        JoinGroupResponse? response = null;
        var error = await context.GuardWaitAsync(
            async token =>
            {
                var joining = await JoinAsync(context, request, shard, token);
                request.Protocols = [];
                context.ReleaseRequest();
                var reply = await joining;
                response = reply switch
                {
                    GroupReply.JoinAccepted joined => Describe(joined.joined),
                    GroupReply.JoinRefused refused => Refuse(context, ErrorOf(context, refused.refusal), refused.memberId),
                    _ => Refuse(context, ErrorCode.UnknownServerError, request.MemberId),
                };
                return ErrorCode.None;
            });
        return response ?? Refuse(context, error, request.MemberId);
    }

    /// <summary>
    /// A paused group rejects some clients with NOT_COORDINATOR. Java would then close its connection itself, without
    /// refreshing its metadata.
    /// </summary>
    private static ErrorCode ErrorOf(RequestContext context, Refusal refusal) =>
        refusal.IsCommitOvertaken && context.Connection.Has(Quirk.FetchesAfterRejectedJoin)
            ? ErrorCode.NotCoordinator
            : Errors.Of(refusal);

    private static JoinGroupResponse Refuse(RequestContext context, ErrorCode error, string memberId) => new()
    {
        ErrorCode = error,
        MemberId = memberId,
        ProtocolName = context.Version < FirstVersionWithProtocolType ? "" : null,
    };

    private static JoinGroupResponse Describe(JoinedGroup joined) => new()
    {
        GenerationId = joined.Generation,
        ProtocolType = joined.ProtocolType,
        ProtocolName = joined.ProtocolName,
        Leader = joined.Leader,
        SkipAssignment = joined.SkipAssignment,
        MemberId = joined.MemberId,
        Members = Array.ConvertAll(joined.Members, member => new JoinGroupResponse.JoinGroupResponseMember
        {
            MemberId = member.MemberId,
            GroupInstanceId = member.InstanceId,
            Metadata = Array.Find(member.Protocols, protocol => protocol.Name == joined.ProtocolName)?.Metadata ?? [],
        }),
    };

    /// <summary>Makes a UUID of version 7 whose random bits the simulation can seed.</summary>
    private static Guid NewVersion7(long nowMs)
    {
        var bytes = RandomGuid.Next().ToByteArray(bigEndian: true);
        var randomBits = BinaryPrimitives.ReadInt64BigEndian(bytes) & 0x0FFF;
        BinaryPrimitives.WriteInt64BigEndian(bytes, (nowMs << 16) | 0x7000 | randomBits);
        return new Guid(bytes, bigEndian: true);
    }

    /// <summary>Makes the command.</summary>
    /// <param name="context">The request's client and version.</param>
    /// <param name="request">The request.</param>
    /// <param name="nowMs">The time by the clock that also judges the age of member ids.</param>
    private static GroupJoin ToJoin(RequestContext context, JoinGroupRequest request, long nowMs)
    {
        var clientId = context.ClientId ?? "";
        return new GroupJoin(
            request.MemberId,
            MemberIds.create(request.GroupInstanceId ?? clientId, NewVersion7(nowMs)),
            request.GroupInstanceId,
            clientId,
            Groups.HostOf(context),
            request.SessionTimeoutMs,
            context.Version >= FirstVersionWithRebalanceTimeout ? request.RebalanceTimeoutMs : request.SessionTimeoutMs,
            request.ProtocolType,
            Array.ConvertAll(request.Protocols, static protocol => new GroupProtocol(protocol.Name, protocol.Metadata.ToArray())),
            requiresKnownMemberId: context.Version >= FirstVersionWithKnownMemberId,
            canSkipAssignment: context.Version >= FirstVersionWithSkippedAssignment);
    }

    /// <summary>Submits the join. A method of its own, so that no waiting task keeps the copied metadata.</summary>
    private async Task<Task<GroupReply>> JoinAsync(
        RequestContext context, JoinGroupRequest request, ClusterShard shard, CancellationToken token)
    {
        var join = ToJoin(context, request, shard.Replica.NowMs);
        await RemoveAbandonedAsync(context, shard.Groups, request.GroupId, join);
        return await shard.Groups.JoinAsync(
            request.GroupId, join, broker.Settings.CoordinatorTimeout, token, context.EndConnection);
    }

    /// <summary>
    /// Removes the client's previous member id, for which the rebalance would wait. The consumers of such a client
    /// never share a connection.
    /// </summary>
    private async Task RemoveAbandonedAsync(
        RequestContext context, GroupCoordinator groups, string groupId, GroupJoin join)
    {
        if (context.Connection.CommitterId is { } committerId
            && context.Connection.Has(Quirk.AbandonsMemberIds)
            && groups.Find(groupId) is { } group
            && AbandonedMembers.supersededBy(join, committerId, group) is { Length: > 0 } abandoned)
        {
            await groups.AskAsync(groupId, GroupCommand.NewLeave(abandoned), broker.Settings.CoordinatorTimeout);
        }
    }
}
