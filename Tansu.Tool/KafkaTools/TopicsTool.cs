using System.Globalization;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Partition = Tansu.Codec.Messages.MetadataResponse.MetadataResponsePartition;
using Topic = Tansu.Codec.Messages.MetadataResponse.MetadataResponseTopic;

namespace Tansu.Tool.KafkaTools;

/// <summary>Runs <c>kafka-topics</c>.</summary>
internal sealed class TopicsTool(string[] arguments, ToolContext context)
{
    private const sbyte DefaultSource = 5;

    private const string Actions = "list create describe alter delete";

    private const string Filters =
        "under-replicated-partitions unavailable-partitions under-min-isr-partitions at-min-isr-partitions";

    private readonly ToolFlags _flags = new(
        arguments,
        $"{ToolContext.ClusterFlags} topic partitions replication-factor config",
        $"{Actions} {Filters} topics-with-overrides if-exists if-not-exists exclude-internal",
        newer: $"{Filters} topics-with-overrides");

    /// <summary>Runs the action, and returns the exit code. As in Kafka, a failure goes to standard output.</summary>
    public async Task<int> RunAsync()
    {
        var action = _flags.OneOf(Actions);
        _flags.RejectWith("topics-with-overrides", Filters);
        if (action != "describe")
        {
            _flags.RejectWith(action, $"{Filters} topics-with-overrides");
        }

        var name = action is "list" or "describe" ? _flags.Find("topic") : _flags.Require("topic");
        try
        {
            await using var client = await context.ConnectAsync(_flags);
            await (action == "create" ? CreateAsync(new(client), name!) : ActOnMatchesAsync(client, action, name));
            return 0;
        }
        catch (KafkaClientException failure)
        {
            context.Line($"Error while executing topic command : {failure.Error?.Message ?? failure.Message}");
            return 1;
        }
    }

    private static void Require(Outcome<string>[] outcomes)
    {
        if (KafkaError.First(outcomes, static one => one.Error) is { } error)
        {
            throw new KafkaClientException(error);
        }
    }

    private static bool Passes(string filter, Partition partition, int minInSync) => filter switch
    {
        "under-replicated-partitions" => partition.IsrNodes.Length < partition.ReplicaNodes.Length,
        "unavailable-partitions" => partition.LeaderId < 0,
        "under-min-isr-partitions" => partition.LeaderId < 0 || partition.IsrNodes.Length < minInSync,
        _ => partition.IsrNodes.Length == minInSync,
    };

    private async Task CreateAsync(KafkaAdmin admin, string name)
    {
        var topic = new CreateTopicsRequest.CreatableTopic
        {
            Name = name,
            NumPartitions = _flags.Number("partitions") ?? -1,
            ReplicationFactor = short.CreateSaturating(_flags.Number("replication-factor") ?? -1),
            Configs =
            [
                .. _flags.Pairs("config").Select(static one =>
                    new CreateTopicsRequest.CreatableTopicConfig { Name = one.Key, Value = one.Value.Trim() }),
            ],
        };
        var outcomes = await admin.CreateTopicsAsync([topic], context.Stop);
        if (outcomes[0].Error?.Code != ErrorCode.TopicAlreadyExists)
        {
            Require(outcomes);
            context.Line($"Created topic {name}.");
        }
        else if (!_flags.Has("if-not-exists"))
        {
            throw new KafkaClientException($"Topic '{name}' already exists.", isRetriable: false);
        }
    }

    private async Task ActOnMatchesAsync(KafkaClient client, string action, string? name)
    {
        var admin = new KafkaAdmin(client);
        var topics = await TopicPattern.OfList(name).FindAsync(client, _flags.Has("exclude-internal"), context.Stop);
        var names = Array.ConvertAll(topics, static topic => topic.Name!);
        if (action == "list")
        {
            context.Line(string.Join('\n', names));
        }
        else if (names.Length == 0 && name is not null && !_flags.Has("if-exists"))
        {
            throw new KafkaClientException($"Topic '{name}' does not exist as expected", isRetriable: false);
        }
        else if (action == "delete")
        {
            Require(await admin.DeleteTopicsAsync(names, context.Stop));
        }
        else if (action == "alter")
        {
            var count = _flags.Has("config") ? null : _flags.Number("partitions");
            Require(await admin.CreatePartitionsAsync(
                names, count ?? throw new ToolUsageException("--alter takes only --partitions"), context.Stop));
        }
        else
        {
            var reads = client.PipelineAsync(
                topics, topic => admin.DescribeConfigsAsync(ConfigResourceType.Topic, topic.Name!, context.Stop));
            await foreach (var (topic, configs) in reads)
            {
                Describe(topic, await configs);
            }
        }
    }

    private void Describe(Topic topic, DescribeConfigsResponse.DescribeConfigsResourceResult[] all)
    {
        var configs = all
            .Where(static config => config.ConfigSource != DefaultSource)
            .Select(static config => $"{config.Name}={config.Value}");
        var filters = Array.FindAll(Filters.Split(' '), _flags.Has);
        var onlyOverrides = _flags.Has("topics-with-overrides");
        if (onlyOverrides ? configs.Any() : filters is [])
        {
            context.Line(
                $"Topic: {topic.Name}\tTopicId: {KafkaUuid.ToText(topic.TopicId)}"
                + $"\tPartitionCount: {topic.Partitions.Length}"
                + $"\tReplicationFactor: {topic.Partitions.FirstOrDefault()?.ReplicaNodes.Length}"
                + $"\tConfigs: {string.Join(',', configs)}");
        }

        var minimum = Array.Find(all, static config => config.Name == "min.insync.replicas")?.Value;
        var minInSync = int.TryParse(minimum, CultureInfo.InvariantCulture, out var count) ? count : 1;
        var shown = topic.Partitions.Where(one =>
            filters is [] ? !onlyOverrides : Array.Exists(filters, filter => Passes(filter, one, minInSync)));
        foreach (var partition in shown.OrderBy(static one => one.PartitionIndex))
        {
            context.Line(
                $"\tTopic: {topic.Name}\tPartition: {partition.PartitionIndex}\tLeader: {partition.LeaderId}"
                + $"\tReplicas: {string.Join(',', partition.ReplicaNodes)}\tIsr: {string.Join(',', partition.IsrNodes)}"
                + "\tElr: \tLastKnownElr: ");
        }
    }
}
