using Tansu.Broker.Access;
using Tansu.Broker.Configs;
using Tansu.Broker.Requests;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Handlers;

/// <summary>
/// AlterConfigs (API key 33, KIP-133) replaces all configurations of a resource. Version 2 is flexible. Kafka
/// recommends IncrementalAlterConfigs instead.
/// </summary>
internal sealed class AlterConfigsHandler(ClusterAccess broker) : Handler<AlterConfigsRequest, AlterConfigsResponse>
{
    public override async ValueTask<AlterConfigsResponse?> HandleAsync(
        RequestContext context,
        AlterConfigsRequest request)
    {
        AlteredResource[] resources = [.. request.Resources.Select(static resource => new AlteredResource(
            resource.ResourceType,
            resource.ResourceName,
            [.. resource.Configs.Select(static config => new AlteredConfig(config.Name, 0, config.Value))]))];
        var results = await ConfigAlteration.AlterAsync(broker, context, resources, replacesAll: true, request.ValidateOnly);
        return new AlterConfigsResponse
        {
            Responses = [.. resources.Zip(results, static (resource, result) => new AlterConfigsResponse.AlterConfigsResourceResponse
            {
                ErrorCode = result.Error,
                ErrorMessage = result.Message,
                ResourceType = resource.Type,
                ResourceName = resource.Name,
            })],
        };
    }
}
