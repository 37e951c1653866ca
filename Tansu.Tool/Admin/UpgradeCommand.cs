using System.Text.Json;
using Tansu.Client;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Admin;

/// <summary>
/// Runs `tansu cluster upgrade`, which raises the format level to the highest that a broker supports, and
/// `tansu cluster add-shards`.
/// </summary>
internal sealed class UpgradeCommand(KafkaClient client, CommandOutput output)
{
    private readonly KafkaAdmin _admin = new(client);

    /// <summary>
    /// The cluster's format level, and the highest that a broker supports; zeros if no broker has levels.
    /// </summary>
    public static (int Level, int Highest) LevelsOf(BrokerFeatures[] brokers) =>
        (brokers.DefaultIfEmpty().Max(static one => one.FormatLevel), brokers.DefaultIfEmpty().Max(static one => one.HighestFormatLevel));

    /// <summary>Writes a line about an upgrade from this level, and its gains below it.</summary>
    public static void WriteWithGains(CommandOutput output, string line, int level)
    {
        var gains = FormatLevel.gainsAbove(level);
        output.Line(gains.Length > 0 ? $"{line}, which enables:" : line);
        Array.ForEach(gains, gain => output.Line($"  - {gain}"));
    }

    /// <summary>Runs the task.</summary>
    /// <exception cref="KafkaClientException">The cluster cannot be upgraded, or has refused.</exception>
    public async Task RunAsync(ClientTask.UpgradeCluster task, CancellationToken cancellationToken)
    {
        var brokers = await AskBrokersAsync(cancellationToken);
        var (level, highest) = LevelsOf([.. brokers.Values]);
        if (highest == 0)
        {
            throw new KafkaClientException("only Tansu has format levels, and no broker runs it", isRetriable: false);
        }

        int[] older = [.. brokers.Where(broker => broker.Value.HighestFormatLevel < highest).Select(static broker => broker.Key)];
        if (older.Length > 0 && level < highest && !task.force)
        {
            throw new KafkaClientException(
                $"broker {string.Join(", ", older)} cannot read format level {highest} and would exit: restart it with "
                + "the newer version first, or use --force",
                isRetriable: false);
        }

        // Ask also if the level is reached, so that an upgrade that was cut short is finished.
        await _admin.RaiseFeatureAsync(
            brokers.First(broker => broker.Value.HighestFormatLevel == highest).Key, BrokerFeatures.FormatLevelName, highest, task.dryRun, cancellationToken);
        var line = level == highest
            ? $"the format level is {level}, the highest that the brokers support"
            : $"{(task.dryRun ? "would raise" : "raised")} the format level from {level} to {highest}";
        WriteWithGains(output, line, level);
        output.Document(json =>
        {
            json.WriteBoolean("executed", !task.dryRun);
            json.WriteNumber("previousFormatLevel", level);
            json.WriteFormatLevel(task.dryRun ? level : highest, highest);
        });
    }

    /// <summary>Adds shards. The request names the new total, so that a repeated request adds no more.</summary>
    /// <exception cref="KafkaClientException">The cluster has no shards, or has refused.</exception>
    public async Task RunAsync(ClientTask.AddShards task, CancellationToken cancellationToken)
    {
        var brokers = await AskBrokersAsync(cancellationToken);
        var (nodeId, features) = brokers.DefaultIfEmpty().MaxBy(static broker => broker.Value.ShardCount);
        if (features.ShardCount == 0)
        {
            throw new KafkaClientException("only Tansu can add shards, and no broker runs it", isRetriable: false);
        }

        var total = features.ShardCount + task.count;
        await _admin.RaiseFeatureAsync(nodeId, BrokerFeatures.ShardCountName, total, task.dryRun, cancellationToken);
        output.Line($"{(task.dryRun ? "would raise" : "raised")} the number of shards from {features.ShardCount} to {total}; "
            + "new topics and new partitions use the new shards");
        output.Document(json =>
        {
            json.WriteBoolean("executed", !task.dryRun);
            json.WriteNumber("previousShards", features.ShardCount);
            json.WriteNumber("shards", task.dryRun ? features.ShardCount : total);
        });
    }

    /// <summary>
    /// Asks each broker for its features. A killed broker is still listed for a while, and is left out.
    /// </summary>
    private async Task<SortedDictionary<int, BrokerFeatures>> AskBrokersAsync(CancellationToken cancellationToken)
    {
        var metadata = await client.RetryAsync(token => client.MetadataAsync([], token), cancellationToken);
        var brokers = new SortedDictionary<int, BrokerFeatures>();
        foreach (var id in metadata.Nodes.Keys)
        {
            try
            {
                brokers[id] = await _admin.FeaturesAsync(id, cancellationToken);
            }
            catch (KafkaClientException failure) when (metadata.Nodes.Count > 1)
            {
                output.Notice($"broker {id} did not report its version: {failure.Message}");
            }
        }

        return brokers;
    }
}

/// <summary>Writes a cluster's format level for the tool and the console.</summary>
internal static class FormatLevelJson
{
    /// <summary>Writes the level, the highest one, and the gains of an upgrade. The levels are null for 0.</summary>
    public static void WriteFormatLevel(this Utf8JsonWriter json, int level, int highest)
    {
        json.WriteNumberOrNull("formatLevel", level > 0 ? level : null);
        json.WriteNumberOrNull("highestFormatLevel", level > 0 ? highest : null);
        json.WriteStrings("upgradeBrings", level < highest ? FormatLevel.gainsAbove(level) : []);
    }
}
