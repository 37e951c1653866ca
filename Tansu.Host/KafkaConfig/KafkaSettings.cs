using Tansu.Client;
using Tansu.Codec.Text;
using Tansu.CommandLine;
using Tansu.Tool.Connecting;
using static Tansu.Codec.Platform.KafkaImagePaths;

namespace Tansu.Host.KafkaConfig;

/// <summary>Kafka's settings and their translation. Tracks the used ones, so that none is dropped silently.</summary>
internal sealed class KafkaSettings
{
    public const string Prefix = "KAFKA_";
    public const string BitnamiPrefix = "KAFKA_CFG_";

    private readonly IReadOnlyDictionary<string, string> _given;
    private readonly Dictionary<string, KafkaSetting> _settings = [];
    private readonly HashSet<KafkaSetting> _used = [];

    /// <summary>Collects the KAFKA_* variables. Bitnami's spelling wins over the plain one.</summary>
    public KafkaSettings(IReadOnlyDictionary<string, string> given)
    {
        _given = given;
        foreach (var (name, value) in given)
        {
            if (name.StartsWith(BitnamiPrefix, StringComparison.Ordinal))
            {
                var setting = new KafkaSetting(name, name[BitnamiPrefix.Length..], value);
                _settings[setting.Key] = setting;
            }
            else if (name.StartsWith(Prefix, StringComparison.Ordinal)
                && name != BrokerFlags.KafkaConfig.Variable
                && !KafkaNames.IsServiceLink(name, value))
            {
                var setting = new KafkaSetting(name, KafkaNames.KeyOf(name[Prefix.Length..]), value);
                _settings.TryAdd(setting.Key, setting);
            }
        }
    }

    /// <summary>The resulting defaults for Tansu's variables.</summary>
    public Dictionary<string, string> Variables { get; } = [];

    /// <summary>The sentences to log as warnings.</summary>
    public List<string> Warnings { get; } = [];

    /// <summary>The settings that <see cref="Use"/> has returned, ordered by name.</summary>
    public KafkaSetting[] Used => [.. _used.OrderBy(static one => one.Name, StringComparer.Ordinal)];

    /// <summary>The other settings, ordered by name.</summary>
    public KafkaSetting[] Unused =>
        [.. _settings.Values.Where(IsSet).Except(_used).OrderBy(static one => one.Name, StringComparer.Ordinal)];

    /// <summary>Reads and parses a file that a setting names.</summary>
    public static T ReadFile<T>(string setting, string path, Func<string, T> parse)
    {
        try
        {
            return parse(TextFiles.Decode(CertificateFiles.Read(setting, path)));
        }
        catch (KafkaClientException failure)
        {
            throw new KafkaConfigException(failure.Message);
        }
        catch (FormatException failure)
        {
            throw new KafkaConfigException($"{setting}: {path}: {failure.Message}");
        }
    }

    /// <summary>Adds a properties file. Variables override it, as in the images.</summary>
    /// <returns>False for a client's file, which is skipped. Applications use the name KAFKA_CONFIG too.</returns>
    public bool TryAddFile(string path)
    {
        if (path.AsSpan().ContainsAny("={@\n") && !File.Exists(path))
        {
            // Inline settings may contain a password, so the message must not repeat them.
            throw new KafkaConfigException(
                "--kafka-config (KAFKA_CONFIG): expected env or the path of a server.properties file. "
                + "If the variable is meant for another program, unset it for the broker");
        }

        var properties = ReadFile(BrokerFlags.KafkaConfig.Name, path, JavaProperties.Parse);
        if (properties.Count == 0)
        {
            throw new KafkaConfigException($"{path} has no settings; check that the right file is mounted");
        }

        const string OfBroker = "*listener* log.* *.roles node.id broker.id zookeeper.* authorizer.* super.* allow.*";
        if (properties.ContainsKey("bootstrap.servers")
            && !properties.Keys.Any(static name => KafkaNames.Matches(name, OfBroker)))
        {
            Warnings.Add($"{path} is ignored, because it configures a Kafka client, not a broker");
            return false;
        }

        foreach (var (name, value) in properties)
        {
            // A line that is no property may be the rest of a password, so the message must not repeat it.
            if (!name.All(static one => char.IsAsciiLetterOrDigit(one) || one is '.' or '_' or '-')
                || name.StartsWith(Prefix, StringComparison.Ordinal))
            {
                throw new KafkaConfigException(
                    $"{path} is not a server.properties file: expected only lines such as num.partitions=3");
            }

            var setting = new KafkaSetting(name, name, value);
            _settings[setting.Key] = Peek(setting.Key) ?? setting;
        }

        return true;
    }

    /// <summary>Finds a file where users mount it into Bitnami's image; null if there is none.</summary>
    public string? BitnamiFile(string name) => Array.Find(
        [$"{Use("mounted.conf.dir")?.Value ?? BitnamiMount}/{name}", $"{BitnamiConfig}/{name}"],
        File.Exists);

    /// <summary>Returns a setting without counting it as applied; null if it is not set.</summary>
    public KafkaSetting? Peek(string key) => _settings.GetValueOrDefault(key) is { } one && IsSet(one) ? one : null;

    /// <summary>Returns the first of these settings that is set, and counts all of them as applied.</summary>
    public KafkaSetting? Use(params string[] keys)
    {
        var found = keys.Select(Peek).OfType<KafkaSetting>().ToList();
        _used.UnionWith(found);
        return found.FirstOrDefault();
    }

    /// <summary>Returns a setting that Kafka allows per listener, and that Tansu has once for all of them.</summary>
    public KafkaSetting? UseShared(ListenerSpec[] listeners, string key)
    {
        var each = Array.ConvertAll(listeners, listener => Use(listener.Prefix + key, key));
        return each.DistinctBy(static one => one?.Value).Count() > 1
            ? throw each.First(one => one is not null && one.Key != key)!
                .Error($"listeners cannot differ in {key}; set one value for all of them")
            : each.FirstOrDefault();
    }

    /// <summary>The value that the user has given for one of Tansu's flags; null for none.</summary>
    public string? Own(BrokerFlag flag) => _given.GetValueOrDefault(flag.Variable) is { Length: > 0 } own ? own : null;

    /// <summary>Whether the user has turned one of Tansu's flags on.</summary>
    public bool IsOn(BrokerFlag flag) => Own(flag) is { } own && flag.Read(own) is { IsOk: true, ResultValue: true };

    /// <summary>Sets a flag to a setting's value, or to one derived from it. Does nothing without a setting.</summary>
    public void Set(BrokerFlag flag, KafkaSetting? source, string? derived = null)
    {
        if (source is null)
        {
            return;
        }

        var value = derived ?? source.Value;
        if (Own(flag) is not { } own)
        {
            Variables[flag.Variable] = flag.Read(value) is { IsError: true } invalid
                ? throw source.Error($"invalid value for {flag.Name}: expected {invalid.ErrorValue}")
                : value;
        }
        else if (own != value)
        {
            Warnings.Add($"{source.Name} has no effect, because {flag.Name} ({flag.Variable}) overrides it");
        }
    }

    // An empty cleanup policy keeps all records.
    private static bool IsSet(KafkaSetting setting) => setting.Value.Length > 0 || setting.Key == "log.cleanup.policy";
}
