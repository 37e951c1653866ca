using Tansu.Adapters.Threads;
using Tansu.Broker.Network;
using Tansu.Domain.Writers;
using Tansu.Engine;

namespace Tansu.Broker.Runtime;

/// <summary>
/// Moves a stopping broker's clients to other nodes with the errors of Kafka's controlled shutdown. Closing the port is
/// not enough: KafkaJS keeps its coordinator until it gets NOT_COORDINATOR.
/// </summary>
internal sealed class ClientHandover(Cluster cluster, KafkaListeners listeners, TimeProvider clock)
{
    /// <summary>
    /// The longest handover, counted from the signal. An idle KafkaJS consumer sends a heartbeat only every 5 s, and
    /// may have sent one just before the revocation.
    /// </summary>
    private const long LimitMs = 6500;

    /// <summary>The longest wait for the revocation. Without it, other brokers would send the clients back.</summary>
    private static readonly TimeSpan RevocationTimeout = TimeSpan.FromSeconds(1.5);

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(25);
    private static readonly TimeSpan MaxCatalogAge = TimeSpan.FromMilliseconds(400);

    /// <summary>False again if the other nodes stop too, or another broker registers this address.</summary>
    private bool HasSuccessor => !cluster.Nodes.Contains(cluster.Self.Id);

    /// <summary>Completes when the clients have moved, have nowhere to go, or the time is up.</summary>
    /// <param name="revoking">Completes when the broker has tried to revoke its lease.</param>
    public async Task RunAsync(Task revoking)
    {
        var begun = clock.GetTimestamp();
        if (cluster.Nodes.All.Any(node => node.Id != cluster.Self.Id))
        {
            await revoking.WaitAsync(RevocationTimeout, clock).Settled();
        }

        // A redirect would lead back here, until the closed port makes the load balancer choose another broker.
        foreach (var shared in listeners.All.Where(one => cluster.SharesAddress(one.Listener.Name)))
        {
            await shared.BeginStopAsync(readsBacklogs: true);
        }

        var redirects = listeners.Redirects;
        var noticeEndMs = MsSince(begun) + Handover.noticeMs(cluster.Nodes.IsSpread);
        var quietFromMs = noticeEndMs;
        var redirected = 0;
        for (var nowMs = MsSince(begun); nowMs < LimitMs && HasSuccessor; nowMs = MsSince(begun))
        {
            // Members get no notice period, because their next heartbeat may be the last one before the limit.
            redirects.IncludeMembers();
            if (nowMs >= noticeEndMs)
            {
                await redirects.IncludeAllAsync();
            }

            // Read the clients before the count, so that a member that is redirected in between is not missed.
            RemainingClient[] clients = [.. listeners.Connections.Select(Describe)];
            if (redirects.ConnectionCount > redirected)
            {
                redirected = redirects.ConnectionCount;
                quietFromMs = Math.Max(quietFromMs, nowMs);
            }

            if (!Array.Exists(clients, client => Handover.waitsFor(nowMs - quietFromMs, client)))
            {
                return;
            }

            // The lease job has ended, and a slow read must not extend the limit.
            _ = cluster.CatalogNotOlderThanAsync(MaxCatalogAge);
            await Task.Delay(PollInterval, clock);
        }
    }

    private static RemainingClient Describe(Connection connection)
    {
        var info = connection.Info;
        var idle = info.LastRequestAt == 0 ? TimeSpan.MaxValue : info.TimeProvider.GetElapsedTime(info.LastRequestAt);
        return new(info.Handover.HasMember, connection.IsBusy ? 0 : (long)idle.TotalMilliseconds);
    }

    private long MsSince(long timestamp) => (long)clock.GetElapsedTime(timestamp).TotalMilliseconds;
}
