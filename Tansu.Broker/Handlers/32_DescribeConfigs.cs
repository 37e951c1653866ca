using Tansu.Broker.Access;
using Tansu.Broker.Configs;
using Tansu.Broker.Operations;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.CommandLine;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>
/// DescribeConfigs (API key 32). Version 1 brought sources and synonyms (KIP-226), 3 types and documentation (KIP-569),
/// 4 is flexible. Tansu's own operations come as resources of types that Kafka lacks.
/// </summary>
internal sealed class DescribeConfigsHandler(
    TopicAccess topicAccess, GroupAccess groupAccess, ClusterAccess clusterAccess, OperationRequests operations)
    : Handler<DescribeConfigsRequest, DescribeConfigsResponse>
{
    public override async ValueTask<DescribeConfigsResponse?> HandleAsync(
        RequestContext context,
        DescribeConfigsRequest request)
    {
        if (await operations.TryDescribeAsync(context, request) is { } answer)
        {
            return answer;
        }

        // Tools read back what they have written, perhaps through another broker.
        await topicAccess.CatchUpCatalogAsync();
        var shared = new SharedConfigs();
        await topicAccess.Messages.HoldResponseAsync(
            context,
            request.Resources.SelectMany(one => Describe(context, request, one, shared).Configs).Select(BytesOf));

        var results = Array.ConvertAll(request.Resources, resource =>
        {
            var result = Describe(context, request, resource, shared);
            result.ResourceType = resource.ResourceType;
            result.ResourceName = resource.ResourceName;
            return result;
        });
        return new DescribeConfigsResponse { Results = results };
    }

    private DescribeConfigsResponse.DescribeConfigsResult Describe(
        RequestContext context,
        DescribeConfigsRequest request,
        DescribeConfigsRequest.DescribeConfigsResource resource,
        SharedConfigs shared)
    {
        var type = (ConfigResourceType)resource.ResourceType;
        var (owner, name) = ConfigResources.ProtectedBy(type, resource.ResourceName);
        if (Enum.IsDefined(type) && topicAccess.Check(context, Operation.DescribeConfigs, owner, name) is var denied and not ErrorCode.None)
        {
            return Failed(denied, null);
        }

        if (CheckName(type, resource.ResourceName) is { } problem)
        {
            return Failed(ErrorCode.InvalidRequest, problem);
        }

        return type switch
        {
            ConfigResourceType.Topic => DescribeTopic(context, request, resource, shared),
            ConfigResourceType.Group => DescribeGroup(context, request, resource),
            _ => DescribeBroker(context, request, resource, type),
        };
    }

    private string? CheckName(ConfigResourceType type, string name) => type switch
    {
        ConfigResourceType.Topic => null,
        ConfigResourceType.Broker => name.Length == 0 ? null : ConfigResources.CheckBroker(clusterAccess, name),
        ConfigResourceType.BrokerLogger => name.Length == 0 ? "Broker id must not be empty" : ConfigResources.CheckBroker(clusterAccess, name),
        ConfigResourceType.ClientMetrics => name.Length == 0 ? "Client metrics subscription name must not be empty" : null,
        ConfigResourceType.Group => name.Length == 0 ? "Group name must not be empty" : null,
        _ => $"Unsupported resource type: {(sbyte)type}",
    };

    private DescribeConfigsResponse.DescribeConfigsResult DescribeTopic(
        RequestContext context,
        DescribeConfigsRequest request,
        DescribeConfigsRequest.DescribeConfigsResource resource,
        SharedConfigs shared)
    {
        var valid = TopicName.validate(resource.ResourceName);
        if (valid.IsError)
        {
            return Failed(ErrorCode.InvalidTopicException, $"Topic name is invalid: {valid.ErrorValue}");
        }

        var (topic, error) = topicAccess.FindTopic(context, Operation.DescribeConfigs, resource.ResourceName);
        if (topic is null)
        {
            return Failed(error, null);
        }

        var keys = resource.ConfigurationKeys ?? [];
        if (shared.Keys is null || !shared.Keys.AsSpan().SequenceEqual(keys))
        {
            shared.Keys = keys;
            shared.Definitions = [.. TopicConfig.definitions.Where(one => IsWanted(resource, one.Name))];
            shared.Overrides = null;
        }

        if (!topic.Configs.Equals(shared.Overrides))
        {
            // MirrorMaker skips read-only configurations. If it copied Tansu's own, Kafka would reject the whole topic.
            var configs = topicAccess.DescribeConfigs(topic, shared.Definitions).Select(config =>
                !context.Connection.IsOwnTool && TopicConfig.unknownToKafka.Contains(config.Name)
                    ? config with { IsReadOnly = true }
                    : config);
            shared.Configs = Select(request, resource, configs).Configs;
            shared.Overrides = topic.Configs;
        }

        return new() { Configs = shared.Configs };
    }

    private DescribeConfigsResponse.DescribeConfigsResult DescribeGroup(
        RequestContext context,
        DescribeConfigsRequest request,
        DescribeConfigsRequest.DescribeConfigsResource resource)
    {
        var (configs, error) = groupAccess.DescribeGroupConfigs(context, resource.ResourceName);
        return configs is null ? Failed(error, null) : Select(request, resource, configs);
    }

    private DescribeConfigsResponse.DescribeConfigsResult DescribeBroker(
        RequestContext context,
        DescribeConfigsRequest request,
        DescribeConfigsRequest.DescribeConfigsResource resource,
        ConfigResourceType type)
    {
        var (admin, error) = clusterAccess.EnterCluster(context, Operation.DescribeConfigs);
        return admin is null ? Failed(error, null) : type switch
        {
            ConfigResourceType.Broker when resource.ConfigurationKeys is [ProgramVersion.ConfigName] => Select(request, resource, [BrokerConfigs.Version]),
            ConfigResourceType.Broker when resource.ConfigurationKeys is [Client.KafkaAdmin.FirstAclConfig] =>
                Select(request, resource, [BrokerConfigs.FirstAcl(clusterAccess.IsOpenToAll, clusterAccess.Settings)]),
            ConfigResourceType.Broker => Select(
                request,
                resource,
                new BrokerConfigs(admin.Cluster, clusterAccess.Settings, admin.StoreDescription)
                    .List(ofAllBrokers: resource.ResourceName.Length == 0)),
            ConfigResourceType.BrokerLogger => Select(
                request, resource, [DescribedConfig.OfRootLogger(topicAccess.Settings.Get(BrokerFlags.LoggingLevel))]),
            _ => new DescribeConfigsResponse.DescribeConfigsResult(),
        };
    }

    private static DescribeConfigsResponse.DescribeConfigsResult Select(
        DescribeConfigsRequest request,
        DescribeConfigsRequest.DescribeConfigsResource resource,
        IEnumerable<DescribedConfig> configs) => new()
        {
            Configs = [.. configs.Where(config => IsWanted(resource, config.Name)).Select(config => new DescribeConfigsResponse.DescribeConfigsResourceResult
            {
                Name = config.Name,
                Value = config.Value,
                ReadOnly = config.IsReadOnly,
                ConfigSource = (sbyte)config.Source,
                ConfigType = (sbyte)config.Type,
                Documentation = request.IncludeDocumentation ? config.Documentation : null,
                // Kafka shows no synonyms for the level of a logger.
                Synonyms = request.IncludeSynonyms && config.Source != ConfigSource.BrokerLogger
                    ? Array.ConvertAll(config.Synonyms, static synonym => new DescribeConfigsResponse.DescribeConfigsSynonym
                    {
                        Name = synonym.Name,
                        Value = synonym.Value,
                        Source = (sbyte)synonym.Source,
                    })
                    : [],
            })],
        };

    private static long BytesOf(DescribeConfigsResponse.DescribeConfigsResourceResult config) =>
        ((1 + config.Synonyms.Length) * (MessageBudget.ItemBytes + MessageBudget.BytesOf(config.Value))) + MessageBudget.BytesOf(config.Documentation);

    private static bool IsWanted(DescribeConfigsRequest.DescribeConfigsResource resource, string name) =>
        resource.ConfigurationKeys is null || resource.ConfigurationKeys.Length == 0 || resource.ConfigurationKeys.Contains(name);

    private static DescribeConfigsResponse.DescribeConfigsResult Failed(ErrorCode error, string? message) =>
        new() { ErrorCode = error, ErrorMessage = message };

    /// <summary>The last topic's description, which the next one shares if it has the same overrides.</summary>
    private sealed class SharedConfigs
    {
        public string[]? Keys { get; set; }

        public ConfigDefinition[] Definitions { get; set; } = [];

        public object? Overrides { get; set; }

        public DescribeConfigsResponse.DescribeConfigsResourceResult[] Configs { get; set; } = [];
    }
}
