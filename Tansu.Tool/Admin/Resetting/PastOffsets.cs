using Tansu.Client;
using Tansu.Client.Operations;
using Tansu.CommandLine;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Admin;

/// <summary>Finds the offsets for `tansu group reset-offsets --at`, and says which ones it leaves out.</summary>
internal sealed class PastOffsets(KafkaClient client, CommandOutput output)
{
    /// <summary>Asks the broker, and tells its progress.</summary>
    public OperationClient Operations { get; init; } = new(client) { OnStep = HistoryText.Progress(output) };

    /// <summary>Finds the offsets that a group had at a moment, and whether it was a share group.</summary>
    /// <param name="group">The group.</param>
    /// <param name="topics">The wanted partitions; empty for those of all topics that are still the same.</param>
    /// <param name="momentMs">The moment, in milliseconds since 1970.</param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    public async Task<(Dictionary<TopicPartition, long> Offsets, bool IsShare)> FindAsync(
        string group, TopicScope[] topics, long momentMs, CancellationToken cancellationToken)
    {
        var named = topics.Length == 0
            ? null
            : await new PositionLookup(client).PartitionsOfAsync(topics, cancellationToken);
        var past = await Operations.RunAsync(new ReadPastOffsets(group, momentMs), cancellationToken);
        past = Array.FindAll(past, one => named?.Contains(new(one.Topic, one.Partition)) != false);
        var others = past.Where(static one => !one.IsSameTopic).Select(static one => one.Topic);
        foreach (var topic in others.Distinct())
        {
            output.Notice($"group {group}: topic {topic} has been deleted since that time. "
                + (named is null
                    ? "It is skipped. If it was undeleted, specify it with --topic."
                    : "The offsets are valid only if it was undeleted or restored."));
        }

        var offsets = past.Where(one => one.IsSameTopic || named is not null)
            .ToDictionary(static one => new TopicPartition(one.Topic, one.Partition), static one => one.Offset);
        if (offsets.Count > 0 && named?.Count - offsets.Count is > 0 and var missing)
        {
            output.Notice(
                $"group {group}: partitions without a committed offset at that time are unchanged: {missing}");
        }

        return (offsets, past is [{ IsShare: true }, ..]);
    }
}
