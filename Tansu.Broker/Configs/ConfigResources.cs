using System.Globalization;
using Tansu.Broker.Access;
using Tansu.Codec;
using Tansu.Domain;

namespace Tansu.Broker.Configs;

/// <summary>Checks resources for all config APIs.</summary>
internal static class ConfigResources
{
    /// <summary>
    /// Returns the owner under which the catalog keeps the resource's configurations; null for topics and resources
    /// without any.
    /// </summary>
    public static ConfigOwner? OwnerOf(AlteredResource resource) => (ConfigResourceType)resource.Type switch
    {
        ConfigResourceType.Broker when resource.Name.Length == 0 => ConfigOwner.AllBrokers,
        ConfigResourceType.Broker => ConfigOwner.NewOneBroker(int.Parse(resource.Name, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture)),
        ConfigResourceType.Group => ConfigOwner.NewOneGroup(resource.Name),
        _ => null,
    };

    /// <summary>
    /// The resource for which a request about configurations needs permission: a topic, a group, or else the cluster.
    /// </summary>
    public static (ResourceType Type, string? Name) ProtectedBy(ConfigResourceType type, string name) => type switch
    {
        ConfigResourceType.Topic => (ResourceType.Topic, name),
        ConfigResourceType.Group => (ResourceType.Group, name),
        _ => (ResourceType.Cluster, null),
    };

    /// <summary>Returns the problem with the name of a broker resource; null if it names this broker.</summary>
    public static string? CheckBroker(ClusterAccess broker, string name)
    {
        if (!int.TryParse(name, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var id))
        {
            return $"Node id must be an integer, but it is: {name}";
        }

        return broker.AnswersFor(id) ? null : $"Unexpected broker id, expected {broker.Self.Id}, but received {name}";
    }
}
