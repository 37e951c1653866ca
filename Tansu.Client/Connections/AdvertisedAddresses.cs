using System.Collections.Concurrent;

namespace Tansu.Client;

/// <summary>Tells a broker that advertises a wrong address from a broker that is away for a moment.</summary>
/// <param name="bootstrapServers">The addresses that the user gave.</param>
internal sealed class AdvertisedAddresses(IReadOnlyList<BrokerAddress> bootstrapServers)
{
    private readonly ConcurrentDictionary<BrokerAddress, bool> _reached = [];

    /// <summary>Whether all bootstrap servers are on this machine.</summary>
    public bool IsLocal => bootstrapServers.All(IsLocalhost);

    /// <summary>Remembers that a broker has answered at an address.</summary>
    public void MarkReached(BrokerAddress address) => _reached[address] = true;

    /// <summary>Whether only the cluster has named an address, and no broker has ever answered there.</summary>
    public bool MayBeWrong(BrokerAddress address) => !_reached.ContainsKey(address) && !bootstrapServers.Contains(address);

    /// <summary>Adds the remedy to a failure to connect. The result is retriable if the address can be right.</summary>
    public KafkaClientException Explain(BrokerAddress address, bool isOnlyBroker, KafkaClientException unreachable)
    {
        var isClusterElsewhere = !bootstrapServers.Any(IsLocalhost);
        // A container may publish its port under another number.
        var isPortMapped = isOnlyBroker && bootstrapServers.All(server => server.Port != address.Port);
        var isWrong = IsLocalhost(address) && (isClusterElsewhere || isPortMapped);
        var answering = bootstrapServers.FirstOrDefault(_reached.ContainsKey) ?? bootstrapServers[0];
        var remedy = isWrong
            ? ", which is this machine. Start that broker with an address that clients can reach, such as "
                + $"--advertised-listener-url tcp://{answering.Text}"
            : ". If the address is wrong, start that broker with a different --advertised-listener-url";
        return new KafkaClientException(
            $"{unreachable.Message}. The cluster at {answering.Text} advertises a broker at {address.Text}{remedy} (in "
            + "Kafka: advertised.listeners)",
            isRetriable: !isWrong,
            unreachable);
    }

    private static bool IsLocalhost(BrokerAddress address) =>
        address.Host.ToUpperInvariant() is "LOCALHOST" or "127.0.0.1" or "::1" or "0.0.0.0" or "::";
}
