using Tansu.Domain;
using Tansu.Host.Commands;
using Tansu.Testing.Hosting;

namespace Tansu.Testing;

public sealed partial class TansuBroker
{
    /// <summary>
    /// Returns new settings for a client that may do everything, as in <c>new ProducerConfig(settings)</c> of
    /// Confluent.Kafka.
    /// </summary>
    public IDictionary<string, string> ClientSettings() => _setup.RequiresLogin
        ? ClientSettings(BrokerSetup.Admin, BrokerSetup.Admin)
        : new Dictionary<string, string> { ["bootstrap.servers"] = BootstrapServers };

    /// <summary>Returns new settings for a client of Confluent.Kafka that logs in as this user.</summary>
    /// <exception cref="InvalidOperationException">The broker asks for no login.</exception>
    public IDictionary<string, string> ClientSettings(string user, string password)
    {
        RequireLogin(user);
        return new Dictionary<string, string>
        {
            ["bootstrap.servers"] = BootstrapServers,
            ["security.protocol"] = "sasl_plaintext",
            ["sasl.mechanism"] = "SCRAM-SHA-256",
            ["sasl.username"] = user,
            ["sasl.password"] = password,
        };
    }

    /// <summary>Creates a user who may do nothing yet, or gives a user a new password.</summary>
    /// <exception cref="InvalidOperationException">The broker asks for no login.</exception>
    public Task CreateUserAsync(string user, string password)
    {
        RequireLogin(user);
        ArgumentException.ThrowIfNullOrEmpty(password);
        return ChangeAsync($"create user '{user}'", admin => admin.CreateUserAsync(user, password, CancellationToken.None));
    }

    /// <summary>Lets a user write to a topic that exists. The name <c>*</c> stands for all topics.</summary>
    /// <exception cref="InvalidOperationException">The broker asks for no login.</exception>
    public Task AllowWriteAsync(string user, string topic)
    {
        ArgumentNullException.ThrowIfNull(topic);
        return AllowAsync(user, Operation.Write, [(ResourceType.Topic, topic)]);
    }

    /// <summary>Lets a user read a topic in a group. The name <c>*</c> stands for all topics or groups.</summary>
    /// <exception cref="InvalidOperationException">The broker asks for no login.</exception>
    public Task AllowReadAsync(string user, string topic, string group = "*")
    {
        ArgumentNullException.ThrowIfNull(topic);
        ArgumentNullException.ThrowIfNull(group);
        return AllowAsync(user, Operation.Read, [(ResourceType.Topic, topic), (ResourceType.Group, group)]);
    }

    private Task AllowAsync(string user, Operation operation, (ResourceType Type, string Name)[] resources)
    {
        RequireLogin(user);
        var entry = new AclEntry($"User:{user}", "*", operation, PermissionType.Allow);
        var acls = Array.ConvertAll(resources, resource =>
            new Acl(new ResourcePattern(resource.Type, resource.Name, PatternType.Literal), entry).ToBinding());
        return ChangeAsync($"give '{user}' the permission", admin => admin.CreateAclsAsync(acls, CancellationToken.None));
    }

    private void RequireLogin(string user)
    {
        ArgumentException.ThrowIfNullOrEmpty(user);
        if (!_setup.RequiresLogin)
        {
            throw new InvalidOperationException("The broker has no users: start it with the option RequiresLogin = true.");
        }
    }
}
