using System.IO.Enumeration;
using System.Text.Json;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Text;
using Tansu.Domain;
using Tansu.Tool.Admin;
using Tansu.Tool.Mirror;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Applying;

/// <summary>Runs <c>tansu export</c>. The output is sorted, so two exports can be compared.</summary>
internal sealed class ExportCommand(KafkaClient client, CommandOutput output, CancellationToken token)
{
    /// <summary>Prints the whole cluster, or only the topics that match one of the patterns.</summary>
    public async Task RunAsync(string[] patterns)
    {
        var reader = new ClusterReader(client, token);
        var isWhole = patterns.Length == 0;
        var topics = await reader.TopicsAsync(
            name => isWhole || patterns.Any(one => FileSystemName.MatchesSimpleExpression(one, name, false)),
            IsExported);
        var acls = isWhole ? await SectionAsync("ACLs", reader.AclsAsync()) : [];
        var quotas = isWhole ? await SectionAsync("quotas", reader.QuotasAsync()) : [];
        var limits = isWhole ? await LimitsAsync(reader) : [];
        var entries = acls.GroupBy(acl => (acl.Resource, acl.Entry.Principal, acl.Entry.Host, acl.Entry.Permission));
        if (output.IsJson)
        {
            output.Document(Write);
        }
        else
        {
            output.Verbatim(YamlWriter.FromJson(JsonOutput.ObjectBytes(Write)));
        }

        void Write(Utf8JsonWriter json)
        {
            json.WriteObjects("topics", topics, topic => WriteTopic(json, topic));
            json.WriteObjects("acls", entries, entry => WriteAcls(json, [.. entry]));
            json.WriteObjects("quotas", quotas.Where(IsExported), quota => WriteQuota(json, quota));
            if (limits.Length > 0)
            {
                json.WriteObjects("limits", limits.GroupBy(ClusterFile.PrefixOf), some => WriteLimits(json, some));
            }
        }
    }

    /// <summary>The quotas need the same ACL and report its lack, and other brokers may reject the request.</summary>
    private static async Task<PrefixLimit[]> LimitsAsync(ClusterReader reader)
    {
        try
        {
            return await reader.LimitsAsync();
        }
        catch (KafkaClientException failure) when (failure.Error is not null && !failure.IsRetriable)
        {
            return [];
        }
    }

    private static void WriteLimits(Utf8JsonWriter json, IGrouping<string, PrefixLimit> limits)
    {
        json.WriteString("prefix", limits.Key);
        foreach (var limit in limits)
        {
            json.WriteNumber(ClusterFile.KeyOf(limit.LimitedKind), limit.LimitValue);
        }
    }

    private static void WriteTopic(Utf8JsonWriter json, TopicSpec topic)
    {
        json.WriteString("name", topic.SpecName);
        json.WriteNumber("partitions", topic.SpecPartitions);
        if (topic.SpecReplicas > 1)
        {
            json.WriteNumber("replicationFactor", topic.SpecReplicas);
        }

        if (!topic.SpecConfigs.IsEmpty)
        {
            json.WriteStartObject("config");
            foreach (var (name, value) in topic.SpecConfigs)
            {
                json.WriteString(name, value);
            }

            json.WriteEndObject();
        }
    }

    private static void WriteAcls(Utf8JsonWriter json, Acl[] acls)
    {
        var (resource, entry) = (acls[0].Resource, acls[0].Entry);
        json.WriteString("principal", entry.Principal);
        json.WriteString(ClusterFile.KeyOf(resource.Type), resource.Name);
        json.WriteStrings("operations", acls.Select(static acl => $"{acl.Entry.Operation}"));
        if (resource.Pattern == PatternType.Prefixed)
        {
            json.WriteString("pattern", "prefixed");
        }

        if (entry.Permission == PermissionType.Deny)
        {
            json.WriteString("permission", "deny");
        }

        if (entry.Host != AclModule.Wildcard)
        {
            json.WriteString("host", entry.Host);
        }
    }

    private static void WriteQuota(Utf8JsonWriter json, QuotaSpec quota)
    {
        foreach (var (type, name) in ClientQuota.partsOf(quota.SpecEntity))
        {
            json.WriteString(ClusterFile.KeyOf(type), (name as QuotaName.OneName)?.name ?? ClusterFile.DefaultEntity);
        }

        foreach (var (name, limit) in quota.SpecLimits)
        {
            json.WriteNumber(name, limit);
        }
    }

    private bool IsExported(string topic, DescribeConfigsResponse.DescribeConfigsResourceResult config)
    {
        // A topic that inherits unlimited retention must not get seven days in another cluster.
        if (config.ConfigSource != ConfigWords.TopicSource)
        {
            return TopicMirror.Essential.Contains(config.Name)
                && config.Value != TopicConfig.tryFind(config.Name)?.Value.Default;
        }

        var valid = TopicConfig.validate(config.Name, config.Value!);
        if (valid.IsError)
        {
            output.Notice($"warning: topic {topic}: {config.Name} is not exported: {valid.ErrorValue}");
        }

        return valid.IsOk && !config.Name.EndsWith(".throttled.replicas", StringComparison.Ordinal);
    }

    private bool IsExported(QuotaSpec quota)
    {
        var isAmbiguous = ClientQuota.partsOf(quota.SpecEntity)
            .Any(static part => part.Value is QuotaName.OneName { name: ClusterFile.DefaultEntity or "<default>" });
        if (isAmbiguous)
        {
            output.Fail("the quotas of a user or client named 'default' are not exported: they would apply to all");
        }

        return !isAmbiguous;
    }

    private async Task<T[]> SectionAsync<T>(string what, Task<T[]> reading)
    {
        try
        {
            return await reading;
        }
        catch (KafkaClientException failure)
        {
            if (failure.Code != ErrorCode.SecurityDisabled)
            {
                output.Fail($"{what} are not exported: {failure.Message}", " For topics alone, add --topic '*'.");
            }

            return [];
        }
    }
}
