using Tansu.Broker.Core;
using Tansu.Broker.Login;
using Tansu.Codec.Text;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Host.KafkaConfig;

namespace Tansu.Host.Startup;

/// <summary>Keeps the cluster's users in step with those of Kafka's settings.</summary>
internal sealed class ImportedUsers(BrokerCore broker, Dictionary<string, UserPasswords> users, StartupChanges changes)
{
    private string[] Removed =>
        changes.Settings.RemovedUsers(users.Keys.Append(broker.Settings.Get(BrokerFlags.AdminUser) ?? ""));

    /// <summary>Rejects the logins of the users that have left this broker's settings.</summary>
    public void RejectRemoved() => broker.Logins.Users.Reject(Removed);

    /// <summary>Stores new users and passwords.</summary>
    public async Task StoreAsync()
    {
        await changes.SubmitAsync([.. users.SelectMany(user => ChangesOf(user.Key, user.Value)), .. Deletions()]);
        if (broker.Logins.Users.IsEmpty && !broker.Settings.Options.Has(BrokerFlags.OauthJwksUrl))
        {
            broker.Log.Warning(
                "No SASL user is defined, so no client can authenticate. Users in ZooKeeper are not read. "
                + "Set KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS, or ADMIN_USER and ADMIN_PASSWORD");
        }
    }

    private IEnumerable<SecurityCommand> ChangesOf(string name, UserPasswords passwords)
    {
        var differing = ScramMechanism.All
            .Where(one => broker.Logins.Users.Find(name, one)?.Match(one, passwords.Of(one)) != true).ToList();
        var decision = changes.Settings.OfUser(
            name,
            hasPassword: differing.Count == 0,
            salt => ScramMechanism.Sha256.SaltPassword(passwords.Joined, salt, ScramUserModule.LeastIterations));
        if (passwords.IsFormatted)
        {
            changes.Note(changes.Settings.OfFormattedUser(name));
        }

        var shared = passwords.AreSeparate ? null : ScramKeys.NewSalt();
        var remedy = $"tansu user create {ShellWords.Quote(name)}";
        return changes.Note(decision, $"the password of user {name}", (remedy, remedy))
            ? differing.Select(mechanism => SecurityCommand.NewAlterCredential(
                name, mechanism.Variant, ScramKeys.Of(mechanism, passwords.Of(mechanism), shared).Credential))
            : [];
    }

    private List<SecurityCommand> Deletions()
    {
        var deletions = new List<SecurityCommand>();
        foreach (var name in Removed)
        {
            if (!changes.Settings.DeletesUser(name))
            {
                broker.Log.Warning(
                    "User {User:l} is no longer in Kafka's settings, so this broker rejects its logins. Delete it with "
                    + "`tansu user delete`, or keep it with `tansu user create`", Names.Printable(name));
                continue;
            }

            broker.Log.Warning(
                "User {User:l} is no longer in Kafka's settings, so it is deleted. To keep it, create it again with "
                + "`tansu user create`", Names.Printable(name));
            deletions.AddRange(broker.Logins.Users.KeysOf(name)
                .Select(one => SecurityCommand.NewAlterCredential(name, one.Mechanism.Variant, default)));
        }

        return deletions;
    }
}
