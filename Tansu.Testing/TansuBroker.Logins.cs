namespace Tansu.Testing;

public sealed partial class TansuBroker
{
    /// <summary>
    /// Returns new settings for a client that may do everything, as in <c>new ProducerConfig(settings)</c> of
    /// Confluent.Kafka.
    /// </summary>
    public IDictionary<string, string> ClientSettings() => _requiresLogin
        ? ClientSettings(BrokerStart.Admin, BrokerStart.Admin)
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
        return ChangeAsync(() => _control.CreateUserAsync(user, password));
    }

    /// <summary>Lets a user write to a topic that exists. The name <c>*</c> stands for all topics.</summary>
    /// <exception cref="InvalidOperationException">The broker asks for no login.</exception>
    public Task AllowWriteAsync(string user, string topic)
    {
        ArgumentNullException.ThrowIfNull(topic);
        RequireLogin(user);
        return ChangeAsync(() => _control.AllowWriteAsync(user, topic));
    }

    /// <summary>Lets a user read a topic in a group. The name <c>*</c> stands for all topics or groups.</summary>
    /// <exception cref="InvalidOperationException">The broker asks for no login.</exception>
    public Task AllowReadAsync(string user, string topic, string group = "*")
    {
        ArgumentNullException.ThrowIfNull(topic);
        ArgumentNullException.ThrowIfNull(group);
        RequireLogin(user);
        return ChangeAsync(() => _control.AllowReadAsync(user, topic, group));
    }

    private void RequireLogin(string user)
    {
        ArgumentException.ThrowIfNullOrEmpty(user);
        if (!_requiresLogin)
        {
            throw new InvalidOperationException(
                "Authentication is disabled: start the broker with the option RequiresLogin = true.");
        }
    }
}
