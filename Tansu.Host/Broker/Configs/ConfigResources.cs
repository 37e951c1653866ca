using System.Globalization;
using Tansu.Domain;
using Tansu.Host.Access;

namespace Tansu.Host.Configs;

/// <summary>The types of owners of configurations; the numbers are those of the config APIs.</summary>
internal enum ConfigResource : sbyte
{
    /// <summary>A topic.</summary>
    Topic = 2,

    /// <summary>A broker; with an empty name, all brokers.</summary>
    Broker = 4,

    /// <summary>The loggers of a broker.</summary>
    BrokerLogger = 8,

    /// <summary>A subscription to client metrics (KIP-714).</summary>
    ClientMetrics = 16,

    /// <summary>A consumer group (KIP-848).</summary>
    Group = 32,
}

/// <summary>Checks resources for all config APIs.</summary>
internal static class ConfigResources
{
    /// <summary>
    /// Returns the owner under which the catalog keeps the resource's configurations; null for topics and resources
    /// without any.
    /// </summary>
    public static ConfigOwner? OwnerOf(AlteredResource resource) => (ConfigResource)resource.Type switch
    {
        ConfigResource.Broker when resource.Name.Length == 0 => ConfigOwner.AllBrokers,
        ConfigResource.Broker => ConfigOwner.NewOneBroker(int.Parse(resource.Name, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture)),
        ConfigResource.Group => ConfigOwner.NewOneGroup(resource.Name),
        _ => null,
    };

    /// <summary>
    /// The resource for which a request about configurations needs permission: a topic, a group, or else the cluster.
    /// </summary>
    public static (ResourceType Type, string? Name) ProtectedBy(ConfigResource type, string name) => type switch
    {
        ConfigResource.Topic => (ResourceType.Topic, name),
        ConfigResource.Group => (ResourceType.Group, name),
        _ => (ResourceType.Cluster, null),
    };

    /// <summary>Returns the problem with the name of a broker resource; null if it names this broker.</summary>
    public static string? CheckBroker(ClusterAccess broker, string name)
    {
        if (!int.TryParse(name, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var id))
        {
            return $"Node id must be an integer, but it is: {name}";
        }

        return id == broker.Self.Id ? null : $"Unexpected broker id, expected {broker.Self.Id}, but received {name}";
    }
}
