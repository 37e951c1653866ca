using Microsoft.FSharp.Collections;
using Tansu.Client;
using Tansu.Codec.Messages;
using Tansu.Domain;
using Tansu.Tool.Admin;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Applying;

/// <summary>Runs <c>tansu apply</c>. The cluster validates the plan before anything changes.</summary>
internal sealed class ApplyCommand(KafkaClient client, CommandOutput output, CancellationToken token)
{
    /// <summary>The reason against ACLs that leave no administrator.</summary>
    public const string LockoutReason = "with these ACLs nobody could administer the cluster. Set SUPER_USERS on the "
        + "brokers, or allow Alter on the cluster to a user who can connect (User:ANONYMOUS without authentication)";

    /// <summary>Shows the plan for a file, and applies it if asked to.</summary>
    /// <exception cref="ClusterFileException">The file is invalid.</exception>
    public async Task RunAsync(string path, bool execute)
    {
        // The export of a full cluster is larger than other files.
        var file = ClusterFile.Read("apply", path, maxBytes: 512 << 20);
        var inherited = new List<(string Topic, string Config)>();
        var actual = await ReadAsync(file.Spec, inherited);
        var plan = Provisioning.plan(actual, file.Spec);
        var limitsFirst = Provisioning.setsLimitsFirst(actual.PrefixLimitSpecs);
        var changes = ChangesOf(plan).ToList();
        var warnings = plan.DriftedTopics.SelectMany(
            WarningsOf, (drift, warning) => $"{file.PlaceOf(drift.Wanted.SpecName)}: {warning}").ToList();
        warnings.AddRange(InheritanceWarning(file, inherited));
        if (plan.Missing.AclSpecs.Length > 0 && await new AclCommands(client, output).IsOpenAsync(token))
        {
            RequireAdministrator(file);
            warnings.Add(AclCommands.FirstAclWarning);
        }

        changes.ForEach(change => output.Line(
            $"{change.Action} {change.Kind} {change.Name}{(change.Details.Length > 0 ? ": " : "")}{change.Details}"));
        warnings.ForEach(warning => output.Notice($"warning: {warning}"));
        await new PlanSender(client, file, output, validateOnly: true, token).SendAsync(plan, limitsFirst);
        var executes = execute && !output.HasFailed;
        if (executes)
        {
            await new PlanSender(client, file, output, validateOnly: false, token).SendAsync(plan, limitsFirst);
        }

        var counted = changes.Count == 1 ? "1 change" : $"{changes.Count} changes";
        var end = (executes, output.HasFailed) switch
        {
            (true, true) => "The plan was not fully applied. Fix the errors and run the command again.",
            (false, true) => "The cluster rejected the plan. Nothing was changed.",
            _ when changes.Count == 0 => "No changes.",
            (true, false) => $"Applied {counted}.",
            (false, false) => $"Dry run: add --execute to apply {counted}.",
        };
        output.EndPlan(end, changesAnything: !executes && changes.Count > 0);
        output.Document(json =>
        {
            json.WriteBoolean("executed", executes && !output.HasFailed);
            json.WriteObjects("changes", changes, change =>
            {
                json.WriteString("action", change.Action);
                json.WriteString("kind", change.Kind);
                json.WriteString("name", change.Name);
                json.WriteString("details", change.Details);
            });
            json.WriteStrings("warnings", warnings);
        });
    }

    private static IEnumerable<Change> ChangesOf(Provisioning.Plan plan)
    {
        foreach (var topic in plan.Missing.TopicSpecs)
        {
            yield return new("create", "topic", topic.SpecName, Listed(
            [
                topic.SpecPartitions > 0 ? $"partitions={topic.SpecPartitions}" : null,
                topic.SpecReplicas > 0 ? $"replicationFactor={topic.SpecReplicas}" : null,
                .. topic.SpecConfigs.Select(static config => $"{config.Key}={config.Value}"),
            ]));
        }

        foreach (var drift in plan.DriftedTopics.Where(static one => one.Grows || !one.Wanted.SpecConfigs.IsEmpty))
        {
            yield return new("alter", "topic", drift.Wanted.SpecName, Listed(
            [
                drift.Grows ? $"partitions {drift.Actual.SpecPartitions} -> {drift.Wanted.SpecPartitions}" : null,
                .. drift.Wanted.SpecConfigs.Select(config =>
                    $"{config.Key} {TopicConfig.effective(config.Key, drift.Actual.SpecConfigs)} -> {config.Value}"),
            ]));
        }

        foreach (var quota in plan.Missing.QuotaSpecs.Concat(plan.DriftedQuotas))
        {
            var parts = ClientQuota.partsOf(quota.SpecEntity)
                .Select(static part => $"{part.Key}={(part.Value as QuotaName.OneName)?.name ?? "(default)"}");
            var limits = quota.SpecLimits.Select(static limit => $"{limit.Key}={limit.Value}");
            yield return new("set", "quota", string.Join(' ', parts), Listed(limits));
        }

        foreach (var limit in plan.ChangedLimits)
        {
            var details = $"{ClusterFile.KeyOf(limit.LimitedKind)}={limit.LimitValue}";
            yield return new("set", "limit", ClusterFile.PrefixOf(limit), details);
        }

        foreach (var acl in plan.Missing.AclSpecs)
        {
            yield return new("create", "acl", AclCommands.Describe(acl), "");
        }
    }

    private static string Listed(IEnumerable<string?> parts) => string.Join(", ", parts.OfType<string>());

    private static IEnumerable<string> WarningsOf(Provisioning.TopicDrift drift)
    {
        if (drift.Grows)
        {
            yield return "adding partitions cannot be undone, and maps keys to other partitions";
        }

        if (drift.Shrinks)
        {
            yield return $"keeping its {drift.Actual.SpecPartitions} partitions, since partitions cannot be removed";
        }

        if (drift.ChangesReplicas)
        {
            yield return $"replicationFactor applies only to new topics; this one has {drift.Actual.SpecReplicas}";
        }

        foreach (var (name, value) in drift.Wanted.SpecConfigs)
        {
            if (Provisioning.deletesMore(name, TopicConfig.effective(name, drift.Actual.SpecConfigs), value))
            {
                yield return $"{name}={value} may delete data that is retained now";
            }
        }
    }

    private static IEnumerable<string> InheritanceWarning(ClusterFile file, List<(string Topic, string Config)> all) =>
        all.Take(1).Select(first =>
            $"{file.PlaceOf(first.Topic)}: {first.Config} is inherited, and will change with the broker's default"
            + (all.Count > 1 ? $" (likewise {all.Count - 1} more in the file)" : "")
            + ". To pin it, use `tansu config set --topic`");

    /// <summary>Reads only the kinds that the file has, so that topics need no permission on the cluster.</summary>
    private async Task<ClusterSpec> ReadAsync(ClusterSpec wanted, List<(string Topic, string Config)> inherited)
    {
        var reader = new ClusterReader(client, token);
        var topics = wanted.TopicSpecs.ToDictionary(static topic => topic.SpecName, static topic => topic.SpecConfigs);
        return new(
            await reader.TopicsAsync(topics.ContainsKey, IsDeclared),
            wanted.AclSpecs.Length > 0 ? await reader.AclsAsync() : [],
            wanted.QuotaSpecs.Length > 0 ? await reader.QuotasAsync() : [],
            wanted.PrefixLimitSpecs.Length > 0 ? await reader.LimitsAsync() : []);

        bool IsDeclared(string topic, DescribeConfigsResponse.DescribeConfigsResourceResult config)
        {
            var declared = topics[topic].TryFind(config.Name)?.Value;
            if (declared == config.Value && config.ConfigSource != ConfigWords.TopicSource
                && config.Name is "retention.ms" or "retention.bytes" or "cleanup.policy")
            {
                inherited.Add((topic, config.Name));
            }

            return declared is not null;
        }
    }

    /// <summary>Checks the first ACLs of an open cluster. The broker leaves that to its own tool.</summary>
    private void RequireAdministrator(ClusterFile file)
    {
        var after = Lockout.after(Security.initial, Provisioning.aclCommands(file.Spec.AclSpecs));
        var policy = new AclPolicy(SetModule.Empty<string>(), allowsWithoutAcl: false);
        if (!Lockout.hasAdministrator(policy, canAuthenticate: client.Options.Tls is not null, after))
        {
            throw new ClusterFileException($"{file.PlaceOf(file.Spec.AclSpecs[0])}: {LockoutReason}");
        }
    }

    private sealed record Change(string Action, string Kind, string Name, string Details);
}
