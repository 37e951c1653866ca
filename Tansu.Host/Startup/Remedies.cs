using System.Globalization;
using Tansu.Domain;
using static Tansu.Codec.Text.ShellWords;

namespace Tansu.Host.Startup;

/// <summary>Writes the commands that resolve a difference between startup settings and the cluster.</summary>
internal static class Remedies
{
    /// <summary>The commands that create and delete a topic.</summary>
    public static (string Apply, string Revert) Of(TopicSpec topic) => (
        $"tansu topic create {topic.SpecName}"
            + (topic.SpecPartitions > 0 ? $" --partitions {topic.SpecPartitions}" : "")
            + (topic.SpecReplicas > 0 ? $" --replication-factor {topic.SpecReplicas}" : "")
            + string.Concat(topic.SpecConfigs.Select(static one => " --config " + Quote($"{one.Key}={one.Value}"))),
        $"tansu topic delete {topic.SpecName} --execute");

    /// <summary>The commands that create and delete an ACL.</summary>
    public static (string Apply, string Revert) Of(Acl acl)
    {
        var name = Quote(acl.Resource.Name);
        var resource = acl.Resource.Type switch
        {
            ResourceType.Topic => $"--topic {name}",
            ResourceType.Group => $"--group {name}",
            ResourceType.TransactionalId => $"--transactional-id {name}",
            ResourceType.Cluster => "--cluster",
            _ => null,
        };

        // `tansu acl` has no flags for the features that Tansu lacks, such as delegation tokens.
        if (resource is null || acl.Entry.Operation > Operation.IdempotentWrite)
        {
            return ("kafka-acls --add", "kafka-acls --remove");
        }

        var words = $"{Quote(acl.Entry.Principal)} --operation {acl.Entry.Operation} {resource}"
            + (acl.Resource.Pattern == PatternType.Prefixed ? " --prefixed" : "")
            + (acl.Entry.Permission == PermissionType.Deny ? " --deny" : "")
            + $" --host {Quote(acl.Entry.Host)}";
        return ($"tansu acl create {words}", $"tansu acl delete {words} --execute");
    }

    /// <summary>The commands that set and delete a limit by prefix.</summary>
    public static (string Apply, string Revert) Of(PrefixLimit limit)
    {
        var (name, value) = PrefixLimits.toConfig(limit);
        return ($"tansu config set --broker default {name}={value}", $"tansu config set --broker default {name}=");
    }

    /// <summary>The commands that set and delete an entity's quotas.</summary>
    public static (string Apply, string Revert) Of(QuotaSpec quota)
    {
        var entity = string.Join(' ', ClientQuota.partsOf(quota.SpecEntity).Select(static part =>
            $"--{part.Key} {(part.Value is QuotaName.OneName one ? Quote(one.name) : "default")}"));
        var limits = quota.SpecLimits.Select(
            static one => string.Create(CultureInfo.InvariantCulture, $"{one.Key}={one.Value}"));
        return ($"tansu quota set {entity} {string.Join(' ', limits)}", $"tansu quota delete {entity}");
    }
}
