using System.Globalization;
using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.Codec;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Tool.Admin;
using Tansu.Tool.Operations;
using Tansu.Tool.Terminal;
using static Tansu.Tool.Terminal.ChangePlan;
using static Tansu.Tool.Terminal.HistoryText;
using static Tansu.Tool.Terminal.ValueText;
using ConfigChange = Tansu.CommandLine.ConfigChange;
using ConfigOwner = Tansu.CommandLine.ConfigOwner;

namespace Tansu.Tool;

/// <summary>
/// Finds out which changes of a command cannot be undone. Sends only requests that change nothing, also in a broker of
/// an older version. A request that the broker refuses never keeps a command from running.
/// </summary>
internal sealed class Consequences(KafkaClient client, CancellationToken cancellationToken)
{
    private readonly KafkaAdmin _admin = new(client);
    private readonly OperationClient _operations = new(client);

    /// <summary>Whether a task only shows a plan of its own.</summary>
    public static bool IsDryRun(ClientTask task) => AwaitsExecute(task) || task
        is ClientTask.UpgradeCluster { dryRun: true }
        or ClientTask.ApplyFile { execute: false }
        or ClientTask.OnHistory { Item: HistoryTask.UndeleteTopic { execute: false } }
        or ClientTask.OnHistory { Item: HistoryTask.RestoreTopic { execute: false } }
        or ClientTask.OnHistory { Item: HistoryTask.SwitchToStandby { execute: false } }
        or ClientTask.OnHistory { Item: HistoryTask.DetachFromStandby { execute: false } }
        or ClientTask.AddShards { dryRun: true };

    /// <summary>Whether a task plans a loss. With `--execute` it will not ask, so its plan must warn.</summary>
    public static bool AwaitsExecute(ClientTask task) => task
        is ClientTask.OnHistory { Item: HistoryTask.SetHistoryLength { execute: false } }
        or ClientTask.OnTopics { Item: TopicTask.DeleteRecordsBefore { execute: false } }
        or ClientTask.OnGroups { Item: GroupTask.ResetOffsets { execute: false } };

    /// <summary>The plan of a task that needs no broker; null for a harmless task.</summary>
    public static ChangePlan? WithoutCluster(ClientTask task) => task switch
    {
        ClientTask.OnProfiles { task: ProfileTask.DeleteProfile delete } =>
            new($"delete profile {delete.name}", "Its saved addresses and passwords will be lost."),
        ClientTask.OnSchemas { Item: SchemaTask.DeleteSubjects delete } => new(
            $"delete {(delete.version == 0 ? "" : $"version {delete.version} of ")}{Named("subject", delete.subjects)}",
            delete.permanently ? ["Records with the ids of these schemas can no longer be read."] : []),
        _ => null,
    };

    /// <summary>The plan of a task; null for a harmless task.</summary>
    /// <exception cref="KafkaClientException">No broker answers.</exception>
    public async Task<ChangePlan?> OfAsync(ClientTask task) => task switch
    {
        { IsEraseDeleted: true } => await EraseCommand.PlanAsync(_operations, cancellationToken),
        ClientTask.UpgradeCluster => await OfUpgradeAsync(),
        ClientTask.AddShards add => new($"add shards: {add.count}", "Shards cannot be removed."),
        ClientTask.OnHistory { Item: HistoryTask.SetHistoryLength set } => await OfHistoryAsync(set.lengthMs),
        ClientTask.OnTopics { Item: TopicTask.AlterTopics alter } => await OfAlterAsync(alter),
        ClientTask.OnTopics { Item: TopicTask.DeleteTopics delete } => await OfDeleteAsync(delete.topics),
        ClientTask.OnTopics { Item: TopicTask.DeleteRecordsBefore delete } => await UnlessKeptAsync(
            $"delete records of {Named("topic", [.. delete.topics.Select(static one => one.Topic)])}", "the records"),
        ClientTask.DeleteKeys { keys: var keys } =>
            await UnlessKeptAsync($"delete {Named("key", keys.WantedKeys)} of topic {keys.KeyTopic}", "the values"),
        ClientTask.OnGroups { Item: GroupTask.DeleteGroups delete } =>
            await UnlessKeptAsync($"delete {Named("group", delete.groups)}", "the committed offsets"),
        ClientTask.OnGroups { Item: GroupTask.DeleteOffsets delete } =>
            await UnlessKeptAsync($"delete offsets of group {delete.group}", "the committed offsets"),
        ClientTask.OnGroups { Item: GroupTask.ResetOffsets reset } =>
            await UnlessKeptAsync($"reset the offsets of {Named("group", reset.groups)}", "the current offsets"),
        ClientTask.OnTransactions { Item: TransactionTask.AbortTransactions abort } => new(
            $"abort {Named("transaction", abort.transactionalIds)}",
            "Its records and offsets are discarded, and its producer is fenced."),
        ClientTask.OnConfigs { Item: ConfigTask.SetConfigs set } => await OfConfigsAsync(set),
        ClientTask.OnUsers { Item: UserTask.DeleteUsers delete } => new(
            $"delete {Named("user", delete.names)}", "To recreate a user, you must set the password again."),
        ClientTask.OnAcls { Item: AclTask.DeleteAcls delete } => await OfAclsAsync(delete.Item),
        _ => null,
    };

    private static string Named(string kind, string[] names) =>
        $"{kind}{(names.Length > 1 ? "s" : "")} {Listed(names)}";

    private static string Described(ConfigChange[] changes) => Listed(
        Array.ConvertAll(changes, static one => one.Value is null ? $"the default of {one.Name}" : one.Name));

    /// <summary>Whether a new value of a configuration may delete records that the present value keeps.</summary>
    private static bool KeepsLess(string name, string? present, string? wanted)
    {
        static long Limit(string? text) =>
            long.TryParse(text, CultureInfo.InvariantCulture, out var limit) && limit >= 0 ? limit : long.MaxValue;
        static string[] Policies(string? text) =>
            text?.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries) ?? [];
        return name.EndsWith("cleanup.policy", StringComparison.Ordinal)
            ? Policies(wanted).Except(Policies(present)).Any()
            : Limit(wanted) < Limit(present);
    }

    private async Task<BrokerFeatures[]> FeaturesAsync(bool ofAllBrokers)
    {
        var metadata = await client.RetryAsync(token => client.MetadataAsync([], token), cancellationToken);
        var found = new List<BrokerFeatures>();
        foreach (var id in metadata.Nodes.Keys.TakeWhile(_ => ofAllBrokers || found.Count == 0))
        {
            try
            {
                found.Add(await _admin.FeaturesAsync(id, cancellationToken));
            }
            catch (KafkaClientException)
            {
                // A killed broker is still listed for a while.
            }
        }

        return [.. found];
    }

    private async Task<ChangePlan?> OfUpgradeAsync() =>
        UpgradeCommand.LevelsOf(await FeaturesAsync(ofAllBrokers: true)) is var (level, highest) && level < highest
            ? new(
                $"raise the format level from {level} to {highest}",
                "Tansu versions that do not support this level can no longer open the store.")
            : null;

    private async Task<ChangePlan?> OfHistoryAsync(long? lengthMs) =>
        await UnlessRefusedAsync(_operations.RunAsync(new SetHistoryLength(lengthMs, false), cancellationToken))
            is { } change && change.LengthMs < change.Previous.LengthMs
            ? new(
                $"shorten the recovery window from {Length(change.Previous.LengthMs)} to {Length(change.LengthMs)}",
                $"Nothing from before {Moment(change.OldestMs)} can be recovered.")
            : null;

    /// <summary>The plan of a change that only the history of a Tansu cluster can undo.</summary>
    private async Task<ChangePlan> UnlessKeptAsync(string action, string lost)
    {
        long? lengthMs = await FeaturesAsync(ofAllBrokers: false) is [{ FormatLevel: 0 }]
            ? 0
            : (await UnlessRefusedAsync(_operations.RunAsync(new ReadHistoryLength(), cancellationToken)))?.LengthMs;
        return lengthMs switch
        {
            null => new(action, $"The broker does not report whether {lost} can be recovered."),
            0 => new(action, $"The cluster has no recovery window, so {lost} cannot be recovered."),
            _ => new(action) { Notes = [$"You can recover {lost} for {Length(lengthMs.Value)}."] },
        };
    }

    /// <summary>The number of partitions of each topic that exists, as far as the client may know.</summary>
    private async Task<Dictionary<string, int>> PartitionsAsync(string[] topics)
    {
        var counts = new Dictionary<string, int>(StringComparer.Ordinal);
        foreach (var some in RequestBatches.Of(topics))
        {
            var metadata = await client.RetryAsync(token => client.MetadataAsync(some, token), cancellationToken);
            foreach (var (name, topic) in metadata.Topics)
            {
                if (topic.ErrorCode != ErrorCode.UnknownTopicOrPartition)
                {
                    counts[name] = topic.Partitions.Length;
                }
            }
        }

        return counts;
    }

    /// <summary>The plan of deleting topics by their exact names.</summary>
    private async Task<ChangePlan> OfDeleteAsync(string[] topics) =>
        Array.FindAll(topics, (await PartitionsAsync(topics)).ContainsKey) is { Length: > 0 } found
            ? await UnlessKeptAsync($"delete {Named("topic", found)}", "the records")
            : new("delete nothing") { Notes = [$"There is no {Named("topic", topics)}."] };

    private async Task<ChangePlan> OfAlterAsync(TopicTask.AlterTopics alter)
    {
        var losses = new List<string>();
        var counts = await PartitionsAsync(alter.topics);
        var reads = client.PipelineAsync(counts.Keys, one => LossesAsync(ConfigResourceType.Topic, one, alter.configs));
        await foreach (var (topic, ofConfigs) in reads)
        {
            var count = counts[topic];
            if (alter.adds || count < alter.partitions)
            {
                losses.Add(
                    $"Topic {topic} has {count} partitions. Partitions cannot be removed, and keys will map to "
                    + "different partitions.");
            }

            losses.AddRange(await ofConfigs);
        }

        var more = alter.adds ? " more" : "";
        string[] changes =
        [
            .. alter.partitions > 0 ? [$"{alter.partitions}{more} partitions"] : Array.Empty<string>(),
            .. alter.configs.Length > 0 ? [Described(alter.configs)] : Array.Empty<string>(),
        ];
        return new($"give {Named("topic", alter.topics)} {string.Join(" and ", changes)}", [.. losses.Distinct()]);
    }

    private async Task<ChangePlan> OfConfigsAsync(ConfigTask.SetConfigs set) => new(
        $"set {Described(set.changes)}",
        set.owner switch
        {
            ConfigOwner.OfTopic topic => await LossesAsync(ConfigResourceType.Topic, topic.name, set.changes),
            { IsOfAllBrokers: true } => await LossesAsync(ConfigResourceType.Broker, "", set.changes),
            _ => [],
        });

    /// <summary>The losses by configurations that keep fewer records, or fewer rows of a table.</summary>
    private async Task<string[]> LossesAsync(ConfigResourceType resource, string owner, ConfigChange[] changes)
    {
        const string OfRows = "tansu.lake.retention.ms";
        changes = Array.FindAll(changes, static one => one.Name is OfRows
            or "retention.ms" or "retention.bytes" or "cleanup.policy"
            or "log.retention.ms" or "log.retention.bytes" or "log.cleanup.policy");
        var present = changes.Length == 0 ? []
            : await UnlessRefusedAsync(_admin.DescribeConfigsAsync(resource, owner, cancellationToken)) ?? [];
        var losses = new List<string>();
        foreach (var change in changes)
        {
            // The second synonym is the value that applies without the owner's own.
            var config = Array.Find(present, one => one.Name == change.Name);
            var wanted = change.Value ?? config?.Synonyms.ElementAtOrDefault(1)?.Value;
            if (KeepsLess(change.Name, config?.Value, wanted))
            {
                losses.AddRange(change.Name == OfRows
                    ? [$"The table's rows are deleted by {OfRows}={wanted}."]
                    : (await UnlessKeptAsync("", $"the records that {change.Name}={wanted} deletes")).Losses);
            }
        }

        return [.. losses];
    }

    private async Task<ChangePlan> OfAclsAsync(AclChoice choice)
    {
        Task<Acl[]?> FindAsync(AclChoice some) =>
            UnlessRefusedAsync(AclCommands.FindDeletedAsync(_admin, some, cancellationToken));
        return await FindAsync(choice) switch
        {
            null => new("delete the matching ACLs", "The broker does not let this user list them."),
            [] => new("delete nothing") { Notes = ["No ACL matches."] },
            var acls => new(
                (await FindAsync(new([], [], [], false, false)))?.Length == acls.Length
                    ? "delete the last ACLs, which opens the cluster to all clients unless it is otherwise secured"
                    : "delete these ACLs",
                Array.ConvertAll(acls, AclCommands.Describe)),
        };
    }
}
