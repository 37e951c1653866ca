using Tansu.Client;
using Tansu.Codec;

namespace Tansu.Tool.Records;

/// <summary>The settings of a topic that decide whether it accepts and keeps a record.</summary>
/// <param name="MaxMessageBytes">The largest batch.</param>
/// <param name="RetentionMs">The age of a producer's timestamp at which a record expires; null if unknown.</param>
internal sealed record TopicLimits(int MaxMessageBytes, long? RetentionMs)
{
    /// <summary>The limits for a producer that may not read configurations. Only the broker checks sizes.</summary>
    public static TopicLimits Unknown { get; } = new(int.MaxValue, null);

    /// <summary>Whether the topic is known to be compacted.</summary>
    public bool IsCompacted { get; private init; }

    /// <summary>Whether the topic is compacted, or the user may not know.</summary>
    public bool MayBeCompacted => IsCompacted || this == Unknown;

    /// <summary>Reads a topic's limits.</summary>
    public static async Task<TopicLimits> ReadAsync(KafkaClient client, string topic, CancellationToken token)
    {
        try
        {
            var configs = await new KafkaAdmin(client).DescribeConfigsAsync(ConfigResourceType.Topic, topic, token);
            string? ValueOf(string name) => Array.Find(configs, config => config.Name == name)?.Value;
            var expires = ValueOf("cleanup.policy")?.Contains("delete", StringComparison.Ordinal) == true
                && ValueOf("message.timestamp.type") != "LogAppendTime";
            return new(
                int.TryParse(ValueOf("max.message.bytes"), out var bytes) ? bytes : int.MaxValue,
                expires && long.TryParse(ValueOf("retention.ms"), out var ms) && ms >= 0 ? ms : long.MaxValue)
            {
                IsCompacted = ValueOf("cleanup.policy")?.Contains("compact", StringComparison.Ordinal) == true,
            };
        }
        catch (KafkaClientException)
        {
            return Unknown;
        }
    }
}
