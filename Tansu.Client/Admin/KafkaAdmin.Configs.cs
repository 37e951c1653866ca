using System.Globalization;
using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Client;

/// <content>Configurations. A broker answers for its own; any broker answers for all others.</content>
internal sealed partial class KafkaAdmin
{
    private const sbyte SetOperation = 0;
    private const sbyte DeleteOperation = 1;

    /// <summary>Describes configurations, with their synonyms and explanations where the broker gives them.</summary>
    /// <param name="resource">The type of the owner.</param>
    /// <param name="name">A topic, a group, the id of a broker, or the empty string for all brokers.</param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    public async Task<DescribeConfigsResponse.DescribeConfigsResourceResult[]> DescribeConfigsAsync(
        ConfigResourceType resource, string name, CancellationToken cancellationToken)
    {
        var request = new DescribeConfigsRequest
        {
            IncludeSynonyms = true,
            IncludeDocumentation = true,
            Resources = [new() { ResourceType = (sbyte)resource, ResourceName = name, ConfigurationKeys = null }],
        };
        return (await DescribeAsync(OwnerOf(resource, name), request, cancellationToken)).Configs;
    }

    /// <summary>Finds the cleanup settings of topics, as far as a broker soon reports them to this client.</summary>
    public async Task<Dictionary<string, TopicCleanup>> CleanupsAsync(
        IEnumerable<string> topics, CancellationToken cancellationToken)
    {
        const int TopicsPerRequest = 1000;
        var found = new Dictionary<string, TopicCleanup>(StringComparer.Ordinal);
        foreach (var some in topics.Chunk(TopicsPerRequest))
        {
            var request = new DescribeConfigsRequest
            {
                Resources = Array.ConvertAll(some, static name => new DescribeConfigsRequest.DescribeConfigsResource
                {
                    ResourceType = (sbyte)ConfigResourceType.Topic,
                    ResourceName = name,
                    ConfigurationKeys = ["cleanup.policy", "retention.ms", "retention.bytes"],
                }),
            };
            if (await TryAskAsync(client.AnyAsync, request, cancellationToken) is not { } response)
            {
                break;
            }

            foreach (var result in response.Results)
            {
                string? Text(string name) => Array.Find(result.Configs, config => config.Name == name)?.Value;
                long Limit(string name) => long.TryParse(Text(name), CultureInfo.InvariantCulture, out var n) ? n : -1;
                if (Text("cleanup.policy") is { } policy)
                {
                    found[result.ResourceName] = new(policy, Limit("retention.ms"), Limit("retention.bytes"));
                }
            }
        }

        return found;
    }

    /// <summary>Sets and deletes configurations, all of them or none.</summary>
    /// <param name="resource">The type of the owner.</param>
    /// <param name="name">A topic, a group, the id of a broker, or the empty string for all brokers.</param>
    /// <param name="changes">Names with their values; null deletes a configuration.</param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    /// <exception cref="KafkaClientException">The broker refused the changes.</exception>
    public Task AlterConfigsAsync(
        ConfigResourceType resource,
        string name,
        (string Name, string? Value)[] changes,
        CancellationToken cancellationToken)
    {
        var request = AlterRequest(resource, [name], changes);
        return client.AskAsync(OwnerOf(resource, name), request, ErrorOf, cancellationToken);

        static KafkaError? ErrorOf(IncrementalAlterConfigsResponse response) =>
            KafkaError.Of(Only(response.Responses).ErrorCode, response.Responses[0].ErrorMessage);
    }

    /// <summary>Makes the same changes to several topics, each of which succeeds or fails separately.</summary>
    public async Task<List<Outcome<string>>> AlterTopicConfigsAsync(
        string[] topics, (string Name, string? Value)[] changes, CancellationToken cancellationToken)
    {
        // Kafka's controller rejects a request that makes more than 10,000 changes.
        const int TopicsPerRequest = 200;
        var outcomes = new List<Outcome<string>>();
        foreach (var some in topics.Distinct().Chunk(TopicsPerRequest))
        {
            outcomes.AddRange(await ForEachAsync(
                some,
                client.AnyAsync,
                left => AlterRequest(ConfigResourceType.Topic, left, changes),
                (_, response) =>
                    response.Responses.Select(one => OutcomeOf(one.ResourceName, one.ErrorCode, one.ErrorMessage)),
                cancellationToken));
        }

        return outcomes;
    }

    /// <summary>Asks any broker for one key of a resource.</summary>
    public Task<DescribeConfigsResponse.DescribeConfigsResult> DescribeKeyAsync(
        sbyte resourceType, string name, string key, CancellationToken cancellationToken) =>
        DescribeAsync(client.AnyAsync, ConfigRequest(resourceType, name, key), cancellationToken);

    private static IncrementalAlterConfigsRequest AlterRequest(
        ConfigResourceType resource, string[] names, (string Name, string? Value)[] changes)
    {
        var configs = Array.ConvertAll(changes, change => new IncrementalAlterConfigsRequest.AlterableConfig
        {
            Name = change.Name,
            ConfigOperation = change.Value is null ? DeleteOperation : SetOperation,
            Value = change.Value,
        });
        var resources = Array.ConvertAll(names, name => new IncrementalAlterConfigsRequest.AlterConfigsResource
        {
            ResourceType = (sbyte)resource,
            ResourceName = name,
            Configs = configs,
        });
        return new IncrementalAlterConfigsRequest { Resources = resources };
    }

    private static DescribeConfigsRequest ConfigRequest(sbyte resourceType, string name, string key) =>
        new() { Resources = [new() { ResourceType = resourceType, ResourceName = name, ConfigurationKeys = [key] }] };

    private async Task<DescribeConfigsResponse.DescribeConfigsResult> DescribeAsync(
        Route route, DescribeConfigsRequest request, CancellationToken cancellationToken) => (await client.AskAsync(
        route,
        request,
        response => KafkaError.Of(Only(response.Results).ErrorCode, response.Results[0].ErrorMessage),
        cancellationToken)).Results[0];

    private Route OwnerOf(ConfigResourceType resource, string name) =>
        resource == ConfigResourceType.Broker
        && int.TryParse(name, NumberStyles.None, CultureInfo.InvariantCulture, out var id)
            ? client.Node(id)
            : client.AnyAsync;
}
