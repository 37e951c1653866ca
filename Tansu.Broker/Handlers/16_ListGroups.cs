using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// ListGroups (API key 16). Version 3 is flexible, 4 brought states (KIP-518), 5 types (KIP-848). Each broker lists the
/// groups that it coordinates, and clients ask all brokers.
/// </summary>
internal sealed class ListGroupsHandler(GroupAccess broker) : Handler<ListGroupsRequest, ListGroupsResponse>
{
    public override async ValueTask<ListGroupsResponse?> HandleAsync(
        RequestContext context,
        ListGroupsRequest request)
    {
        var shards = broker.CoordinatedShards(context);
        var error = await broker.CatchUpCoordinatorsAsync(shards);
        if (error != ErrorCode.None)
        {
            return new ListGroupsResponse { ErrorCode = error };
        }

        var groups = new List<ListGroupsResponse.ListedGroup>();
        await broker.Messages.HoldResponseAsync(
            context,
            shards.SelectMany(shard => broker.GroupsOf(context, Operation.Describe, shard))
                .Select(static group => MessageBudget.ItemBytes + MessageBudget.BytesOf(group.Key)));
        var states = request.StatesFilter.ToHashSet(StringComparer.OrdinalIgnoreCase);
        var types = request.TypesFilter.ToHashSet(StringComparer.OrdinalIgnoreCase);
        foreach (var shard in shards)
        {
            foreach (var (groupId, group) in broker.GroupsOf(context, Operation.Describe, shard))
            {
                var state = GroupKinds.stateName(group);
                var type = GroupKinds.typeName(group);
                if ((states.Count == 0 || states.Contains(state))
                    && (types.Count == 0 || types.Contains(type))
                    && !GroupModule.isForgotten(group))
                {
                    groups.Add(new ListGroupsResponse.ListedGroup
                    {
                        GroupId = groupId,
                        ProtocolType = group.ProtocolType ?? "",
                        GroupState = state,
                        GroupType = type,
                    });
                }
            }
        }

        return new ListGroupsResponse { Groups = [.. groups] };
    }
}
