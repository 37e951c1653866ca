using Tansu.Codec.Platform;
using Tansu.CommandLine;

namespace Tansu.Host.KafkaConfig;

/// <summary>Keeps the nodes of a Kafka cluster from becoming separate clusters, and places the store.</summary>
internal static class Deployment
{
    private const string Remedy = "Set STORAGE_ENGINE to a bucket or database that all brokers share";

    private const string SharedStore = """
        For example, add this service to the compose file:
          store:
            image: postgres:17
            environment: { POSTGRES_PASSWORD: change-me }
            volumes: ["./store:/var/lib/postgresql/data"]
        and this variable to every broker:
          STORAGE_ENGINE: postgres://postgres:change-me@store/postgres
        """;

    /// <summary>Checks the node's role in its cluster.</summary>
    /// <returns>The directory that the image has chosen for the store; otherwise null.</returns>
    /// <exception cref="KafkaConfigException">The node is a controller, or one of several without a store.</exception>
    public static string? Check(KafkaSettings settings, bool isImage, string workingDirectory)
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
            return null;
        }

        var directory = isImage ? StorePlacement.InImage(settings) : null;
        RequireSingleBroker(settings, roles, directory);
        if ((directory ?? StorePlacement.OutsideImage(settings, workingDirectory)) is { } place)
        {
            settings.Variables[BrokerFlags.StorageEngine.Variable] = LocalPaths.ToStoreUrl(place);
            return directory;
        }

        var store = Path.GetFullPath(Path.Combine(workingDirectory, "tansu-data"));
        settings.Warnings.Add(
            $"Data is stored in {store}, not in Kafka's log.dirs. "
            + "To keep it when the container is replaced, put it on a volume or set STORAGE_ENGINE");
        return null;
    }

    private static void RequireSingleBroker(KafkaSettings settings, KafkaSetting? roles, string? imageDirectory)
    {
        // A role or an id is only a hint, which must not stop a container that already serves records.
        var isNew = !Directory.Exists(imageDirectory);
        var quorum = settings.Peek("controller.quorum.voters") ?? settings.Peek("controller.quorum.bootstrap.servers");
        var replicas = settings.Peek("offsets.topic.replication.factor");
        var ofTopics = settings.Peek("default.replication.factor");
        var isBrokerOnly = roles is { Items: ["broker"] };

        // With ZooKeeper or a separate controller, only a replication factor or an id reveals other brokers.
        var several = quorum is { Items.Length: > 1 } ? quorum
            : isBrokerOnly && (replicas is null ? isNew : replicas.Value != "1") ? roles
            : roles is null && quorum is null && replicas is { Value: not "1" } ? replicas
            : (isBrokerOnly || (roles ?? quorum) is null) && ofTopics is { Value: not "1" } ? ofTopics
            : null;
        if (several is not null)
        {
            throw OneOfSeveral(several, several == roles ? "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR" : null);
        }

        var zooKeeper = quorum is null ? settings.Peek("zookeeper.connect") : null;
        if (isNew && imageDirectory is not null
            && (isBrokerOnly ? quorum : zooKeeper) is { } coordinator
            && LaterId(settings) is { } id
            && (replicas is null || IsNumbered(settings, id, coordinator)))
        {
            throw OneOfSeveral(id, id.Name);
        }

        if ((isBrokerOnly ? roles : zooKeeper) is { } shared && !KafkaNames.Matches(shared.Value, "localhost:*"))
        {
            settings.Warnings.Add(
                $"{shared.Name}: if there are other brokers, each is a separate cluster with its own records. "
                + Remedy);
        }
    }

    /// <summary>The broker's id, unless it is one at which numberings start.</summary>
    private static KafkaSetting? LaterId(KafkaSettings settings) =>
        (settings.Peek("node.id") ?? settings.Peek("broker.id")) is { } id
        && uint.TryParse(id.Value, out var number) && number is not (0 or 1 or 101 or 1001)
            ? id
            : null;

    /// <summary>Whether broker 2 has a name such as kafka2. With its own zookeeper2, it is a second cluster.</summary>
    private static bool IsNumbered(KafkaSettings settings, KafkaSetting id, KafkaSetting coordinator)
    {
        return Array.Exists(settings.Peek("advertised.listeners")?.Items ?? [], EndsInId)
            && !Array.TrueForAll(coordinator.Items, EndsInId);

        bool EndsInId(string address) =>
            address.Split("://")[^1].Split('@')[^1].Split(':', '.')[0] is [not (>= '0' and <= '9'), ..] host
            && host.EndsWith(id.Value, StringComparison.Ordinal);
    }

    private static KafkaConfigException OneOfSeveral(KafkaSetting sign, string? settingIfAlone) => sign.Error(
        $"this node is one of several, and each would become a separate cluster. {Remedy}\n{SharedStore}"
        + (settingIfAlone is null ? "" : $"\nIf this is the only broker, set {settingIfAlone} to 1 instead"));
}
