using Serilog;
using Tansu.Adapters.Stores;
using Tansu.Broker.Access;
using Tansu.Broker.Core;
using Tansu.Client.Operations;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Restoring;
using Tansu.Engine.Standby;
using Tansu.Log;

namespace Tansu.Broker.Operations;

/// <summary>Describes the standby for clients and operators, and starts a planned switch.</summary>
internal static class StandbyWork
{
    /// <summary>The limits of switches. No request waits, since the switch closes its connection.</summary>
    public static readonly JobKind Kind = new(1, TimeSpan.Zero, "another switchover is in progress");

    /// <summary>A standby counts as behind from this lag on.</summary>
    private const long BehindMs = 30_000;

    /// <summary>Tells the log and the list of problems of a broker's standby.</summary>
    public static void Announce(Cluster cluster, ProblemSources problems, ILogger log)
    {
        if (cluster.StandbyNote is { } note)
        {
            log.Warning(
                "This broker rejects writes because its store {Role:l}",
                ClusterMovedException.Describe(note.Role, note.OtherUrl));
        }

        cluster.RecordedStandby.Watch();
        problems.Add("standby", RecordedStandby.Remedy, () => cluster.RecordedStandby.Problem);
        if (cluster.Standby is { } standby)
        {
            const string Remedy = "Run `tansu standby status` and check this broker's log.";
            problems.Add("standby", () => standby is { IsFollowing: true, Status: var status }
                && !WaitsForPrimary(cluster, status)
                && ProblemOf(status) is { } text
                    ? new ProblemReport("standby", text, Remedy).CausedBy(status.Failure)
                    : null);
        }
    }

    /// <inheritdoc cref="DescribeStandby"/>
    public static async Task<StandbyReport> DescribeAsync(AdminScope admin)
    {
        var cluster = admin.Cluster;
        await admin.Topics.CatchUpAsync(TimeSpan.Zero, cluster.IsReadOnly ? cluster.Shards : []);
        if (cluster.StandbyNote is { } note)
        {
            return new(
                note.OtherUrl, cluster.StoreId, admin.StoreDescription, "reading",
                Known(note.Cut.CutMs), null, 0, null);
        }

        if (cluster.Standby is null && await DetachWork.FindNeglectedAsync(cluster) is { } neglected)
        {
            var reason = $"{cluster.RecordedStandby.Problem} {RecordedStandby.Remedy}";
            return new(admin.StoreDescription, cluster.StoreId, neglected, "behind", null, null, 0, reason);
        }

        var (stores, status) = (KeeperOf(cluster).Stores, await KeeperOf(cluster).ObserveAsync());
        var problem = ProblemOf(status);
        var state = status is { Problem: "" } and ({ IsCopying: true } or { MomentMs: 0 }) ? "copying"
            : problem is null ? "current"
            : "behind";
        return new(
            stores.Own.Name,
            cluster.StoreId,
            stores.Other.Name,
            state,
            Known(status.MomentMs),
            status.LagMs,
            status.CopiedBytes,
            problem)
        {
            AgeMs = status.AgeMs,
        };

        static long? Known(long momentMs) => momentMs > 0 ? momentMs : null;
    }

    /// <summary>
    /// Closes the store. The task never succeeds: the client's next call meets a broker on the new one.
    /// </summary>
    public static async Task<object> SwitchAsync(
        Cluster cluster, SwitchStore order, ILogger log, OperationJob job, Func<string, Task> auditAsync)
    {
        var standby = KeeperOf(cluster);
        if (StoreUrl.DirectoryOf(standby.Stores.Other.Url) is not null
            && (cluster.Nodes.All.Count > 1 || cluster.Peers is { Linked.Count: > 0 }))
        {
            throw OperationRefusal.Of(
                "a directory store supports only one broker: stop the others before the switchover");
        }

        try
        {
            job.Tell("comparing the objects of both stores");
            var (read, total) = (0L, cluster.Shards.Sum(
                static shard => shard.Replica.Current.State.Partitions.Values.Sum(PartitionModule.sizeBytes)));
            await standby.VerifyAsync(readsRecords: !order.SkipsCheck, bytes => job.Tell(
                $"verifying the standby, {Interlocked.Add(ref read, bytes) >> 20} of {total >> 20} MiB"));
            await standby.SwitchAsync(() => auditAsync(standby.Stores.Other.Name));
        }
        catch (Exception failure) when (failure is not RestoreException && !cluster.Completion.IsCompleted)
        {
            // A store's own words may name its user or access key, so only the log gets them.
            log.Warning("Switchover to the standby failed: {Reason:l}", failure.Message);
            throw OperationRefusal.Of(
                "a storage request failed: see the broker log for the cause, and run `tansu standby status`");
        }

        job.Tell("opening the standby");
        return await new TaskCompletionSource<object>().Task;
    }

    private static StandbyKeeper KeeperOf(Cluster cluster) => cluster.Standby
        ?? throw OperationRefusal.Of("this broker has no standby: start all brokers with --standby-store");

    /// <summary>Whether only the primary's outage, which is a problem of its own, makes the lag grow.</summary>
    private static bool WaitsForPrimary(Cluster cluster, StandbyStatus status) =>
        status.Problem == StandbyStatus.PrimaryFails
        || (status.Problem == "" && cluster.LogStoreMonitor is { IsFailing: true });

    private static string? ProblemOf(StandbyStatus status) =>
        status is { Problem: "", LagMs: < BehindMs } ? null
        : ((status.MomentMs > 0 ? $"The standby is {status.LagMs / 1000} s behind. " : "The standby is not ready. ")
            + status.Problem).TrimEnd();
}
