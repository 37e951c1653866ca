using Tansu.Broker.Access;
using Tansu.Broker.Configs;
using Tansu.Broker.Operations;
using Tansu.Broker.Requests;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Handlers;

/// <summary>
/// IncrementalAlterConfigs (API key 44, KIP-339) changes single configurations. Version 1 is flexible. The API also
/// starts those of Tansu's own operations that change the cluster.
/// </summary>
internal sealed class IncrementalAlterConfigsHandler(ClusterAccess broker, OperationRequests operations)
    : Handler<IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse>
{
    public override async ValueTask<IncrementalAlterConfigsResponse?> HandleAsync(
        RequestContext context,
        IncrementalAlterConfigsRequest request)
    {
        if (await operations.TryStartAsync(context, request) is { } answer)
        {
            return answer;
        }

        AlteredResource[] resources = [.. request.Resources.Select(static resource => new AlteredResource(
            resource.ResourceType,
            resource.ResourceName,
            [.. resource.Configs.Select(static config => new AlteredConfig(config.Name, config.ConfigOperation, config.Value))]))];
        var results = await ConfigAlteration.AlterAsync(broker, context, resources, replacesAll: false, request.ValidateOnly);
        return new IncrementalAlterConfigsResponse
        {
            Responses = [.. resources.Zip(results, static (resource, result) => new IncrementalAlterConfigsResponse.AlterConfigsResourceResponse
            {
                ErrorCode = result.Error,
                ErrorMessage = result.Message,
                ResourceType = resource.Type,
                ResourceName = resource.Name,
            })],
        };
    }
}
