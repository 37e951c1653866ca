using Tansu.Client;
using Tansu.Domain;

namespace Tansu.Host.Startup;

/// <summary>Finds running brokers that would exit if this one raised the format level.</summary>
/// <param name="usesTls">Whether the first listener has TLS, as it then has on the other brokers.</param>
internal sealed class OlderBrokers(bool usesTls)
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(3);

    /// <inheritdoc cref="Engine.ClusterOptions.IsTooOldAsync"/>
    public async Task<bool> IsTooOldAsync(Node node, string clusterId, CancellationToken token)
    {
        await using var client = new KafkaClient(new ClientOptions
        {
            BootstrapServers = [new BrokerAddress(node.Host, node.Port)],
            Tls = usesTls ? new TlsClient { TrustsAnyone = true } : null,
            Timeout = Timeout,
            ConnectTimeout = Timeout,
        });
        var isOld = false;
        try
        {
            isOld = (await new KafkaAdmin(client).AnyFeaturesAsync(token)).HighestFormatLevel < FormatLevel.Highest;
            return isOld && (await client.MetadataAsync([], token)).ClusterId == clusterId;
        }
        catch (KafkaClientException)
        {
            // A listener with SASL reports its features without a login, but not its cluster.
            return isOld;
        }
    }
}
