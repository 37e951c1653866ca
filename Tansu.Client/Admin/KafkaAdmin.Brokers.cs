using System.Globalization;
using Tansu.Codec;
using Tansu.Codec.Messages;

namespace Tansu.Client;

/// <content>Sizes and versions, which each broker tells of itself.</content>
internal sealed partial class KafkaAdmin
{
    /// <summary>The configuration in which a Tansu broker tells its version.</summary>
    public const string VersionConfig = "tansu.version";

    /// <summary>Tells whether the first ACL would secure a Tansu cluster. Ask for it alone.</summary>
    public const string FirstAclConfig = "tansu.first.acl.closes";

    /// <summary>Each of these requests gets a fifth of the client's timeout.</summary>
    private const int DetailShare = 5;

    /// <summary>The most partitions and topics whose sizes fit into one response of the smallest broker.</summary>
    private const int SizesAtOnce = 50_000;

    /// <summary>Visits the directories of a broker, with the size of each partition in them.</summary>
    /// <param name="nodeId">The broker.</param>
    /// <param name="cluster">All topics.</param>
    /// <param name="wanted">The topics whose sizes are needed. A small cluster reports the others too.</param>
    /// <param name="visit">Gets each directory, in a large cluster once for each batch of partitions.</param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    /// <returns>False if the broker does not tell them to this client, or not soon.</returns>
    public async Task<bool> TryVisitLogDirsAsync(
        int nodeId,
        ClusterOutline cluster,
        TopicOutline[] wanted,
        Action<DescribeLogDirsResponse.DescribeLogDirsResult> visit,
        CancellationToken cancellationToken)
    {
        var requests = cluster.PartitionCount + cluster.Topics.Length <= SizesAtOnce
            ? [new DescribeLogDirsRequest { Topics = null }]
            : RequestBatches.Of(ClusterOutline.PartitionsOf(wanted)).Select(RequestOf);
        foreach (var request in requests)
        {
            if (await TryAskAsync(client.Node(nodeId), request, cancellationToken) is not { Results: [_, ..] } response)
            {
                return false;
            }

            Array.ForEach(response.Results, visit);
        }

        return true;

        static DescribeLogDirsRequest RequestOf(TopicPartition[] some) => new()
        {
            Topics = ByTopic(some, static (topic, partitions) => new DescribeLogDirsRequest.DescribableLogDirTopic
            {
                Topic = topic,
                Partitions = Array.ConvertAll(partitions, static one => one.Partition),
            }),
        };
    }

    /// <summary>Finds the levels of a broker's features.</summary>
    /// <exception cref="KafkaClientException">The broker does not answer.</exception>
    public async Task<BrokerFeatures> FeaturesAsync(int nodeId, CancellationToken cancellationToken) =>
        FeaturesOf(await AskOnceAsync(client.Node(nodeId), VersionsRequest(), cancellationToken));

    /// <summary>Finds the levels of the features of the first broker that responds.</summary>
    /// <exception cref="KafkaClientException">No broker responds.</exception>
    public async Task<BrokerFeatures> AnyFeaturesAsync(CancellationToken cancellationToken) =>
        FeaturesOf(await client.AskAsync(client.AnyAsync, VersionsRequest(), static _ => null, cancellationToken));

    private ApiVersionsRequest VersionsRequest() =>
        new() { ClientSoftwareName = "tansu", ClientSoftwareVersion = client.Options.SoftwareVersion };

    private static BrokerFeatures FeaturesOf(ApiVersionsResponse response)
    {
        return new BrokerFeatures(
            Highest("metadata.version"),
            InForce(BrokerFeatures.FormatLevelName),
            Highest(BrokerFeatures.FormatLevelName),
            InForce(BrokerFeatures.ShardCountName));

        int InForce(string name) => Array.Find(response.FinalizedFeatures, feature => feature.Name == name)?.MaxVersionLevel ?? 0;
        int Highest(string name) => Array.Find(response.SupportedFeatures, feature => feature.Name == name)?.MaxVersion ?? 0;
    }

    /// <summary>Has a broker raise the level of a feature of the cluster.</summary>
    /// <exception cref="KafkaClientException">The broker refuses, or does not answer.</exception>
    public Task RaiseFeatureAsync(
        int nodeId, string feature, int level, bool validateOnly, CancellationToken cancellationToken) =>
        client.AskAsync(
            client.Node(nodeId),
            new UpdateFeaturesRequest
            {
                FeatureUpdates = [new() { Feature = feature, MaxVersionLevel = (short)level }],
                ValidateOnly = validateOnly,
            },
            response => KafkaError.Of(response.ErrorCode, response.ErrorMessage),
            cancellationToken);

    /// <summary>Finds the version of Tansu that a broker runs; null if it tells none.</summary>
    public Task<string?> TansuVersionAsync(int nodeId, CancellationToken cancellationToken) =>
        TryBrokerConfigAsync(nodeId, VersionConfig, cancellationToken);

    /// <summary>
    /// Finds one configuration of a broker; null if the broker does not tell it to this client, or not soon.
    /// </summary>
    public async Task<string?> TryBrokerConfigAsync(int nodeId, string name, CancellationToken cancellationToken)
    {
        var request = ConfigRequest((sbyte)ConfigResourceType.Broker, nodeId.ToString(CultureInfo.InvariantCulture), name);
        var response = await TryAskAsync(client.Node(nodeId), request, cancellationToken);
        return response is { Results: [{ Configs: [var config] }] } && config.Name == name ? config.Value : null;
    }

    /// <summary>Finds the bytes of topics, counting each partition once, with its largest replica.</summary>
    /// <returns>The bytes by topic; empty if a broker does not tell them, because the sums would be too low.</returns>
    public async Task<Dictionary<string, long>> TopicBytesAsync(
        ClusterOutline cluster, TopicOutline[] wanted, CancellationToken cancellationToken)
    {
        var byPartition = new Dictionary<TopicPartition, long>();
        var byTopic = new Dictionary<string, long>(StringComparer.Ordinal);
        foreach (var nodeId in cluster.Brokers.Nodes.Keys)
        {
            if (!await TryVisitLogDirsAsync(nodeId, cluster, wanted, Add, cancellationToken))
            {
                return [];
            }
        }

        return byTopic;

        void Add(DescribeLogDirsResponse.DescribeLogDirsResult directory)
        {
            foreach (var topic in directory.Topics)
            {
                foreach (var replica in topic.Partitions)
                {
                    var partition = new TopicPartition(topic.Name, replica.PartitionIndex);
                    var growth = Math.Max(0, replica.PartitionSize - byPartition.GetValueOrDefault(partition));
                    byTopic[topic.Name] = byTopic.GetValueOrDefault(topic.Name) + growth;
                    if (growth > 0)
                    {
                        byPartition[partition] = replica.PartitionSize;
                    }
                }
            }
        }
    }

    // A list is useful without its details, so a broker that fails must neither end nor stall the command.
    private async Task<TResponse?> TryAskAsync<TRequest, TResponse>(
        Route route, IRequest<TRequest, TResponse> request, CancellationToken cancellationToken)
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse>
    {
        try
        {
            return await AskOnceAsync(route, request, cancellationToken);
        }
        catch (KafkaClientException)
        {
            return null;
        }
    }

    private async Task<TResponse> AskOnceAsync<TRequest, TResponse>(
        Route route, IRequest<TRequest, TResponse> request, CancellationToken cancellationToken)
        where TRequest : IRequest<TRequest, TResponse>
        where TResponse : class, IMessage<TResponse>
    {
        var timeout = client.Options.Timeout / DetailShare;
        using var deadline = new CancellationTokenSource(timeout, client.Options.TimeProvider);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, cancellationToken);
        try
        {
            var connection = await route(either.Token);
            return await connection.AskAsync(request, either.Token);
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            throw new KafkaClientException($"no response within {timeout.TotalMilliseconds:F0} ms", isRetriable: false);
        }
    }
}
