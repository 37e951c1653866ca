using Tansu.Adapters.Threads;
using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Broker.Settings;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Tool.Applying;
using ConfigChange = Tansu.Domain.ConfigChange;
using ConfigOwner = Tansu.Domain.ConfigOwner;

namespace Tansu.Host.Startup;

/// <summary>Creates the entries of <c>--apply</c> that are new and missing. Alters nothing.</summary>
internal sealed class StartupFile(ClusterFile file)
{
    private const int TopicsPerCommand = 1000;

    /// <summary>Validates all missing entries against the cluster, and then creates them.</summary>
    /// <remarks>Also creates the topics of <c>imported</c>, which the file's ACLs may restrict.</remarks>
    /// <exception cref="ClusterFileException">The cluster rejects an entry.</exception>
    public async Task ApplyAsync(BrokerCore broker, CatalogState first, ImportedState? imported)
    {
        var (changes, spec) = (new StartupChanges(broker, BrokerFlags.Apply.Name, first), file.Spec);
        var ofKafka = Array.ConvertAll(imported?.MissingTopics ?? [], static topic => topic.Name);
        var topicSpecs = Array.FindAll(spec.TopicSpecs, topic =>
            changes.Note(changes.Settings.OfTopic(topic), $"topic {topic.SpecName}", Remedies.Of(topic)));
        string[] newTopics = [.. topicSpecs.Select(static topic => topic.SpecName).Union(ofKafka)];
        var aclsByEntry = Array.ConvertAll(spec.AclSpecs, acl => changes.Note(acl, spec.AclSpecs, newTopics));
        var missing = new ClusterSpec(
            aclSpecs: [.. aclsByEntry.SelectMany(static some => some).Distinct()],
            quotaSpecs: Array.FindAll(spec.QuotaSpecs, quota =>
                changes.Note(changes.Settings.OfQuota(quota), "a quota", Remedies.Of(quota))),
            prefixLimitSpecs: Array.FindAll(spec.PrefixLimitSpecs, limit =>
                changes.Note(changes.Settings.OfLimit(limit), "a limit", Remedies.Of(limit))),
            topicSpecs: topicSpecs);
        var acls = Provisioning.aclCommands(missing.AclSpecs);
        if (acls.Length > 0 && broker.Authorizer is AclAuthorizer authorizer && authorizer.WouldLockOut(acls))
        {
            var entry = spec.AclSpecs[Array.FindIndex(aclsByEntry, static some => some.Length > 0)];
            throw new ClusterFileException($"{file.PlaceOf(entry)}: {ApplyCommand.LockoutReason}");
        }

        var topics = Array.ConvertAll(missing.TopicSpecs, topic => new NewTopic(
            topic.SpecName,
            TopicId.NewTopicId(RandomGuid.Next()),
            topic.SpecPartitions > 0 ? topic.SpecPartitions : broker.Settings.Get(BrokerFlags.DefaultPartitions),
            topic.SpecReplicas > 0 ? topic.SpecReplicas : BrokerSettings.DefaultReplicationFactor,
            topic.SpecConfigs));
        await CreateAsync(broker, changes, topics, validateOnly: true);
        var limitsFirst = Provisioning.setsLimitsFirst(PrefixLimits.ofConfigs(broker.Cluster.Catalog.DefaultConfigs));
        await SetLimitsAsync(changes, limitsFirst ? missing.PrefixLimitSpecs : []);

        // ACLs come first, since other brokers serve a topic as soon as it exists.
        await changes.SubmitAsync(acls.Concat(missing.QuotaSpecs.Select(Provisioning.quotaCommand)));
        if (imported is not null)
        {
            await imported.CreateTopicsAsync();
        }

        var created = await CreateAsync(broker, changes, topics, validateOnly: false);
        await SetLimitsAsync(changes, limitsFirst ? [] : missing.PrefixLimitSpecs);
        await changes.RecordAsync();
        broker.Log.Information(
            "Applied {File:l}: created {Topics} topics, {Acls} ACLs and {Quotas} quotas",
            file.Path, created, missing.AclSpecs.Length, missing.QuotaSpecs.Length);
        var plan = Provisioning.plan(Provisioning.ofCatalog(broker.Cluster.Catalog), spec);
        var drifted = plan.DriftedTopics.Length + plan.DriftedQuotas.Length + plan.ChangedLimits.Length
            + CountOf(plan.Missing);
        if (drifted > 0)
        {
            broker.Log.Warning(
                "{Count} topics, ACLs or quotas differ from {File:l} or were deleted, and were left unchanged. "
                + "Run `tansu apply` to review and apply the differences", drifted, file.Path);
        }
    }

    private static int CountOf(ClusterSpec spec) => spec.TopicSpecs.Length + spec.AclSpecs.Length + spec.QuotaSpecs.Length;

    /// <summary>A team that has reached its limit must not keep brokers from starting.</summary>
    private static void Report(BrokerCore broker, string problem, Refusal refusal, bool validateOnly)
    {
        if (!refusal.IsPolicyViolation)
        {
            throw new ClusterFileException(problem);
        }

        if (!validateOnly)
        {
            broker.Log.Warning("{Problem:l} Then run `tansu apply`", problem);
        }
    }

    private static async Task SetLimitsAsync(StartupChanges changes, PrefixLimit[] limits)
    {
        if (limits.Length > 0)
        {
            var sets = limits.Select(PrefixLimits.toConfig)
                .Select(static one => ConfigChange.NewSetConfig(one.Item1, one.Item2));
            await changes.SubmitAsync(
                CatalogCommand.NewAlterOwnerConfigs(new(ConfigOwner.AllBrokers, false, [.. sets]), false));
        }
    }

    private async Task<int> CreateAsync(BrokerCore broker, StartupChanges changes, NewTopic[] topics, bool validateOnly)
    {
        var created = 0;
        foreach (var some in topics.Chunk(TopicsPerCommand))
        {
            var judged = await changes.SubmitAsync(CatalogCommand.NewCreateTopics(some, validateOnly));
            foreach (var (topic, reply) in some.Zip(((CatalogReply.TopicsJudged)judged).replies))
            {
                // Another broker that starts at the same time may have created the topic.
                if (reply is TopicReply.TopicRefused { refusal: { IsTopicAlreadyExists: false } refusal })
                {
                    Report(broker, $"{file.PlaceOf(topic.Name)}: {Errors.Describe(refusal)}", refusal, validateOnly);
                }

                created += reply.IsTopicChanged ? 1 : 0;
            }
        }

        return created;
    }
}
