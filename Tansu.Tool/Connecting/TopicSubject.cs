using Tansu.Client;
using Tansu.Codec;

namespace Tansu.Tool.Connecting;

/// <summary>The subject of a topic's keys or values.</summary>
/// <param name="Name">The subject that the topic's configuration names, or else the usual one.</param>
/// <param name="IsUnframed">Whether the topic requires data without a schema id.</param>
internal sealed record TopicSubject(string Name, bool IsUnframed)
{
    /// <summary>Reads a topic's configuration. Clients need no ACL for that, so a refusal gives the defaults.</summary>
    /// <exception cref="KafkaClientException">No broker responds.</exception>
    public static async Task<TopicSubject> ReadAsync(
        KafkaAdmin admin, string topic, bool isKey, CancellationToken cancellationToken)
    {
        var part = isKey ? "key" : "value";
        try
        {
            var configs = await admin.DescribeConfigsAsync(ConfigResourceType.Topic, topic, cancellationToken);
            string? ValueOf(string name) => Array.Find(configs, config => config.Name == name)?.Value;
            if (ValueOf($"tansu.{part}.schema.subject") is { Length: > 0 } subject)
            {
                return new(subject, IsUnframed: ValueOf($"confluent.{part}.schema.validation") != "true");
            }
        }
        catch (KafkaClientException refused) when (refused.Error is not null)
        {
            // The topic is protected, or does not exist yet.
        }

        return new($"{topic}-{part}", IsUnframed: false);
    }
}
