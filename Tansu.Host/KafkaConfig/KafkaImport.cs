using System.Globalization;
using Tansu.CommandLine;
using Tansu.Domain;
using Tansu.Host.Network;
using static Tansu.Codec.Platform.KafkaImagePaths;

namespace Tansu.Host.KafkaConfig;

/// <summary>
/// The translation of Kafka's broker settings for <c>--kafka-config</c>. Without that flag it only reports them.
/// Decision 0082 has the reasons.
/// </summary>
internal sealed class KafkaImport
{
    private readonly KafkaSettings _settings;
    private readonly ListenerSpec[] _listeners = [];

    /// <summary>The directory that the image has chosen for the store.</summary>
    private readonly string? _imageDirectory;

    /// <summary>Says that log.dirs has chosen the store, outside the image.</summary>
    private readonly string? _storeNote;

    /// <summary>Translates the settings among a broker's variables.</summary>
    /// <param name="given">The variables.</param>
    /// <param name="isImage">Whether the broker stands in for Kafka in its container image.</param>
    /// <param name="workingDirectory">The directory that has the store by default.</param>
    /// <exception cref="KafkaConfigException">A setting is invalid, or is critical and has no equivalent.</exception>
    public KafkaImport(IReadOnlyDictionary<string, string> given, bool isImage = false, string workingDirectory = ".")
    {
        _settings = new(given);
        if (_settings.Own(BrokerFlags.KafkaConfig)?.Trim() is not { } source)
        {
            ReportIgnored();
            return;
        }

        if (source == "none")
        {
            return;
        }

        var file = source != "env" ? source
            : File.Exists(ApacheProperties) ? ApacheProperties
            : _settings.BitnamiFile("server.properties");
        if (file is not null && !_settings.TryAddFile(file) && source != "env")
        {
            ReportIgnored();
            return;
        }

        IsEnabled = true;
        IsImage = isImage;
        _imageDirectory = Deployment.Check(_settings, isImage, workingDirectory);
        if (!isImage && Variables.GetValueOrDefault(BrokerFlags.StorageEngine.Variable) is { } store)
        {
            _storeNote = $"The store is {store}, in log.dirs. To choose another directory, set STORAGE_ENGINE";
            Notes.Add(_storeNote);
        }

        ReadyLines = isImage ? ImageStart.ReadyLines(_settings) : [];
        Topics = TopicImport.Translate(_settings);
        _listeners = ListenerImport.Translate(_settings);
        if (Array.FindAll(_listeners, static one => one.HasTls) is [_, ..] withTls)
        {
            KeystorePasswords = new TlsImport(_settings, withTls).Translate();
        }

        if (Array.FindAll(_listeners, static one => one.HasSasl) is [_, ..] withSasl)
        {
            Users = new SaslImport(_settings, withSasl).Translate();
        }

        TranslateAuthorizer();
        TranslateValues();
        ReportRest();
    }

    /// <summary>Whether Kafka's settings are applied.</summary>
    public bool IsEnabled { get; }

    /// <summary>Whether the broker stands in for Kafka in its container image.</summary>
    public bool IsImage { get; }

    /// <summary>The end of the error for a store that these settings have placed, and that is not writable.</summary>
    public string AccessRemedy =>
        $" {(_imageDirectory is null ? _storeNote : StorePlacement.AccessRemedy(_imageDirectory))}".TrimEnd();

    /// <summary>The names of the listeners whose host is given as localhost.</summary>
    public string[] ListenersOnLocalhost =>
        [.. _listeners.Where(static one => one.IsOnLocalhost).Select(static one => one.Name)];

    /// <summary>The defaults for Tansu's variables.</summary>
    public IReadOnlyDictionary<string, string> Variables => _settings.Variables;

    /// <summary>The cluster-wide topic defaults, by the name of the topic config.</summary>
    public Dictionary<string, string> TopicDefaults { get; } = [];

    /// <summary>The topics to create if they are missing.</summary>
    public NewTopic[] Topics { get; } = [];

    /// <summary>The settings that ask for a specific broker id. With -1, Kafka assigns one too.</summary>
    public IEnumerable<KafkaSetting> NodeIds =>
        _settings.Unused.Where(static one => one.Key is "node.id" or "broker.id" && uint.TryParse(one.Value, out _));

    /// <summary>The lines to print once the broker serves clients.</summary>
    public string[] ReadyLines { get; } = [];

    /// <summary>The passwords by user; null without a SASL listener.</summary>
    public Dictionary<string, UserPasswords>? Users { get; }

    /// <summary>The passwords of keystores and keys; null without a TLS listener.</summary>
    public KeystorePasswords? KeystorePasswords { get; }

    /// <summary>The sentences to log as information.</summary>
    public List<string> Notes { get; } = [];

    /// <summary>The sentences to log as warnings.</summary>
    public List<string> Warnings => _settings.Warnings;

    private static string WithEquivalent(KafkaSetting setting) =>
        KafkaNames.EquivalentOf(setting.Key) is { } equivalent ? $"{setting.Name} (use {equivalent})"
        : KafkaNames.IsUnneeded(setting.Key) ? $"{setting.Name} (not needed)"
        : $"{setting.Name} (no equivalent)";

    private static void AddList(List<string> lines, string title, IEnumerable<string> names)
    {
        if (string.Join(", ", names) is { Length: > 0 } list)
        {
            lines.Add($"{title}: {list}");
        }
    }

    /// <summary>Stays silent for variables such as KAFKA_HOME or KAFKA_BROKERS, which other software reads.</summary>
    private void ReportIgnored()
    {
        var all = _settings.Unused;
        if (Array.FindAll(all, static one => KafkaNames.IsUnsafeToIgnore(one.Key)) is [_, ..] ofBroker)
        {
            throw new KafkaConfigException(
                $"{string.Join(", ", ofBroker.Select(WithEquivalent))}: ignoring these settings of a Kafka broker "
                + "could expose or lose records. Set KAFKA_CONFIG=env to apply them, or KAFKA_CONFIG=none to ignore "
                + "them");
        }

        if (all.Any(static one => KafkaNames.EquivalentOf(one.Key) is not null || KafkaNames.IsCritical(one.Key)))
        {
            AddList(Warnings, "Kafka settings are ignored unless you set KAFKA_CONFIG=env", all.Select(WithEquivalent));
        }
    }

    private void TranslateAuthorizer()
    {
        const string Standard =
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer kafka.security.auth*.*AclAuthorizer";
        var flag = BrokerFlags.AllowEveryoneIfNoAclFound;
        if (_settings.Use("authorizer.class.name") is { } authorizer)
        {
            _settings.Variables[flag.Variable] = KafkaNames.Matches(authorizer.Value, Standard)
                ? "false"
                : throw authorizer.Error("custom authorizers are not supported; use StandardAuthorizer and ACLs");
        }
        else if (_settings.Use("allow.everyone.if.no.acl.found") is var everyone
            && (Users is not null || everyone is not null || _settings.Peek("super.users") is not null)
            && (_settings.Own(flag) ?? _settings.Own(BrokerFlags.SuperUsers)
                ?? _settings.Own(BrokerFlags.AdminUser)) is null)
        {
            if (everyone is not null && !KafkaNames.Matches(everyone.Value, "true"))
            {
                Warnings.Add($"{everyone.Name} has no effect: as in Kafka, it needs authorizer.class.name");
            }

            _settings.Variables[flag.Variable] = "true";
            Notes.Add("authorizer.class.name is not set, so every client has full access to resources without ACLs");
        }
        else
        {
            _settings.Set(flag, everyone);
        }
    }

    private void TranslateValues()
    {
        // The finest unit comes last and wins, as in Kafka.
        foreach (var setting in _settings.Unused.OrderByDescending(UnitMsOf))
        {
            if (KafkaNames.FlagOf(setting.Key) is { } flag && !HasNoEffect(setting))
            {
                _settings.Set(flag, setting, UseClamped(setting));
            }
            else if (KafkaNames.TopicDefaultOf(setting.Key) is { } config)
            {
                var value = UseClamped(setting);
                if (long.TryParse(value, CultureInfo.InvariantCulture, out var number))
                {
                    value = number < 0 && config.Name == "retention.ms" ? "-1"
                        : $"{(decimal)number * UnitMsOf(setting)}";
                }

                var valid = TopicConfig.validate(config.Name, value);
                TopicDefaults[config.Name] = valid.IsOk ? valid.ResultValue : throw setting.Error(valid.ErrorValue);
            }
        }

        if (TopicDefaults.GetValueOrDefault("retention.ms") == "0")
        {
            throw _settings.Use("log.retention.ms", "log.retention.minutes", "log.retention.hours")!
                .Error("0 would delete all records; use -1 for unlimited retention");
        }

        static int UnitMsOf(KafkaSetting setting) =>
            Path.GetExtension(setting.Key) switch { ".hours" => 3_600_000, ".minutes" => 60_000, _ => 1 };
    }

    private string UseClamped(KafkaSetting setting)
    {
        _settings.Use(setting.Key);
        if (long.TryParse(setting.Value, CultureInfo.InvariantCulture, out var number)
            && KafkaNames.Clamp(setting.Key, number) is var nearest && nearest != number)
        {
            Warnings.Add($"{setting.Name} is outside the supported range; using {nearest}");
            return $"{nearest}";
        }

        return setting.Value;
    }

    /// <summary>Whether a setting asks for Tansu's own behavior, or applies to no listener for clients.</summary>
    private bool HasNoEffect(KafkaSetting setting)
    {
        const string Implied = "log.cleaner.enable=true *ssl.client.auth=none security.protocol=* "
            + "*principal.builder.class=org.apache.kafka.*.DefaultKafkaPrincipalBuilder "
            + "*.sasl.server.callback.handler.class=org.apache.kafka.*.OAuthBearerValidatorCallbackHandler "
            + "*.sasl.server.callback.handler.class=org.apache.kafka.*.PlainServerCallbackHandler";
        var (listener, key) = Split(setting);
        var areListenersKnown = _settings.Own(BrokerFlags.ListenerUrl) is null;
        return KafkaNames.Matches($"{setting.Key}={setting.Value}", Implied)
            || (areListenersKnown && listener is null && KafkaNames.Matches(key, "listener.name.*"))
            || (areListenersKnown && KafkaNames.Matches(key, "ssl.* tls.*")
                && !(listener?.HasTls ?? KeystorePasswords is not null))
            || (areListenersKnown && KafkaNames.Matches(key, "sasl.*") && !(listener?.HasSasl ?? Users is not null))

            // Kafka's broker ignores this setting without the prefix of a listener and a mechanism.
            || (Users is { Count: > 0 } && setting.Key == "sasl.jaas.config");
    }

    /// <summary>Separates an open listener from a setting's key, and drops the SASL mechanism after it.</summary>
    private (ListenerSpec? Listener, string Key) Split(KafkaSetting setting)
    {
        var key = setting.Key;
        var listener = _listeners.Where(one => key.StartsWith(one.Prefix, StringComparison.Ordinal))
            .MaxBy(static one => one.Prefix.Length);
        key = key[(listener?.Prefix.Length ?? 0)..];
        var mechanism = Array.Find(SaslImport.Mechanisms, one => key.StartsWith($"{one}.", StringComparison.Ordinal));
        return (listener, listener is null || mechanism is null ? key : key[(mechanism.Length + 1)..]);
    }

    /// <summary>A listener's setting keeps its prefix only if <c>--listener-url</c> hides the listeners.</summary>
    private bool IsCritical(KafkaSetting setting) => Split(setting).Key is var key
        && (KafkaNames.IsCritical(key) || KafkaNames.Matches(key, "listener.name.*"));

    private void ReportRest()
    {
        var unneeded = Array.FindAll(_settings.Unused, one => KafkaNames.IsUnneeded(one.Key) || HasNoEffect(one));
        var ignored = _settings.Unused.Except(unneeded).ToList();
        if (ignored.FindAll(IsCritical) is [_, ..] critical)
        {
            throw new KafkaConfigException(string.Join('\n', critical.Select(static one =>
                $"{WithEquivalent(one)}: cannot apply this security or retention setting; replace or remove it")));
        }

        AddList(Notes, "Kafka settings applied", _settings.Used.Select(static one => one.Name));
        AddList(Notes, "Kafka settings not needed", unneeded.Except(NodeIds).Select(static one => one.Name));
        AddList(Warnings, "Kafka settings ignored", ignored.Select(WithEquivalent));
    }
}
