using Tansu.Broker.Login;
using Tansu.Codec.Platform;
using Tansu.Codec.Text;
using Tansu.CommandLine;
using Tansu.Tool.Connecting;
using Tansu.Tool.KafkaTools;

namespace Tansu.Host.KafkaConfig;

/// <summary>Translates Kafka's SASL mechanisms, and finds the users of its JAAS configuration.</summary>
/// <param name="settings">The settings.</param>
/// <param name="listeners">The listeners with SASL; at least one.</param>
internal sealed class SaslImport(KafkaSettings settings, ListenerSpec[] listeners)
{
    private const string BitnamiJaas = "kafka_jaas.conf";
    private const string UserPrefix = "user_";
    private const string ServerSection = "KafkaServer";

    /// <summary>The mechanisms as they appear in the key of a setting.</summary>
    public static readonly string[] Mechanisms = ["plain", "scram.sha.256", "scram.sha.512", "oauthbearer"];

    /// <summary>Sets the SASL flags, and returns the passwords by user.</summary>
    public Dictionary<string, UserPasswords> Translate()
    {
        var enabled = settings.UseShared(listeners, "sasl.enabled.mechanisms");
        var supported = enabled?.Items.Where(static one => !KafkaNames.Matches(one, "GSSAPI")).ToArray() ?? [];
        var dropsKerberos = supported.Length > 0 && supported.Length < enabled!.Items.Length;
        settings.Set(BrokerFlags.SaslMechanisms, enabled, dropsKerberos ? string.Join(',', supported) : null);
        if (dropsKerberos)
        {
            settings.Warnings.Add($"{enabled!.Name}: GSSAPI is not supported, so Kerberos clients cannot authenticate");
        }

        var hasPlain = (settings.Own(BrokerFlags.SaslMechanisms) ?? enabled?.Value) is not { } mechanisms
            || mechanisms.Contains("PLAIN", StringComparison.OrdinalIgnoreCase);

        // Kafka opens the file only for a mechanism without a property, and only PLAIN has users in it.
        var file = ReadFile(isNeeded: hasPlain && !Array.TrueForAll(listeners, one => PlainOf(one) is not null));
        var users = UsersOf(listeners[0], file);
        if (Array.Find(listeners, one => !UsersOf(one, file).ToHashSet().SetEquals(users)) is { } other)
        {
            throw new KafkaConfigException(
                $"listeners {listeners[0].Name} and {other.Name} have different JAAS users, but Tansu's users can "
                + "use every SASL listener; give both the same users");
        }

        // Kafka accepts these users only with PLAIN, but stored users could also authenticate with SCRAM.
        if (users.Count > 0 && !hasPlain)
        {
            settings.Warnings.Add("The JAAS users of PlainLoginModule are not created, because PLAIN is not enabled");
            users.Clear();
        }

        if (ClientUsers() is { } names)
        {
            var passwords = Split(settings.Use("client.passwords", "client.password"));
            if (passwords.Length != Split(names).Length)
            {
                throw names.Error("KAFKA_CLIENT_PASSWORDS must have one password for each user");
            }

            foreach (var (name, password) in Split(names).Zip(passwords))
            {
                users[name] = password;
            }
        }

        var all = QueuedUsers();
        foreach (var (name, password) in users)
        {
            if (!all.TryAdd(name, new(password, password)) && all[name].Joined != password)
            {
                settings.Warnings.Add(
                    $"User {name} has different passwords for PLAIN and SCRAM, and only those for SCRAM are valid; "
                    + "use one password, or two users");
            }
        }

        return all;
    }

    /// <summary>Reads credentials in the form of <c>--add-scram</c>, one per line. A lone one serves both.</summary>
    private Dictionary<string, UserPasswords> QueuedUsers()
    {
        var added = settings.Use("add.scram");
        var users = new Dictionary<string, UserPasswords>();
        var (sha256, sha512) = (new Dictionary<string, string>(), new Dictionary<string, string>());
        foreach (var line in added?.Value.Split('\n') ?? [])
        {
            var options = ConfigList.Parse(line) is [var (_, value)] ? ConfigList.OptionsOf(value) : [];
            if (!options.TryGetValue("name", out var name) || !options.TryGetValue("password", out var password))
            {
                throw added!.Error("expected --add-scram SCRAM-SHA-512=[name=NAME,password=PASSWORD]");
            }

            var variant = line.StartsWith(ScramMechanism.Sha256.Name, StringComparison.Ordinal) ? sha256 : sha512;
            variant[name] = password;
            users[name] = new(sha256.GetValueOrDefault(name, password), sha512.GetValueOrDefault(name, password))
            {
                IsFormatted = true,
            };
        }

        return users;
    }

    /// <summary>Bitnami's users. The older singular form counts only with its password.</summary>
    private KafkaSetting? ClientUsers() =>
        settings.Use("client.users") ?? (settings.Peek("client.password") is null ? null : settings.Use("client.user"));

    private KafkaSetting? PlainOf(ListenerSpec listener) => settings.Peek($"{listener.Prefix}plain.sasl.jaas.config");

    private static string[] Split(KafkaSetting? list) =>
        list?.Value.Split([',', ';', ' '], StringSplitOptions.RemoveEmptyEntries) ?? [];

    private static JaasEntry Parse(KafkaSetting setting)
    {
        try
        {
            // The images write variables into a properties file, so its escapes apply.
            var line = setting.Value.ReplaceLineEndings("\n").Replace("\\\n", " ", StringComparison.Ordinal);
            return JaasEntry.Parse(
                setting.IsVariable ? JavaProperties.Parse($"_={line.Replace('\n', ' ')}")["_"] : setting.Value);
        }
        catch (FormatException failure)
        {
            throw setting.Error(failure.Message);
        }
    }

    private ILookup<string, JaasEntry> ReadFile(bool isNeeded)
    {
        var path = JaasEntry.FileIn(settings.Peek("opts")?.Value);
        var source = path is null ? "JAAS" : settings.Use("opts")!.Name;

        // Bitnami's image copies its file from the mounted directory, or generates it from KAFKA_CLIENT_USERS.
        if (path is null || (path == $"{KafkaImagePaths.BitnamiConfig}/{BitnamiJaas}" && !File.Exists(path)))
        {
            path = settings.BitnamiFile(BitnamiJaas) ?? (ClientUsers() is null ? path : null);
        }

        return (path is null || !isNeeded
                ? []
                : KafkaSettings.ReadFile(source, path, static text => JaasEntry.ParseFile(TextFiles.Exact(text))))
            .ToLookup(static one => one.Section, static one => one.Entry, StringComparer.OrdinalIgnoreCase);
    }

    /// <summary>Follows Kafka's precedence: the listener's property, its section of the file, KafkaServer.</summary>
    private Dictionary<string, string> UsersOf(ListenerSpec listener, ILookup<string, JaasEntry> file)
    {
        var inline = Mechanisms.Select(mechanism => settings.Use($"{listener.Prefix}{mechanism}.sasl.jaas.config"))
            .OfType<KafkaSetting>().Select(Parse).ToList();
        var section = $"{listener.Name}.{ServerSection}";
        var ofFile = file[file.Contains(section) ? section : ServerSection].ToList();

        // A section may have further modules, such as Kerberos, for mechanisms that are not in use.
        var entries = inline.Concat(
            ofFile.FindAll(static one => one.Module == "PlainLoginModule") is [_, ..] plain ? plain : ofFile);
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
