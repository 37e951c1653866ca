using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Client.Operations;
using Tansu.Domain;
using Tansu.Engine;

namespace Tansu.Broker.Operations;

/// <summary>Reads a page of a list for one request. Any broker lists the whole cluster, with its archive.</summary>
internal abstract class ListWork(BrokerAccess common, ISurveyor? surveyor, RequestContext context)
    : BrokerAccess(common)
{
    /// <summary>A scan leaves its thread to other clients after this many rows.</summary>
    private const int RowsAtOnce = 1024;

    /// <summary>Ages count up to the start of the request, since a later use may be missed.</summary>
    private readonly long _begunMs = common.NowMs;

    private SurveyReport? _fetches;
    private int _rows;

    /// <summary>The request.</summary>
    protected RequestContext Context => context;

    /// <summary>The shards, with first that of a standby's reader, whose groups continue the cluster's.</summary>
    private IEnumerable<ClusterShard> Shards => Cluster.Shards.Prepend(Cluster.LocalShard).OfType<ClusterShard>();

    /// <summary>Asks all brokers for the topics' last fetches, which <see cref="ReportOf"/> then includes.</summary>
    protected async Task AskFetchesAsync()
    {
        if (surveyor is not null)
        {
            _fetches = await surveyor.AskAsync(new SurveyQuestion.Fetches(), static _ => false, context.ClientGone);
        }
    }

    /// <summary>Returns a use for the client. A later fetch of one of the topics may be a use too.</summary>
    protected UseReport ReportOf(LastUse use, IEnumerable<string> topics)
    {
        var report = new UseReport(use.ByMs, _begunMs - use.ByMs, use.IsActive, use.HasUndated);
        if (_fetches is not { } fetches)
        {
            return report;
        }

        // Without inter-broker connections, the other brokers can never respond.
        var isIncomplete = fetches.Missing.Length > 0 && Cluster.Peers is not null;
        foreach (var topic in topics)
        {
            report.WatchedMs = fetches.FetchesWatchedMs;
            if (isIncomplete)
            {
                report.FetchAgeMs = 0;
            }
            else if (fetches.FetchAgesMs.TryGetValue(topic, out var ageMs)
                && ageMs < (report.FetchAgeMs ?? report.AgeMs))
            {
                report.FetchAgeMs = ageMs;
            }
        }

        return report;
    }

    /// <summary>Makes the error upon which the client asks again.</summary>
    protected static Exception StoreUnavailable() =>
        OperationRefusal.Of(CoordinatorAccess.NotNow, "the list cannot be read because the store is unavailable");

    /// <summary>Whether the client may describe a resource.</summary>
    protected bool MayDescribe(ResourceType type, string? name) => Allows(context, Operation.Describe, type, name);

    /// <summary>Counts a row of a scan, and now and then gives the thread back.</summary>
    protected async ValueTask PaceAsync()
    {
        if (++_rows % RowsAtOnce == 0)
        {
            context.ClientGone.ThrowIfCancellationRequested();
            await Task.Yield();
        }
    }

    /// <summary>Catches up with all shards, and visits every group or transactional id, whatever the ACLs.</summary>
    /// <exception cref="Client.KafkaClientException">The store is unavailable, so the list could be wrong.</exception>
    protected async Task ScanAsync(ArchiveKind kind, Action<ArchiveRow> visit)
    {
        try
        {
            if (!await TopicDirectory.CatchUpAsync(TimeSpan.Zero, Shards))
            {
                throw StoreUnavailable();
            }

            foreach (var shard in Shards)
            {
                var state = shard.Replica.Current.State;
                var resident = kind == ArchiveKind.Groups
                    ? state.Groups.Select(static one => ArchiveRow.NewOfGroup(one.Key, one.Value))
                    : state.Transactions.Select(static one => ArchiveRow.NewOfTransaction(one.Key, one.Value));
                foreach (var row in resident)
                {
                    visit(row);
                    await PaceAsync();
                }

                await shard.Archive.ScanAsync(state, kind, shard.Replica.NowMs, visit, context.ClientGone);
            }
        }
        catch (Exception failure) when (Errors.IsStoreAway(failure))
        {
            throw StoreUnavailable();
        }
    }

    /// <summary>Does the same for the groups that clients can see.</summary>
    protected Task ScanGroupsAsync(Action<string, Group> visit) => ScanAsync(ArchiveKind.Groups, row =>
    {
        if (row is ArchiveRow.OfGroup one && !GroupModule.isForgotten(one.group))
        {
            visit(one.groupId, one.group);
        }
    });

    /// <summary>Returns a partition in the newest state.</summary>
    protected Partition PartitionOf(Topic topic, int index) =>
        Cluster.ShardOf(topic, index).Partition(new TopicPartition(topic.Id, index));
}
