using System.Globalization;
using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Broker.Handlers;

/// <summary>
/// ListConfigResources (API key 74, KIP-1142) lists the resources that have configurations. Version 0 is
/// ListClientMetricsResources (KIP-714), and there are no subscriptions to client metrics.
/// </summary>
internal sealed class ListConfigResourcesHandler(
    ClusterAccess access) : Handler<ListConfigResourcesRequest, ListConfigResourcesResponse>
{
    private static readonly sbyte[] AllTypes = [.. Enum.GetValues<ConfigResourceType>().Select(static type => (sbyte)type)];

    public override async ValueTask<ListConfigResourcesResponse?> HandleAsync(
        RequestContext context,
        ListConfigResourcesRequest request)
    {
        var (admin, denied) = access.EnterCluster(context, Operation.DescribeConfigs);
        if (admin is null)
        {
            return new ListConfigResourcesResponse { ErrorCode = denied };
        }

        if (context.Version == 0)
        {
            return new ListConfigResourcesResponse();
        }

        if (!Array.TrueForAll(request.ResourceTypes, AllTypes.Contains))
        {
            return new ListConfigResourcesResponse { ErrorCode = ErrorCode.UnsupportedVersion };
        }

        await admin.Topics.CatchUpCatalogAsync();
        var types = request.ResourceTypes.Length == 0 ? AllTypes : request.ResourceTypes;
        var names = types.Distinct().SelectMany(type => NamesOf(admin, (ConfigResourceType)type));
        await access.Messages.HoldResponseAsync(context, names.Select(MessageBudget.ItemOf));
        return new ListConfigResourcesResponse
        {
            ConfigResources = [.. types.Distinct().SelectMany(type => NamesOf(admin, (ConfigResourceType)type).Select(name =>
                new ListConfigResourcesResponse.ConfigResource { ResourceName = name, ResourceType = type }))],
        };
    }

    private static IEnumerable<string> NamesOf(AdminScope admin, ConfigResourceType type) => type switch
    {
        ConfigResourceType.Topic => admin.Topics.All.Select(static topic => topic.Name),
        ConfigResourceType.Broker or ConfigResourceType.BrokerLogger => admin.Cluster.Nodes.All.Select(static node => node.Id.ToString(CultureInfo.InvariantCulture)),
        ConfigResourceType.Group => admin.Cluster.Catalog.GroupConfigs.Keys,
        _ => [],
    };
}
