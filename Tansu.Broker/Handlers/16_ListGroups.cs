using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// ListGroups (API key 16). Version 3 is flexible, 4 brought states (KIP-518), 5 types (KIP-848). Each broker lists the
/// groups of the shards that it maintains, and clients ask all brokers.
/// </summary>
internal sealed class ListGroupsHandler(GroupAccess broker) : Handler<ListGroupsRequest, ListGroupsResponse>
{
    public override async ValueTask<ListGroupsResponse?> HandleAsync(
        RequestContext context,
        ListGroupsRequest request)
    {
        var shards = broker.ListedShards(context);
        var error = await broker.CatchUpCoordinatorsAsync(shards);
        if (error != ErrorCode.None)
        {
            return new ListGroupsResponse { ErrorCode = error };
        }

        var states = request.StatesFilter.ToHashSet(StringComparer.OrdinalIgnoreCase);
        var types = request.TypesFilter.ToHashSet(StringComparer.OrdinalIgnoreCase);
        var known = Array.ConvertAll(shards, static shard => shard.Replica.Current.State);
        var archived = states.Count > 0 && !states.Contains("Empty") ? [] : await broker.ListArchivedAsync(
            context,
            shards.Zip(known),
            ArchiveKind.Groups,
            row => row is ArchiveRow.OfGroup one ? Listed(one.groupId, one.group) : null);
        if (archived is null)
        {
            return new ListGroupsResponse { ErrorCode = CoordinatorAccess.NotNow };
        }

        await broker.Messages.HoldResponseAsync(context, All().Select(static one => MessageBudget.ItemOf(one.GroupId)));
        return new ListGroupsResponse { Groups = [.. All()] };

        IEnumerable<ListGroupsResponse.ListedGroup> All() => known
            .SelectMany(state => broker.GroupsOf(context, Operation.Describe, state))
            .Select(item => Listed(item.Key, item.Value))
            .OfType<ListGroupsResponse.ListedGroup>()
            .Concat(archived);

        ListGroupsResponse.ListedGroup? Listed(string groupId, Group group)
        {
            var (state, type) = (GroupKinds.stateName(group), GroupKinds.typeName(group));
            var isWanted = (states.Count == 0 || states.Contains(state)) && (types.Count == 0 || types.Contains(type));
            return !isWanted || GroupModule.isForgotten(group) ? null : new ListGroupsResponse.ListedGroup
            {
                GroupId = groupId,
                ProtocolType = group.ProtocolType ?? "",
                GroupState = state,
                GroupType = type,
            };
        }
    }
}
