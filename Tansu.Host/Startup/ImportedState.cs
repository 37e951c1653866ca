using Tansu.Broker.Core;
using Tansu.Broker.Requests;
using Tansu.Codec.Text;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Host.KafkaConfig;
using ConfigChange = Tansu.Domain.ConfigChange;
using ConfigOwner = Tansu.Domain.ConfigOwner;

namespace Tansu.Host.Startup;

/// <summary>Stores the Kafka settings that are cluster state here, if they are new or changed.</summary>
internal sealed class ImportedState(BrokerCore broker, KafkaImport import, CatalogState first)
{
    private readonly StartupChanges _changes = new(broker, BrokerFlags.KafkaConfig.Name, first);

    /// <summary>The topics that <see cref="CreateTopicsAsync"/> would create.</summary>
    public NewTopic[] MissingTopics => Array.FindAll(import.Topics, topic => broker.Topics.Find(topic.Name) is null);

    /// <inheritdoc cref="ImportedUsers.RejectRemoved"/>
    public void RejectRemovedUsers()
    {
        if (import.Users is { } users)
        {
            new ImportedUsers(broker, users, _changes).RejectRemoved();
        }
    }

    /// <summary>Stores the topic defaults and the users.</summary>
    public async Task StoreAsync()
    {
        WarnOfOtherId();
        await StoreDefaultsAsync();
        WarnOfLeftovers();
        if (import.Users is { } users)
        {
            await new ImportedUsers(broker, users, _changes).StoreAsync();
        }

        await _changes.RecordAsync(hasUsers: import.Users is not null);
    }

    /// <summary>Like the script of the images that have this setting, warns of a topic that is rejected.</summary>
    public async Task CreateTopicsAsync()
    {
        var missing = MissingTopics;
        if (missing.Length > 0)
        {
            var judged = await _changes.SubmitAsync(CatalogCommand.NewCreateTopics(missing, false));
            foreach (var (topic, reply) in missing.Zip(((CatalogReply.TopicsJudged)judged).replies))
            {
                if (reply is TopicReply.TopicRefused { refusal: { IsTopicAlreadyExists: false } refusal })
                {
                    broker.Log.Warning("Cannot create topic {Topic}: {Reason:l}", topic.Name, Errors.Describe(refusal));
                }
            }
        }
    }

    private static string BrokerNameOf(string config) => TopicConfig.tryFind(config)!.Value.BrokerSynonym!;

    private void WarnOfOtherId()
    {
        var id = broker.Cluster.Self.Id;
        foreach (var setting in import.NodeIds.Where(one => one.Value != $"{id}"))
        {
            broker.Log.Warning(
                "{Setting:l} has no effect, because Tansu assigns broker ids. This broker has id {Id}: use that in "
                + "replica assignments and broker configs, and change or remove the setting",
                $"{setting.Name}={setting.Value}", id);
        }
    }

    /// <summary>Reports the stored defaults that come from a command, or from settings that are long gone.</summary>
    private void WarnOfLeftovers()
    {
        foreach (var (name, value) in broker.Cluster.Catalog.DefaultConfigs)
        {
            if (!import.TopicDefaults.ContainsKey(name)
                && TopicConfig.tryFind(name)?.Value is { } config
                && Provisioning.deletesMore(name, config.Default, value))
            {
                broker.Log.Warning(
                    "The cluster's {Stored:l} is not in Kafka's settings, but still deletes records. "
                    + "To restore the default, run `tansu config set --broker default {Name:l}=`",
                    $"{config.BrokerSynonym}={value}", config.BrokerSynonym);
            }
        }
    }

    private async Task StoreDefaultsAsync()
    {
        var (stored, wanted) = (broker.Cluster.Catalog.DefaultConfigs, import.TopicDefaults);
        var decisions = wanted.Keys.ToDictionary(name => name, name => _changes.Settings.OfDefault(name, wanted[name]));
        var deleting = wanted.Keys
            .Where(name => Provisioning.deletesMore(name, TopicConfig.effective(name, stored), wanted[name])).ToList();

        // An operator may have raised a stored value, and Kafka's dynamic configs override static ones too.
        var kept = deleting.FindAll(name => stored.ContainsKey(name) || !decisions[name].Applies);

        // The new limits under the old policy could delete records that both configurations retain.
        kept = kept.Contains("cleanup.policy") ? deleting : kept;
        if (kept.Count > 0)
        {
            broker.Log.Warning(
                "Keeping the cluster's {Stored:l}, because the change from --kafka-config could delete records. "
                + "To apply it, run `tansu config set --broker default {Wanted:l}`",
                string.Join(' ', kept.Select(name => $"{BrokerNameOf(name)}={TopicConfig.effective(name, stored)}")),
                string.Join(' ', kept.Select(name => $"{BrokerNameOf(name)}={wanted[name]}")));
        }

        kept.ForEach(name => _changes.Note(decisions[name]));
        var changes = new List<ConfigChange>();
        foreach (var name in wanted.Keys.Except(kept))
        {
            var commands = (CommandToSet(name, wanted[name]), CommandToSet(name, stored.TryFind(name)?.Value));
            if (_changes.Note(decisions[name], BrokerNameOf(name), commands))
            {
                changes.Add(ConfigChange.NewSetConfig(BrokerNameOf(name), wanted[name]));
            }
        }

        changes.AddRange(RemovalsOfDefaults());
        if (changes.Count > 0)
        {
            await _changes.SubmitAsync(
                CatalogCommand.NewAlterOwnerConfigs(new(ConfigOwner.AllBrokers, false, [.. changes]), false));
        }
    }

    /// <summary>
    /// As in Kafka, a default goes with its setting, unless the cluster would then delete more. On a shared store this
    /// broker's settings may be outdated, so only a default that deletes records goes.
    /// </summary>
    private IEnumerable<ConfigChange> RemovalsOfDefaults()
    {
        foreach (var name in _changes.Settings.RemovedDefaults(import.TopicDefaults.Keys))
        {
            var value = TopicConfig.effective(name, broker.Cluster.Catalog.DefaultConfigs);
            var usual = TopicConfig.tryFind(name)!.Value.Default;
            var reason = Provisioning.deletesMore(name, value, usual) ? "the default could delete records"
                : broker.IsStoreShared && !Provisioning.deletesMore(name, usual, value) ? "other brokers may have it"
                : null;
            if (reason is null)
            {
                yield return ConfigChange.NewDeleteConfig(BrokerNameOf(name));
                continue;
            }

            broker.Log.Warning(
                "Keeping the cluster's {Stored:l} although it has left Kafka's settings, because {Reason:l}. "
                + "To restore the default, run `{Command:l}`",
                $"{BrokerNameOf(name)}={value}", reason, CommandToSet(name, null));
        }
    }

    private static string CommandToSet(string config, string? value) =>
        "tansu config set --broker default " + ShellWords.Quote($"{BrokerNameOf(config)}={value}");
}
