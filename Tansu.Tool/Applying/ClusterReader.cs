using Microsoft.FSharp.Collections;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;
using Tansu.Tool.Connecting;
using Config = Tansu.Codec.Messages.DescribeConfigsResponse.DescribeConfigsResourceResult;

namespace Tansu.Tool.Applying;

/// <summary>Reads the topics, ACLs, quotas and limits of any Kafka cluster.</summary>
internal sealed class ClusterReader(KafkaClient client, CancellationToken token)
{
    /// <summary>A response has about forty configs per topic, and must fit into a small broker's memory.</summary>
    public const int TopicsPerRequest = 500;

    private const sbyte Any = 1;

    /// <summary>Reads the chosen topics with the chosen configs, ordered by name and without internal ones.</summary>
    public async Task<TopicSpec[]> TopicsAsync(Func<string, bool> isChosen, Func<string, Config, bool> keepsConfig)
    {
        var chosen = (await client.RetryAsync(client.OutlineAsync, token)).Topics
            .Where(topic => !topic.IsInternal && isChosen(topic.Name))
            .ToDictionary(static topic => topic.Name);
        var topics = new List<TopicSpec>();
        foreach (var some in chosen.Keys.Chunk(TopicsPerRequest))
        {
            var request = new DescribeConfigsRequest
            {
                Resources = Array.ConvertAll(some, static name => new DescribeConfigsRequest.DescribeConfigsResource
                {
                    ResourceType = (sbyte)ConfigResourceType.Topic,
                    ResourceName = name,
                    ConfigurationKeys = null,
                }),
            };
            var response = await client.AskAsync(
                client.AnyAsync, request, static one => KafkaError.First(one.Results, ErrorOf), token);
            foreach (var result in response.Results.Where(static one => one.ErrorCode == ErrorCode.None))
            {
                var topic = chosen[result.ResourceName];
                var configs = result.Configs
                    .Where(config => config.Value is not null && keepsConfig(result.ResourceName, config))
                    .Select(static config => Tuple.Create(config.Name, config.Value!));
                topics.Add(new(topic.Name, topic.Partitions, Math.Max(1, topic.Replicas), MapModule.OfSeq(configs)));
            }
        }

        return [.. topics.OrderBy(static topic => topic.SpecName, StringComparer.Ordinal)];
    }

    /// <summary>Reads all ACLs. Kafka without an authorizer responds with SECURITY_DISABLED.</summary>
    public async Task<Acl[]> AclsAsync()
    {
        var all = new DescribeAclsRequest
        {
            ResourceTypeFilter = Any,
            ResourceNameFilter = null,
            PatternTypeFilter = Any,
            PrincipalFilter = null,
            HostFilter = null,
            Operation = Any,
            PermissionType = Any,
        };
        return [.. (await new KafkaAdmin(client).DescribeAclsAsync(all, token)).Select(ClientValues.ToAcl).Order()];
    }

    /// <summary>Reads all quotas.</summary>
    public async Task<QuotaSpec[]> QuotasAsync()
    {
        var response = await client.AskAsync(
            client.AnyAsync,
            new DescribeClientQuotasRequest(),
            static one => KafkaError.Of(one.ErrorCode, one.ErrorMessage),
            token);
        return [.. (response.Entries ?? []).Select(QuotaOf).OrderBy(static quota => quota.SpecEntity)];
    }

    /// <summary>Reads the limits by prefix. Other clusters than Tansu have none.</summary>
    public async Task<PrefixLimit[]> LimitsAsync()
    {
        var configs = await new KafkaAdmin(client).DescribeConfigsAsync(ConfigResourceType.Broker, "", token);
        return PrefixLimits.ofConfigs(MapModule.OfSeq(configs.Select(one => Tuple.Create(one.Name, one.Value ?? ""))));
    }

    private static QuotaSpec QuotaOf(DescribeClientQuotasResponse.EntryData entry)
    {
        var entity = ClientQuota.entityOf(Array.ConvertAll(entry.Entity, static part => KeyValuePair.Create(
            part.EntityType, part.EntityName is null ? QuotaName.DefaultName : QuotaName.NewOneName(part.EntityName))));
        return entity.IsOk
            ? new(entity.ResultValue, MapModule.OfSeq(entry.Values.Select(one => Tuple.Create(one.Key, one.Value))))
            : throw new KafkaClientException($"unsupported quota: {entity.ErrorValue}", isRetriable: false);
    }

    // A topic may have been deleted since the metadata request.
    private static KafkaError? ErrorOf(DescribeConfigsResponse.DescribeConfigsResult result) =>
        result.ErrorCode is ErrorCode.None or ErrorCode.UnknownTopicOrPartition
            ? null
            : new(result.ErrorCode, $"cannot read the configs of topic {result.ResourceName}");
}
