using Tansu.CommandLine;
using Tansu.Tool.Connecting;

namespace Tansu.Host.KafkaConfig;

/// <summary>Translates Kafka's SASL mechanisms, and finds the users of its JAAS configuration.</summary>
/// <param name="settings">The settings.</param>
/// <param name="listeners">The listeners with SASL; at least one.</param>
internal sealed class SaslImport(KafkaSettings settings, ListenerSpec[] listeners)
{
    private const string FileOption = "-Djava.security.auth.login.config=";
    private const string UserPrefix = "user_";
    private const string ServerSection = "KafkaServer";

    private static readonly string[] Mechanisms = ["plain", "scram.sha.256", "scram.sha.512", "oauthbearer"];

    /// <summary>Sets the SASL flags, and returns the passwords by user.</summary>
    public Dictionary<string, string> Translate()
    {
        var enabled = settings.UseShared(listeners, "sasl.enabled.mechanisms");
        settings.Set(BrokerFlags.SaslMechanisms, enabled);
        var file = ReadFile();
        var users = UsersOf(listeners[0], file);
        if (Array.Find(listeners, one => !UsersOf(one, file).ToHashSet().SetEquals(users)) is { } other)
        {
            throw new KafkaConfigException(
                $"listeners {listeners[0].Name} and {other.Name} have different JAAS users, but Tansu's users can "
                + "use every SASL listener; give both the same users");
        }

        // Kafka accepts these users only with PLAIN, but stored users could also authenticate with SCRAM.
        if (users.Count > 0 && (settings.Own(BrokerFlags.SaslMechanisms) ?? enabled?.Value) is { } mechanisms
            && !mechanisms.Contains("PLAIN", StringComparison.OrdinalIgnoreCase))
        {
            settings.Warnings.Add("The JAAS users of PlainLoginModule are not created, because PLAIN is not enabled");
            users.Clear();
        }

        if (settings.Use("client.users") is { } names)
        {
            var passwords = Split(settings.Use("client.passwords"));
            if (passwords.Length != Split(names).Length)
            {
                throw names.Error("KAFKA_CLIENT_PASSWORDS must have one password for each user");
            }

            foreach (var (name, password) in Split(names).Zip(passwords))
            {
                users[name] = password;
            }
        }

        return users;
    }

    private static string[] Split(KafkaSetting? list) =>
        list?.Value.Split([',', ';', ' '], StringSplitOptions.RemoveEmptyEntries) ?? [];

    private static JaasEntry Parse(KafkaSetting setting)
    {
        try
        {
            // The images write variables into a properties file, where a backslash continues a line.
            return JaasEntry.Parse(
                setting.Value.ReplaceLineEndings("\n").Replace("\\\n", " ", StringComparison.Ordinal));
        }
        catch (FormatException failure)
        {
            throw setting.Error(failure.Message);
        }
    }

    private ILookup<string, JaasEntry> ReadFile()
    {
        var option = settings.Peek("opts")?.Value.Split()
            .LastOrDefault(static one => one.StartsWith(FileOption, StringComparison.Ordinal));
        var (source, path) = option is null
            ? ("JAAS", settings.BitnamiFile("kafka_jaas.conf"))
            : (settings.Use("opts")!.Name, option[FileOption.Length..].Trim('=', '"', '\''));
        return (path is null ? [] : KafkaSettings.ReadFile(source, path, JaasEntry.ParseFile))
            .ToLookup(static one => one.Section, static one => one.Entry, StringComparer.OrdinalIgnoreCase);
    }

    /// <summary>Follows Kafka's precedence: the listener's property, its section of the file, KafkaServer.</summary>
    private Dictionary<string, string> UsersOf(ListenerSpec listener, ILookup<string, JaasEntry> file)
    {
        var inline = Mechanisms.Select(mechanism => settings.Use($"{listener.Prefix}{mechanism}.sasl.jaas.config"))
            .OfType<KafkaSetting>().Select(Parse).ToList();
        var section = $"{listener.Name}.{ServerSection}";
        var entries = inline.Concat(file[file.Contains(section) ? section : ServerSection]);
        var users = new Dictionary<string, string>();
        foreach (var entry in entries.DistinctBy(static one => one.Module))
        {
            if (entry.Module is not ("PlainLoginModule" or "ScramLoginModule" or "OAuthBearerLoginModule"))
            {
                throw new KafkaConfigException(
                    $"listener {listener.Name}: only the JAAS modules for PLAIN, SCRAM and OAUTHBEARER are supported");
            }

            foreach (var (option, password) in entry.Options)
            {
                if (entry.Module == "PlainLoginModule" && option.StartsWith(UserPrefix, StringComparison.Ordinal))
                {
                    // Java expands ${name}. Taken literally, the placeholder would be a password that is no secret.
                    users[option[UserPrefix.Length..]] = password.Length > 0 && !KafkaNames.Matches(password, "*${*}*")
                        ? password
                        : throw new KafkaConfigException(
                            $"listener {listener.Name}: the password of {option} is empty or has a ${{...}} "
                            + "placeholder, which Tansu does not expand; write the password itself");
                }
            }
        }

        return users;
    }
}
