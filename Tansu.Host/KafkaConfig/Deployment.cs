using Tansu.Codec.Platform;
using Tansu.CommandLine;

namespace Tansu.Host.KafkaConfig;

/// <summary>Keeps the nodes of a Kafka cluster from becoming separate clusters, and places the store.</summary>
internal static class Deployment
{
    private const string Remedy = "Set STORAGE_ENGINE to a bucket or database that all brokers share";

    /// <summary>Checks the node's role in its cluster.</summary>
    /// <exception cref="KafkaConfigException">The node is a controller, or one of several without a store.</exception>
    public static void Check(KafkaSettings settings, bool isImage)
    {
        var roles = settings.Peek("process.roles");
        if (roles is { Items: ["controller"] })
        {
            throw roles.Error("Tansu needs no controller nodes; remove this service");
        }

        if (isImage && settings.Own(BrokerFlags.MetricsListenerUrl) is null)
        {
            // Kafka opens no such port, and it would show the topics without a login.
            settings.Variables[BrokerFlags.MetricsListenerUrl.Variable] = "none";
        }

        if (settings.Own(BrokerFlags.StorageEngine) is not null)
        {
            return;
        }

        RequireSingleBroker(settings, roles);
        if (isImage)
        {
            settings.Variables[BrokerFlags.StorageEngine.Variable] = LocalPaths.ToStoreUrl(ImageVolume.Place(settings));
            return;
        }

        settings.Warnings.Add(
            $"Data is stored in {Path.GetFullPath("tansu-data")}, not in Kafka's log.dirs. "
            + "To keep it when the container is replaced, put it on a volume or set STORAGE_ENGINE");
    }

    private static void RequireSingleBroker(KafkaSettings settings, KafkaSetting? roles)
    {
        var quorum = settings.Peek("controller.quorum.voters") ?? settings.Peek("controller.quorum.bootstrap.servers");
        var replicas = settings.Peek("offsets.topic.replication.factor");
        var ofTopics = settings.Peek("default.replication.factor");
        var isBrokerOnly = roles is { Items: ["broker"] };

        // With ZooKeeper or a separate controller, only a replication factor reveals other brokers.
        var several = quorum is { Items.Length: > 1 } ? quorum
            : isBrokerOnly && replicas is not { Value: "1" } ? roles
            : roles is null && quorum is null && replicas is { Value: not "1" } ? replicas
            : (isBrokerOnly || (roles ?? quorum) is null) && ofTopics is { Value: not "1" } ? ofTopics
            : null;
        if (several is not null)
        {
            throw several.Error($"this node is one of several, and each would become a separate cluster. {Remedy}");
        }

        var zooKeeper = quorum is null ? settings.Peek("zookeeper.connect") : null;
        if ((isBrokerOnly ? roles : zooKeeper) is { } shared && !KafkaNames.Matches(shared.Value, "localhost:*"))
        {
            settings.Warnings.Add(
                $"{shared.Name}: if there are other brokers, each is a separate cluster with its own records. "
                + Remedy);
        }
    }
}
