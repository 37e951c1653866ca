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
    public Task<DescribeConfigsResponse.DescribeConfigsResourceResult[]> DescribeConfigsAsync(
        ConfigResourceType resource, string name, CancellationToken cancellationToken)
    {
        return client.RetryAsync(DescribeAsync, cancellationToken);

        async Task<DescribeConfigsResponse.DescribeConfigsResourceResult[]> DescribeAsync(CancellationToken token)
        {
            var connection = await OwnerAsync(resource, name, token);
            var request = new DescribeConfigsRequest
            {
                IncludeSynonyms = true,
                IncludeDocumentation = true,
                Resources =
                [
                    new DescribeConfigsRequest.DescribeConfigsResource
                    {
                        ResourceType = (sbyte)resource,
                        ResourceName = name,
                        ConfigurationKeys = null,
                    },
                ],
            };
            var version = connection.VersionOf<DescribeConfigsRequest>();
            var response = await connection.AskAsync<DescribeConfigsRequest, DescribeConfigsResponse>(request, version, token);
            var result = Only(response.Results);
            KafkaError.ThrowIf(result.ErrorCode, result.ErrorMessage);
            return result.Configs;
        }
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
        var request = new IncrementalAlterConfigsRequest
        {
            Resources =
            [
                new IncrementalAlterConfigsRequest.AlterConfigsResource
                {
                    ResourceType = (sbyte)resource,
                    ResourceName = name,
                    Configs = Array.ConvertAll(changes, change => new IncrementalAlterConfigsRequest.AlterableConfig
                    {
                        Name = change.Name,
                        ConfigOperation = change.Value is null ? DeleteOperation : SetOperation,
                        Value = change.Value,
                    }),
                },
            ],
        };
        return client.RetryAsync(AlterAsync, cancellationToken);

        async Task<bool> AlterAsync(CancellationToken token)
        {
            var connection = await OwnerAsync(resource, name, token);
            var version = connection.VersionOf<IncrementalAlterConfigsRequest>();
            var response = await connection.AskAsync<IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse>(
                request, version, token);
            var result = Only(response.Responses);
            KafkaError.ThrowIf(result.ErrorCode, result.ErrorMessage);
            return true;
        }
    }

    /// <summary>Asks any broker for one key of a resource.</summary>
    public Task<DescribeConfigsResponse.DescribeConfigsResult> DescribeKeyAsync(
        sbyte resourceType, string name, string key, CancellationToken cancellationToken)
    {
        return client.RetryAsync(DescribeAsync, cancellationToken);

        async Task<DescribeConfigsResponse.DescribeConfigsResult> DescribeAsync(CancellationToken token)
        {
            var connection = await client.AnyAsync(token);
            var response = await connection.AskAsync<DescribeConfigsRequest, DescribeConfigsResponse>(
                ConfigRequest(resourceType, name, key), connection.VersionOf<DescribeConfigsRequest>(), token);
            var result = Only(response.Results);
            KafkaError.ThrowIf(result.ErrorCode, result.ErrorMessage);
            return result;
        }
    }

    private static DescribeConfigsRequest ConfigRequest(sbyte resourceType, string name, string key) =>
        new() { Resources = [new() { ResourceType = resourceType, ResourceName = name, ConfigurationKeys = [key] }] };

    private Task<KafkaConnection> OwnerAsync(ConfigResourceType resource, string name, CancellationToken cancellationToken) =>
        resource == ConfigResourceType.Broker && int.TryParse(name, NumberStyles.None, CultureInfo.InvariantCulture, out var id)
            ? client.NodeAsync(id, cancellationToken)
            : client.AnyAsync(cancellationToken);
}
