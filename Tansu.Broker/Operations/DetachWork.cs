using Tansu.Adapters.Threads;
using Tansu.Broker.Core;
using Tansu.Client.Operations;
using Tansu.Engine;

namespace Tansu.Broker.Operations;

/// <summary>Detaches the standby that a cluster has recorded.</summary>
internal static class DetachWork
{
    /// <summary>The limits of the job.</summary>
    public static readonly JobKind Kind = new(1, TimeSpan.FromSeconds(1), "the standby is already being detached");

    /// <summary>Reads the URL of the standby that this broker was started without; null if there is none.</summary>
    public static async Task<string?> FindNeglectedAsync(Cluster cluster)
    {
        // A store's error may contain its user or access key, so clients do not get it.
        var finding = cluster.RecordedStandby.FindNeglectedAsync();
        await finding.Settled();
        return finding.IsCompletedSuccessfully
            ? await finding
            : throw OperationRefusal.Of("the broker cannot read the store");
    }

    /// <inheritdoc cref="DetachStandby"/>
    public static async Task<object> RunAsync(Cluster cluster, DetachStandby order, Func<string, Task> auditAsync)
    {
        if (cluster.Standby is { Stores: var stores })
        {
            throw OperationRefusal.Of(
                $"this broker is still replicating to {stores.Other.Name}: first restart all brokers with "
                + $"--storage-engine {stores.Own.Name} and without --standby-store");
        }

        var url = await FindNeglectedAsync(cluster) ?? throw OperationRefusal.Of("the cluster has no standby");
        if (order.Executes)
        {
            await cluster.RecordedStandby.DetachAsync();
            await auditAsync(url);
        }

        return new DetachReport(url);
    }
}
