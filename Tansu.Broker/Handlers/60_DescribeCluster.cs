using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Handlers;

/// <summary>
/// DescribeCluster (API key 60, KIP-700). Version 1 brought endpoint types (KIP-919), 2 fenced brokers (KIP-1073).
/// There are no fenced brokers here, and controllers have no endpoint of their own.
/// </summary>
internal sealed class DescribeClusterHandler(ClusterAccess broker) : Handler<DescribeClusterRequest, DescribeClusterResponse>
{
    private const sbyte Brokers = 1;
    private const sbyte Controllers = 2;

    public override async ValueTask<DescribeClusterResponse?> HandleAsync(
        RequestContext context,
        DescribeClusterRequest request)
    {
        await broker.RenewCatalogAsync();
        var nodes = broker.NodesFor(context);
        return request.EndpointType switch
        {
            Brokers => new DescribeClusterResponse
            {
                ClusterId = broker.ClusterId,
                ControllerId = nodes.Controller.Id,
                EndpointType = Brokers,
                Brokers = [.. nodes.All.Select(node => new DescribeClusterResponse.DescribeClusterBroker
                {
                    BrokerId = node.Id,
                    Host = node.Host,
                    Port = node.Port,
                    Rack = nodes.RackOf(node.Id),
                })],
                ClusterAuthorizedOperations = request.IncludeClusterAuthorizedOperations
                    ? broker.AllowedOperations(context, ResourceType.Cluster, name: null)
                    : AuthorizedOperations.NotAsked,
            },
            Controllers => new DescribeClusterResponse
            {
                ErrorCode = ErrorCode.MismatchedEndpointType,
                ErrorMessage = "The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER",
            },
            _ => new DescribeClusterResponse
            {
                ErrorCode = ErrorCode.UnsupportedEndpointType,
                ErrorMessage = $"Unsupported endpoint type {request.EndpointType}",
            },
        };
    }
}
