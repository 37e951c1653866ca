using Tansu.Broker.Requests;
using Tansu.Domain.Schemas;

namespace Tansu.Broker.Access;

/// <summary>
/// Authorizes settings that name a subject or another topic, which the broker then uses without an ACL. Only new values
/// are checked, so that a setting made by an administrator blocks no other change.
/// </summary>
internal static class NamedResources
{
    private const string DeadLetterTopic = "errors.deadletterqueue.topic.name";

    /// <summary>Returns the reason why a client may not give a topic these settings; null if it may.</summary>
    public static string? DenyTopicSettings(
        this BrokerAccess broker,
        RequestContext context,
        string topic,
        IEnumerable<KeyValuePair<string, string>> settings,
        IReadOnlyDictionary<string, string>? stored = null)
    {
        foreach (var (name, value) in NewValues(settings, stored))
        {
            if (name is "tansu.key.schema.subject" or "tansu.value.schema.subject"
                && SubjectName.qualify("", value) is var subject
                && SubjectName.topicOf(subject) is var owner && owner != topic
                && !broker.MayReadSubject(context, subject))
            {
                return $"{name} names the subject {subject}, which needs an ACL for Describe on the topic {owner}.";
            }
        }

        return null;
    }

    /// <summary>Returns the reason why a client may not give a group these settings; null if it may.</summary>
    /// <remarks>Read is enough, since a group's members often only read their dead letters.</remarks>
    public static string? DenyGroupSettings(
        this BrokerAccess broker,
        RequestContext context,
        IEnumerable<KeyValuePair<string, string>> settings,
        IReadOnlyDictionary<string, string> stored)
    {
        foreach (var (name, topic) in NewValues(settings, stored))
        {
            if (name == DeadLetterTopic && !broker.MayUseTopic(context, topic))
            {
                return $"{name} needs an ACL for Read, Write or AlterConfigs on the topic {topic}.";
            }
        }

        return null;
    }

    private static IEnumerable<(string Name, string Value)> NewValues(
        IEnumerable<KeyValuePair<string, string>> settings, IReadOnlyDictionary<string, string>? stored) =>
        from setting in settings
        let value = setting.Value?.Trim()
        where !string.IsNullOrEmpty(value) && value != stored?.GetValueOrDefault(setting.Key)?.Trim()
        select (setting.Key, value);
}
