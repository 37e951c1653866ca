using Tansu.Client;

namespace Tansu.Tool.Connecting;

/// <summary>Connects to all bootstrap servers at once, so that a hanging one does not delay a diagnosis.</summary>
internal static class BootstrapRace
{
    /// <summary>Returns a client that prefers the fastest server; null if there is one, or none responds.</summary>
    public static async Task<KafkaClient?> FindAsync(ClientOptions options, CancellationToken cancellationToken)
    {
        if (options.BootstrapServers.Count < 2)
        {
            return null;
        }

        using var race = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var first = new TaskCompletionSource<BrokerAddress>();
        await Task.WhenAll(options.BootstrapServers.Select(TryAsync));
        return first.Task.IsCompleted
            ? new KafkaClient(options.With([.. options.BootstrapServers.Prepend(await first.Task).Distinct()]))
            : null;

        async Task TryAsync(BrokerAddress address)
        {
            await using var client = new KafkaClient(options.With([address]));
            try
            {
                await client.AnyAsync(race.Token);
                first.TrySetResult(address);
                await race.CancelAsync();
            }
            catch (Exception failure) when (failure is KafkaClientException or OperationCanceledException)
            {
                // Another server has won, or the caller's own attempt reports the cause.
            }
        }
    }
}
