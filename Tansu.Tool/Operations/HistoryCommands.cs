using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.CommandLine;
using Tansu.Tool.Terminal;
using static Tansu.Tool.Terminal.HistoryText;
using static Tansu.Tool.Terminal.ValueText;

namespace Tansu.Tool.Operations;

/// <summary>Runs `tansu cluster set-history`, `topic list --deleted`, `topic undelete` and `topic restore`.</summary>
internal sealed class HistoryCommands(KafkaClient client, CommandOutput output)
{
    /// <summary>The names of this many topics fit into one string of a request.</summary>
    private const int MaxMeasured = 100;

    private readonly OperationClient _operations = new(client) { OnStep = Progress(output) };

    /// <summary>Runs a task.</summary>
    /// <exception cref="KafkaClientException">The broker refuses, or has failed.</exception>
    public Task RunAsync(HistoryTask task, CancellationToken cancellationToken) => task switch
    {
        HistoryTask.SetHistoryLength set => SetLengthAsync(set.lengthMs, set.execute, cancellationToken),
        HistoryTask.ListDeletedTopics list => ListDeletedAsync(list.patterns, cancellationToken),
        HistoryTask.UndeleteTopic one => RestoreAsync(OperationOf(one), one.topic, null, cancellationToken),
        HistoryTask.RestoreTopic one => RestoreAsync(OperationOf(one), one.topic, one.time, cancellationToken),
        _ => throw new ArgumentOutOfRangeException(nameof(task)),
    };

    private static ClusterOperation<RestoredTopicReport> OperationOf(HistoryTask.UndeleteTopic task) => task.id is null
        ? new RestoreTopic(task.topic, task.newName, null, task.execute)
        : new UndeleteById(task.topic, task.newName, task.id, task.execute);

    private ClusterOperation<RestoredTopicReport> OperationOf(HistoryTask.RestoreTopic task)
    {
        var momentMs = task.time.MomentMs(client.Options.TimeProvider);
        return task.withOffsets
            ? new RestoreTopic(task.topic, task.newName, momentMs, task.execute)
            : new RestoreRecords(task.topic, task.newName, momentMs, task.execute);
    }

    private async Task SetLengthAsync(long? lengthMs, bool execute, CancellationToken cancellationToken)
    {
        var change = await _operations.RunAsync(new SetHistoryLength(lengthMs, execute), cancellationToken);
        var (previous, isShorter) = (change.Previous, change.LengthMs < change.Previous.LengthMs);
        output.Line($"{(execute ? "Set" : "Would set")} the recovery window to {Length(change.WantedMs)}"
            + (lengthMs is null ? ", the default" : "")
            + $". It {(execute ? "was" : "is")} {Length(previous.LengthMs)}.");
        if (change.LengthMs < change.WantedMs)
        {
            output.Line(
                $"The broker's --erase-within allows only {Length(change.LengthMs)}. Raise or unset it.");
        }

        if (change.OldestMs > previous.OldestMs)
        {
            output.Line(
                $"This permanently discards the recovery points from {Moment(previous.OldestMs)} to "
                + $"{Moment(change.OldestMs)}.");
        }

        if (change.LengthMs == 0)
        {
            output.Line("Without a recovery window, no deletion can be undone.");
        }
        else if (isShorter)
        {
            output.Line($"A mistake can then be undone only within {Length(change.LengthMs)}.");
        }
        else if (change.LengthMs > previous.LengthMs)
        {
            output.Line($"The recovery window grows gradually, starting from {Moment(previous.OldestMs)}. Deleted "
                + $"records stay in the store {Length(change.LengthMs - previous.LengthMs)} longer, unless you run "
                + "`tansu erase`.");
        }

        var differs = change.WantedMs != previous.WantedMs || previous.IsDefault != (lengthMs is null);
        End(change, execute, "--execute", differs);
    }

    private async Task ListDeletedAsync(string[] patterns, CancellationToken cancellationToken)
    {
        var topics = await ListAsync(patterns.Length == 0 ? "" : null);
        if (patterns.Length > 0 && topics.Length > 0)
        {
            topics = await ListAsync(string.Join(',', topics.Take(MaxMeasured).Select(static topic => topic.Name)));
        }

        var table = new TextTable("TOPIC", "PARTITIONS", "ID", "DELETED", "OFFSETS", "SIZE");
        Array.ForEach(topics, topic => table.Add(
            topic.Name,
            Number(topic.Partitions),
            topic.Id,
            Moment(topic.DeletedAtMs),
            topic.Offsets is { } offsets ? Number(offsets) : null,
            SizeOf(topic.Bytes)));
        output.Table(table);
        output.Document(json => json.WriteReport("topics", topics));

        async Task<DeletedTopicReport[]> ListAsync(string? sizesOf) => Array.FindAll(
            await _operations.RunAsync(new ListDeletedTopics { SizesOf = sizesOf }, cancellationToken),
            topic => patterns.Length == 0 || Array.Exists(patterns, pattern => Fits(pattern, topic.Name)));
    }

    private async Task RestoreAsync(
        ClusterOperation<RestoredTopicReport> operation, string source, PastTime? time, CancellationToken token)
    {
        var topic = await _operations.RunAsync(operation, token);
        var (name, execute) = (topic.Name, operation.Changes);
        output.Line($"{(execute ? "Restored" : "Would restore")} topic {source}"
            + (name == source ? ", " : $" as {name}, ")
            + (time is null ? $"which was deleted at {Moment(topic.MomentMs)}:" : $"as of {Moment(topic.MomentMs)}:"));
        output.Line($"  partitions {topic.Partitions}, offsets {topic.Offsets}, size {SizeOf(topic.Bytes)}, "
            + $"of which {SizeOf(topic.CopiedBytes)} {(execute ? "were" : "are")} copied");
        output.Line($"  configs: {Listed([.. topic.Configs.Select(static config => $"{config.Key}={config.Value}")])}");
        output.Line($"  groups with committed offsets: {Listed(topic.Groups)}");
        output.Line(topic.Configs.GetValueOrDefault("retention.ms") == "-1"
            && topic.Configs.GetValueOrDefault("retention.bytes") == "-1"
                ? "The topic has a new id, and keeps its records until you delete it or set a retention."
                : "The topic has a new id, and its retention applies immediately.");
        Array.ForEach(topic.Warnings, warning => output.Line($"Warning: {warning}"));
        if (time is not null && name != source && topic.Groups.Length > 0)
        {
            output.Notice($"these groups have a lag in {name} until they read it, which can raise alerts; for a copy "
                + "that they will not read, use --without-offsets");
        }

        End(topic, execute, time is { IsTimeAgo: true } ? $"--at {Moment(topic.MomentMs + 1)} --execute" : "--execute");

        static string Listed(string[] items) => items.Length == 0 ? "none" : string.Join(", ", items);
    }

    private void End(object report, bool execute, string flags, bool changesAnything = true)
    {
        if (!execute)
        {
            output.EndPlan($"Nothing was changed. To apply, rerun with {flags}.", changesAnything);
        }

        output.Document(json => json.WriteChange(execute, report));
    }
}
