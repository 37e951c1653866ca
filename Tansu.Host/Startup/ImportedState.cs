using Tansu.Broker.Core;
using Tansu.Broker.Login;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Host.KafkaConfig;
using ConfigChange = Tansu.Domain.ConfigChange;
using ConfigOwner = Tansu.Domain.ConfigOwner;

namespace Tansu.Host.Startup;

/// <summary>Stores the Kafka settings that are cluster state here. Writes nothing if they are unchanged.</summary>
internal sealed class ImportedState(BrokerCore broker, KafkaImport import)
{
    private readonly StartupChanges _changes = new(broker, BrokerFlags.KafkaConfig.Name);

    /// <summary>Stores the topic defaults and the users.</summary>
    public async Task StoreAsync()
    {
        await StoreDefaultsAsync();
        if (import.Users is { } users)
        {
            await StoreUsersAsync(users);
        }
    }

    private async Task StoreDefaultsAsync()
    {
        var changes = new List<ConfigChange>();
        foreach (var (name, value) in import.TopicDefaults)
        {
            var brokerName = TopicConfig.tryFind(name)!.Value.BrokerSynonym!;
            var stored = broker.Cluster.Catalog.DefaultConfigs.TryFind(name)?.Value;

            // An operator may have raised the stored value, and Kafka's dynamic configs override static ones too.
            if (stored is not null && Provisioning.deletesMore(name, stored, value))
            {
                broker.Log.Warning(
                    "Keeping the cluster's {Stored:l}, because the value from --kafka-config could delete records. "
                    + "To apply it, run `tansu config set --broker default {Wanted:l}`",
                    $"{brokerName}={stored}", $"{brokerName}={value}");
            }
            else if (stored != value)
            {
                changes.Add(ConfigChange.NewSetConfig(brokerName, value));
            }
        }

        if (changes.Count > 0)
        {
            await _changes.SubmitAsync(
                CatalogCommand.NewAlterOwnerConfigs(new(ConfigOwner.AllBrokers, false, [.. changes]), false));
        }
    }

    private async Task StoreUsersAsync(Dictionary<string, string> users)
    {
        var stored = broker.Logins.Users;
        SecurityCommand[] commands =
        [
            .. from user in users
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
