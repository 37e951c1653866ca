using Tansu.Domain;
using Tansu.Engine.Nodes;
using Tansu.Log;

namespace Tansu.Engine.Lake;

/// <summary>A table as any broker sees it, also one without a lake: from the catalog and the known shards.</summary>
/// <param name="Topic">The table's topic.</param>
/// <param name="Config">The table's settings.</param>
/// <param name="Report">The last report of the table's writer.</param>
/// <param name="WriterId">The node that writes the table; null if no live node has its lake.</param>
/// <param name="Lag">The offsets of committed records that the table lacks.</param>
/// <param name="ExpiredLag">Of these, the offsets that are due for retention.</param>
/// <param name="BehindMs">The time for which the table has lacked some records while brokers ran.</param>
/// <param name="IsOverdue">Whether retention and compaction no longer wait for the table.</param>
public sealed record TableHealth(
    Topic Topic, TableConfig Config, TableReport Report, int? WriterId, long Lag, long ExpiredLag, long BehindMs, bool IsOverdue)
{
    /// <summary>The table's hindrance and its missed records, with their remedies; null if it has neither.</summary>
    public string? Problem => Report.TableMissed == 0
        ? Hindrance
        : ($"{Hindrance} The table has missed up to {Report.TableMissed} record(s), which retention or delete-records "
            + "removed before it had them. Produce them again if you need them. To clear this problem, wait for a lag "
            + "of 0, set tansu.lake=none, and then set the format again.").TrimStart();

    /// <summary>The reason why the table is not written, or is behind; null if nothing hinders it.</summary>
    public string? Hindrance => (WriterId, Report) switch
    {
        (null, { TableLake: "" }) => "No live broker has a lake configured. Start one with --lake-url.",
        (null, _) =>
            $"No live broker has the table's lake {Report.TableLake}. Start one with that --lake-url, or set "
            + "tansu.lake=none and then set the format again to create a new table in another lake.",
        (_, { TableProblem: "" }) => null,
        _ => Report.TableProblem,
    };

    /// <summary>The topics that have tables.</summary>
    public static IEnumerable<Topic> TopicsOf(CatalogState catalog) => catalog.TopicsById.Values.Where(LakeRules.hasTable);

    /// <summary>Looks at the table of a topic, without a request.</summary>
    internal static TableHealth Of(CatalogLog log, ShardSet shards, LiveNodes nodes, Topic topic, long nowMs)
    {
        var catalog = log.State;
        var (configs, report) = (Catalog.configsOf(catalog, topic), LakeRules.reportOf(catalog, topic));
        var cleanup = LakeRules.cleanupOf(catalog, nowMs, log.Backlogs.AwakeMs, topic, configs);
        var (lag, expired) = (0L, 0L);
        for (var index = 0; index < topic.PartitionCount; index++)
        {
            var partition = shards.PartitionOf(topic, index);
            lag += LakeRules.lag(report, index, partition);
            expired += LakeRules.expiredLag(cleanup, nowMs, report, index, partition);
        }

        return new TableHealth(
            topic,
            LakeRules.configOf(configs),
            report,
            nodes.TableWriterOf(catalog, topic),
            lag,
            expired,
            LakeRules.behindMs(catalog, nowMs, topic),
            cleanup.KeptFrom.IsNone);
    }

    /// <summary>
    /// Notes the records that tables lack in the shards of this node, and warns of tables that retention waits for.
    /// Each pass does so, also at a broker without a lake.
    /// </summary>
    internal static Task NoteBacklogsAsync(
        CatalogLog catalog, ShardSet shards, ClusterNodes nodes, CommonOptions options)
    {
        var nowMs = catalog.Backlogs.NowMs;
        var backlogs = new List<Tuple<TopicId, TableBacklog>>();
        foreach (var topic in TopicsOf(catalog.State))
        {
            var live = nodes.Live;
            var health = Of(catalog, shards, live, topic, nowMs);
            var behind =
                from index in Enumerable.Range(0, topic.PartitionCount)
                let shard = shards.Of(topic, index)
                let partition = shard.Partition(new TopicPartition(topic.Id, index))
                where LakeRules.lag(health.Report, index, partition) > 0
                    && live.HousekeeperOf(shard.Index).Id == nodes.Self.Id
                select new TableBacklog(index, PartitionModule.lastStableOffset(partition), nowMs);
            if (behind.FirstOrDefault() is { } backlog)
            {
                backlogs.Add(Tuple.Create(topic.Id, backlog));
                health.Warn(options.OnNotice);
            }
        }

        return catalog.SubmitIfNewAsync(LakeCommand.NewNoteBacklogs([.. backlogs]), options.StoreTimeout);
    }

    private void Warn(Action<string>? onNotice)
    {
        // Records wait for one commit interval in any case.
        if (BehindMs > 2 * Config.LakeCommitMs && (IsOverdue || ExpiredLag > 0 || Hindrance is not null))
        {
            var effect = IsOverdue
                ? "retention and compaction no longer wait for it (tansu.lake.wait.ms)"
                : $"retention keeps {ExpiredLag} expired offsets for it";
            onNotice?.Invoke(
                $"the table of topic {Topic.Name} has been lagging for {BehindMs / 1000} s, and {effect}. "
                + $"{Hindrance ?? "See `tansu lake status`."}");
        }
    }
}
