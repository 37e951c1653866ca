using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using Microsoft.FSharp.Collections;
using Tansu.Adapters.Stores;
using Tansu.Broker.Core;
using Tansu.Broker.Fetching;
using Tansu.Broker.Network;
using Tansu.Broker.Requests;
using Tansu.Codec.Records;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Groups;
using Tansu.Engine.Reading;
using Tansu.Engine.Work;
using Tansu.Lake;
using Tansu.Lake.Writing;
using Tansu.Tool.Admin;
using Tansu.Tool.Terminal;
using Tansu.Web.Http;
using TopicCleanup = Tansu.Client.TopicCleanup;

namespace Tansu.Web.WebConsole;

/// <summary>Counts records and reads dead letters, with a user's ACLs. Kafka's protocol has no such requests.</summary>
/// <remarks>A count is of offsets, so it includes the gaps of compaction and the markers of transactions.</remarks>
internal sealed class ConsoleTopics(
    Cluster cluster, TopicDirectory directory, IAuthorizer authorizer, TimeProvider clock, ConnectionInfo user)
{
    /// <summary>The memory for a table's metadata and one group of its rows.</summary>
    private const long TableReadBytes = 16 << 20;

    private readonly RequestContext _context = new(user, 0, 0, null);

    /// <summary>Writes the record counts and the cleanup settings of topics that the user has just listed.</summary>
    public void WriteDetails(Utf8JsonWriter json, IEnumerable<string> names)
    {
        Topic[] topics = [.. names.Select(name => directory.Find(name)).OfType<Topic>()];
        json.WriteStartObject("records");

        // The offsets of internal topics have vast gaps.
        foreach (var topic in topics.Where(static topic => !InternalTopics.IsInternal(topic.Name)))
        {
            json.WriteNumber(topic.Name, CountOf(topic));
        }

        json.WriteEndObject();

        // The most common settings come first and list no topics, which keeps the response small.
        var groups = topics
            .GroupBy(topic => Allows(Operation.DescribeConfigs, topic.Name) ? CleanupOf(topic) : null)
            .OrderByDescending(static same => same.Count())
            .ToArray();
        json.WriteObjects("cleanups", groups, same =>
        {
            TopicCommands.WriteCleanup(json, same.Key);
            json.WriteStrings("topics", same == groups[0] ? [] : [.. same.Select(static topic => topic.Name)]);
        });
    }

    /// <summary>Writes what a change of one setting would do to a topic's records. Changes nothing.</summary>
    public async Task WritePlanAsync(HttpRequest request, Utf8JsonWriter json, CancellationToken cancellationToken)
    {
        var topic = await RequireTopicAsync(request.Required("topic"), Operation.AlterConfigs);
        var name = request.Required("name");
        var value = request.Parameter("value") is { } text ? Validate(name, text) : null;
        var defaults = cluster.Catalog.DefaultConfigs;
        var configs = Catalog.configsOf(cluster.Catalog, topic);
        var before = CleanupModule.ofConfigs(configs);
        var after = CleanupModule.ofConfigs(With(configs, name, value ?? defaults.TryFind(name)?.Value));
        json.WriteString("value", value);
        json.WriteNumber("deletes", await CountDeletedAsync(topic, before, after, cancellationToken));
        json.WriteNumber("records", CountOf(topic));
        json.WriteBoolean("compacts", after.Compacts && !before.Compacts);
        json.WriteString("seen", DigestOf(topic, configs));
    }

    /// <summary>Writes what deleting or emptying a topic would delete. Changes nothing.</summary>
    public async Task WriteDeletionPlanAsync(HttpRequest request, Utf8JsonWriter json)
    {
        var topic = await RequireTopicAsync(request.Required("topic"), Operation.Delete);
        Partition[] all = [.. Enumerable.Range(0, topic.PartitionCount).Select(index => PartitionOf(topic, index))];
        json.WriteNumber("records", all.Sum(static one => one.HighWatermark - one.LogStartOffset));
        json.WriteArray("ends", all, one => json.WriteNumberValue(one.HighWatermark));
        json.WriteBoolean("canEmpty", CleanupModule.ofConfigs(Catalog.configsOf(cluster.Catalog, topic)).Deletes);
        json.WriteString("seen", topic.Id.Value);
    }

    /// <summary>Returns the present <c>seen</c> of a plan for a setting, or else of a plan for a deletion.</summary>
    public async Task<string> SeenOfAsync(string name, bool isOfSetting)
    {
        var topic = await RequireTopicAsync(name, isOfSetting ? Operation.AlterConfigs : Operation.Delete);
        return isOfSetting ? DigestOf(topic, Catalog.configsOf(cluster.Catalog, topic)) : topic.Id.Value.ToString();
    }

    /// <summary>Writes recent dead letters of a topic's table. A reason may quote a record, so it needs Read.</summary>
    public async Task WriteDeadLettersAsync(string name, Utf8JsonWriter json, CancellationToken cancellationToken)
    {
        var topic = await RequireTopicAsync(name, Operation.Read);
        if (cluster.Lake is not { } lake
            || !Enum.TryParse<TableFormat>(LakeRules.formatOf(topic.Configs), ignoreCase: true, out var format)
            || LakeRules.reportOf(cluster.Catalog, topic).TableLake != lake.Files.Url)
        {
            throw new ConsoleException(ConsoleException.Refused, "the topic has no table in this broker's lake");
        }

        Workspace.Keep(Math.Min(cluster.Work.StepBytes, TableReadBytes), "Reading dead letters");
        var settings = new TableSettings(name, topic.Id.Value, format);
        try
        {
            var letters = await DeadLetterReason.ReadRecentAsync(lake.Files, settings, lake.Catalog, cancellationToken);
            json.WriteObjects("deadLetters", letters, letter =>
            {
                json.WriteNumber("partition", letter.Partition);
                json.WriteNumber("offset", letter.Offset);
                json.WriteString("reason", letter.Reason);
            });
        }
        catch (Exception failure) when (failure is LakeException or StoreException)
        {
            // The store's own words may name an access key.
            throw new ConsoleException(
                ConsoleException.Unavailable,
                failure is LakeException ? failure.Message : "the lake is temporarily unavailable: try again");
        }
    }

    private static string DigestOf(Topic topic, FSharpMap<string, string> configs)
    {
        var text = topic.Id.Value + string.Concat(configs.Select(static one => $"\n{one.Key}={one.Value}"));
        return Convert.ToHexString(SHA256.HashData(Encoding.UTF8.GetBytes(text)), 0, 16);
    }

    private static FSharpMap<string, string> With(FSharpMap<string, string> configs, string name, string? value) =>
        value is null ? configs.Remove(name) : configs.Add(name, value);

    private static string Validate(string name, string text)
    {
        var result = TopicConfig.validate(name, Units.configValue(name, text));
        var hint = name.EndsWith(".ms", StringComparison.Ordinal) ? ". Enter a duration such as 90s, 30m, 12h, 3d or 2w"
            : name.EndsWith(".bytes", StringComparison.Ordinal) ? ". Enter a size such as 512KiB, 100MB or 2GiB"
            : "";
        return result.IsOk ? result.ResultValue : throw new FormatException(result.ErrorValue.TrimEnd('.') + hint);
    }

    private static ConsoleException StoreAway() =>
        new(ConsoleException.Unavailable, "cannot read records because the store is unavailable: try again");

    private async Task<Topic> RequireTopicAsync(string name, Operation needed)
    {
        if (!Allows(Operation.Describe, name) || !Allows(needed, name))
        {
            throw new ConsoleException(
                ConsoleException.Refused, $"{user.Principal} needs ACLs for Describe and {needed} on the topic");
        }

        return !await directory.CatchUpCatalogAsync() || !await directory.CatchUpAsync(TimeSpan.Zero, cluster.Shards)
            ? throw StoreAway()
            : directory.Find(name)
                ?? throw new ConsoleException(ConsoleException.Refused, $"topic {name} does not exist");
    }

    private async Task<long> CountDeletedAsync(
        Topic topic, Cleanup before, Cleanup after, CancellationToken cancellationToken)
    {
        bool IsLower(long limit, long old) =>
            after.Deletes && limit >= 0 && (!before.Deletes || old < 0 || limit < old);

        var isShorter = IsLower(after.RetentionMs, before.RetentionMs);
        var nowMs = clock.NowMs();
        var count = 0L;
        if (isShorter || IsLower(after.RetentionBytes, before.RetentionBytes))
        {
            await cluster.Work.Lookups.ForEachAsync(
                Enumerable.Range(0, topic.PartitionCount), CountAsync, cancellationToken);
        }

        return count;

        async Task CountAsync(int index)
        {
            var partition = PartitionOf(topic, index);
            var start = ExpiryPlan.retentionOffset(after, nowMs, partition);
            try
            {
                // The state knows only whole chunks, and retention looks inside the first one that stays.
                if (isShorter && start < partition.HighWatermark && nowMs > after.RetentionMs)
                {
                    var lookup = new OffsetLookup(cluster.Work.Lookups, cluster.ShardOf(topic, index), partition);
                    var kept = await lookup.FirstAtOrAfterAsync(nowMs - after.RetentionMs, cancellationToken);
                    start = Math.Max(start, kept.Offset);
                }
            }
            catch (Exception failure) when (failure is StoreException or RecordFormatException)
            {
                throw StoreAway();
            }

            Interlocked.Add(ref count, start - partition.LogStartOffset);
        }
    }

    private TopicCleanup CleanupOf(Topic topic)
    {
        var cleanup = CleanupModule.ofConfigs(Catalog.configsOf(cluster.Catalog, topic));
        var policy = $"{(cleanup.Compacts ? "compact" : "")},{(cleanup.Deletes ? "delete" : "")}".Trim(',');
        return new(policy, cleanup.RetentionMs, cleanup.RetentionBytes);
    }

    private long CountOf(Topic topic) => Enumerable.Range(0, topic.PartitionCount)
        .Select(index => PartitionOf(topic, index))
        .Sum(static partition => partition.HighWatermark - partition.LogStartOffset);

    private Partition PartitionOf(Topic topic, int index) =>
        cluster.ShardOf(topic, index).Partition(new TopicPartition(topic.Id, index));

    private bool Allows(Operation operation, string topic) =>
        authorizer.Allows(_context, operation, ResourceType.Topic, topic);
}
