using System.Globalization;
using Microsoft.FSharp.Collections;
using Tansu.Adapters.Threads;
using Tansu.Domain;

namespace Tansu.Host.KafkaConfig;

/// <summary>Translates <c>KAFKA_CREATE_TOPICS</c>, a list of name:partitions:replicas[:cleanup.policy].</summary>
internal static class TopicImport
{
    /// <summary>Returns the topics.</summary>
    /// <exception cref="KafkaConfigException">An item has another form.</exception>
    public static NewTopic[] Translate(KafkaSettings settings)
    {
        var separator = settings.Use("create.topics.separator")?.Value ?? ",";
        if (settings.Use("create.topics") is not { } list)
        {
            return [];
        }

        const StringSplitOptions Trimmed = StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries;
        var items = list.Value.Trim('"', '\'').Split([separator, "\n"], Trimmed);
        return [.. items.Select(item => Parse(item.Split(':'), list)).DistinctBy(static topic => topic.Name)];
    }

    private static NewTopic Parse(string[] parts, KafkaSetting list)
    {
        if (parts.Length > 4 || TopicName.validate(parts[0]).IsError)
        {
            throw Malformed();
        }

        var configs = MapModule.Empty<string, string>();
        configs = parts is [_, _, _, { Length: > 0 } policy] ? configs.Add("cleanup.policy", policy) : configs;
        return new(parts[0], TopicId.NewTopicId(RandomGuid.Next()), CountAt(1), CountAt(2), configs);

        int CountAt(int index) => index >= parts.Length ? 1
            : int.TryParse(parts[index], CultureInfo.InvariantCulture, out var count) && count > 0 ? count
            : throw Malformed();

        KafkaConfigException Malformed() =>
            list.Error($"expected name:partitions:replicas[:cleanup.policy], not '{string.Join(':', parts)}'");
    }
}
