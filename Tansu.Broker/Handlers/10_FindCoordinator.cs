using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;
using Tansu.Engine.Nodes;

namespace Tansu.Broker.Handlers;

/// <summary>
/// FindCoordinator (API key 10). Version 1 brought transactional ids, 3 flexible encoding, 4 many keys in one request
/// (KIP-699), 6 share groups (KIP-932), which are not served. Every broker may coordinate every group; placement picks
/// the node to name.
/// </summary>
internal sealed class FindCoordinatorHandler(ClusterAccess broker) : Handler<FindCoordinatorRequest, FindCoordinatorResponse>
{
    private const short FirstVersionWithManyKeys = 4;
    private const sbyte Group = 0;
    private const sbyte Transaction = 1;

    public override async ValueTask<FindCoordinatorResponse?> HandleAsync(
        RequestContext context,
        FindCoordinatorRequest request)
    {
        await broker.RenewRolesAsync();
        var nodes = broker.NodesFor(context);
        if (context.Version < FirstVersionWithManyKeys)
        {
            var (node, error) = Find(context, nodes, request.KeyType, request.Key);
            return node is not null
                ? new FindCoordinatorResponse { NodeId = node.Id, Host = node.Host, Port = node.Port }
                : new FindCoordinatorResponse { ErrorCode = error, NodeId = -1, Port = -1 };
        }

        var coordinators = Array.ConvertAll(request.CoordinatorKeys, key =>
        {
            var (node, error) = Find(context, nodes, request.KeyType, key);
            return node is not null
                ? new FindCoordinatorResponse.Coordinator { Key = key, NodeId = node.Id, Host = node.Host, Port = node.Port }
                : new FindCoordinatorResponse.Coordinator { Key = key, ErrorCode = error, NodeId = -1, Port = -1 };
        });
        return new FindCoordinatorResponse { Coordinators = coordinators };
    }

    private (Node? Node, ErrorCode Error) Find(RequestContext context, LiveNodes nodes, sbyte keyType, string key)
    {
        var error = keyType switch
        {
            Group => broker.Check(context, Operation.Describe, ResourceType.Group, key),
            Transaction => broker.Check(context, Operation.Describe, ResourceType.TransactionalId, key),
            _ => ErrorCode.InvalidRequest,
        };
        return error == ErrorCode.None ? (broker.CoordinatorOf(context, nodes, key), error) : (null, error);
    }
}
