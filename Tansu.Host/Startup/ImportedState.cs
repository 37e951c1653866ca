using System.Text;
using Tansu.Broker.Core;
using Tansu.Broker.Login;
using Tansu.Broker.Requests;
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

    /// <summary>Stores the topic defaults, the users and the topics.</summary>
    public async Task StoreAsync()
    {
        WarnOfLeftovers();
        await StoreDefaultsAsync();
        if (import.Users is { } users)
        {
            await StoreUsersAsync(users);
        }

        await _changes.RecordAsync();
        await CreateTopicsAsync();
    }

    /// <summary>Like the script of the images that have this setting, warns of a topic that is rejected.</summary>
    private async Task CreateTopicsAsync()
    {
        var missing = Array.FindAll(import.Topics, topic => broker.Topics.Find(topic.Name) is null);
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

    /// <summary>In Kafka, removing a variable restores the default. Here the stored value keeps deleting.</summary>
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
        var deleting = wanted.Keys
            .Where(name => Provisioning.deletesMore(name, TopicConfig.effective(name, stored), wanted[name])).ToList();

        // An operator may have raised a stored value, and Kafka's dynamic configs override static ones too.
        var kept = deleting.FindAll(stored.ContainsKey);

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

        var changes = _changes.KeepNew(wanted.Keys, name => StartupSettings.setting("config", name, wanted[name]))
            .Except(kept)
            .Where(name => stored.TryFind(name)?.Value is var value && value != wanted[name]
                && value == first.DefaultConfigs.TryFind(name)?.Value)
            .Select(name => ConfigChange.NewSetConfig(BrokerNameOf(name), wanted[name])).ToList();
        if (changes.Count > 0)
        {
            await _changes.SubmitAsync(
                CatalogCommand.NewAlterOwnerConfigs(new(ConfigOwner.AllBrokers, false, [.. changes]), false));
        }
    }

    /// <summary>The cluster's secret keeps readers of the audit trail from testing passwords.</summary>
    private StartupSetting SettingOf(KeyValuePair<string, string> user)
    {
        byte[] salt = [.. broker.Cluster.Catalog.Security.DecoySecret, .. Encoding.UTF8.GetBytes(user.Key)];
        var salted = ScramMechanism.Sha256.SaltPassword(user.Value, salt, ScramUserModule.LeastIterations);
        return StartupSettings.setting("user", user.Key, Convert.ToHexString(salted));
    }

    private async Task StoreUsersAsync(Dictionary<string, string> users)
    {
        var (stored, security) = (broker.Logins.Users, broker.Cluster.Catalog.Security);
        var fresh = _changes.KeepNew(users, SettingOf);

        // A restored cluster has a new secret. Its fingerprints then differ, although no password has changed.
        var secret = StartupSettings.setting("secret", "", Convert.ToHexString(security.DecoySecret));
        var isRestored = _changes.KeepNew([secret], static one => one).Length > 0 && _changes.IsKnown(secret);
        SecurityCommand[] commands =
        [
            .. from user in fresh
               where !(isRestored && _changes.IsKnown(SettingOf(user)))
               where Security.user(user.Key, first.Security).Equals(Security.user(user.Key, security))
               from mechanism in ScramMechanism.All
               where stored.Find(user.Key, mechanism)?.Match(mechanism, user.Value) != true
               select SecurityCommand.NewAlterCredential(
                   user.Key, mechanism.Variant, ScramKeys.Of(mechanism, user.Value).Credential),
        ];
        await _changes.SubmitAsync(commands);
        var admin = broker.Settings.Get(BrokerFlags.AdminUser);
        var others = stored.All.Count(user => user.Name != admin && !users.ContainsKey(user.Name));
        if (users.Count > 0 && others > 0)
        {
            broker.Log.Warning(
                "The cluster has {Count} users that are not in Kafka's settings and can still authenticate. "
                + "See `tansu user list` and `tansu user delete`", others);
        }
        else if (stored.IsEmpty && !broker.Settings.Options.Has(BrokerFlags.OauthJwksUrl))
        {
            broker.Log.Warning(
                "No SASL user is defined, so no client can authenticate. Set ADMIN_USER and ADMIN_PASSWORD");
        }
    }
}
