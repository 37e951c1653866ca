using Tansu.Client;
using Tansu.Codec;

namespace Tansu.Tool.Connecting;

/// <summary>The subject of a topic's keys or values.</summary>
/// <param name="Name">The subject that the topic's configuration names, or else the usual one.</param>
/// <param name="IsUnframed">Whether the topic requires data without a schema id.</param>
internal sealed record TopicSubject(string Name, bool IsUnframed)
{
    /// <summary>The Protobuf message of data without an id; empty if the topic specifies none.</summary>
    public string Message { get; private init; } = "";

    /// <summary>Whether the topic requires data with a schema id.</summary>
    public bool RequiresIds { get; private init; }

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
            var subject = ValueOf($"tansu.{part}.schema.subject") is { Length: > 0 } given ? given : null;
            var requiresIds = ValueOf($"confluent.{part}.schema.validation") == "true";
            return new(subject ?? $"{topic}-{part}", IsUnframed: subject is not null && !requiresIds)
            {
                Message = ValueOf($"tansu.{part}.schema.message") ?? "",
                RequiresIds = requiresIds,
            };
        }
        catch (KafkaClientException refused) when (refused.Error is not null)
        {
            // The topic is protected, or does not exist yet.
            return new($"{topic}-{part}", IsUnframed: false);
        }
    }
}
