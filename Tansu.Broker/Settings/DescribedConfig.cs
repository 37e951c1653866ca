using Tansu.Domain;
using LogLevel = Tansu.CommandLine.LogLevel;

namespace Tansu.Broker.Settings;

/// <summary>A place where a configuration can get its value (KIP-226).</summary>
/// <param name="Name">The configuration's name in that place.</param>
/// <param name="Value">The value in that place.</param>
/// <param name="Source">The kind of place.</param>
internal readonly record struct ConfigSynonym(string Name, string Value, ConfigSource Source);

/// <summary>A configuration as DescribeConfigs shows it.</summary>
/// <param name="Name">Kafka's name.</param>
/// <param name="Type">The type of the value.</param>
/// <param name="Documentation">The effect in this broker.</param>
/// <param name="IsReadOnly">Whether it cannot be changed while the broker runs.</param>
/// <param name="Value">The value in force, as Kafka writes it; null for none.</param>
/// <param name="Synonyms">
/// The places where the value can come from; the first one is in force. Empty for a default without a name elsewhere.
/// </param>
internal sealed record DescribedConfig(
    string Name, ConfigType Type, string Documentation, bool IsReadOnly, string? Value, ConfigSynonym[] Synonyms)
{
    /// <summary>
    /// Kafka sets this configuration for all brokers while eligible leader replicas are in use (KIP-966), and so lists
    /// it with every topic.
    /// </summary>
    private const string AlwaysSet = "min.insync.replicas";

    /// <summary>The source of the value in force.</summary>
    public ConfigSource Source => Synonyms.Length == 0 ? ConfigSource.Default : Synonyms[0].Source;

    /// <summary>Returns those of some configurations that a topic has.</summary>
    public static IEnumerable<DescribedConfig> OfTopic(
        CatalogState catalog, Topic topic, IEnumerable<ConfigDefinition> definitions) => definitions
        .Where(definition => !definition.IsInternal || topic.Configs.ContainsKey(definition.Name))
        .Select(definition =>
        {
            ConfigSynonym[] synonyms = definition.BrokerSynonym is null ? [] : [.. Inherited(catalog, definition)];
            return topic.Configs.TryGetValue(definition.Name, out var own)
                ? Of(definition, definition.Name, own, [new ConfigSynonym(definition.Name, own, ConfigSource.DynamicTopic), .. synonyms])
                : Of(definition, definition.Name, synonyms.Length == 0 ? definition.Default : synonyms[0].Value, synonyms);
        });

    /// <summary>Returns the broker's defaults for topics.</summary>
    public static IEnumerable<DescribedConfig> OfDefaults(CatalogState catalog) => TopicConfig.definitions
        .Where(static definition => definition.BrokerSynonym is not null)
        .Select(definition =>
        {
            ConfigSynonym[] synonyms = [.. Inherited(catalog, definition)];
            return Of(definition, definition.BrokerSynonym!, synonyms.Length == 0 ? null : synonyms[0].Value, synonyms);
        });

    /// <summary>Returns the limits by prefix that are set.</summary>
    public static IEnumerable<DescribedConfig> OfLimits(CatalogState catalog) =>
        from limit in catalog.DefaultConfigs
        where PrefixLimits.isLimit(limit.Key)
        let synonym = new ConfigSynonym(limit.Key, limit.Value, ConfigSource.DynamicDefaultBroker)
        select Of(PrefixLimits.definitionOf(limit.Key), limit.Key, limit.Value, [synonym]);

    /// <summary>Returns the defaults and limits for topics that are set for all brokers.</summary>
    public static IEnumerable<DescribedConfig> OfAllBrokers(CatalogState catalog) => OfDefaults(catalog)
        .Where(static config => config.Source == ConfigSource.DynamicDefaultBroker)
        .Select(static config => config with { Synonyms = [config.Synonyms[0]] })
        .Concat(OfLimits(catalog));

    /// <summary>Returns the configurations that are set on a single broker.</summary>
    public static IEnumerable<DescribedConfig> OfBroker(CatalogState catalog, int nodeId)
    {
        var own = Catalog.ownerConfigs(catalog, ConfigOwner.NewOneBroker(nodeId));
        return BrokerConfig.definitions
            .Where(definition => own.ContainsKey(definition.Name))
            .Select(definition => Of(
                definition,
                definition.Name,
                own[definition.Name],
                [new ConfigSynonym(definition.Name, own[definition.Name], ConfigSource.DynamicBroker)]));
    }

    /// <summary>Returns all configurations of a group, even if there is no such group.</summary>
    public static IEnumerable<DescribedConfig> OfGroup(CatalogState catalog, BrokerSettings settings, string groupId)
    {
        var own = Catalog.ownerConfigs(catalog, ConfigOwner.NewOneGroup(groupId));
        return GroupConfig.definitions.Where(definition => !definition.IsInternal || own.ContainsKey(definition.Name)).Select(definition =>
        {
            var usual = settings.GroupDefaultOf(definition);
            var fallback = new ConfigSynonym(
                definition.BrokerSynonym!, usual, usual == definition.Default ? ConfigSource.Default : ConfigSource.StaticBroker);
            return own.TryGetValue(definition.Name, out var value)
                ? Of(definition, definition.Name, value, [new ConfigSynonym(definition.Name, value, ConfigSource.Group), fallback])
                : Of(definition, definition.Name, usual, [fallback]);
        });
    }

    /// <summary>Returns the only logger, with Kafka's name for it and for its level.</summary>
    public static DescribedConfig OfRootLogger(LogLevel level) => new(
        "root",
        ConfigType.String,
        "The log level (--log-level).",
        IsReadOnly: true,
        LevelName(level),
        [new ConfigSynonym("root", LevelName(level), ConfigSource.BrokerLogger)]);

    /// <summary>
    /// The places where a topic's default can come from. Kafka keeps some defaults in another unit
    /// (<c>log.retention.hours</c>). Such a default is listed only behind a value that overrides it.
    /// </summary>
    private static IEnumerable<ConfigSynonym> Inherited(CatalogState catalog, ConfigDefinition definition)
    {
        var name = definition.BrokerSynonym!;
        var isSet = catalog.DefaultConfigs.TryGetValue(definition.Name, out var value);
        if (isSet || name == AlwaysSet)
        {
            yield return new ConfigSynonym(name, isSet ? value! : definition.Default, ConfigSource.DynamicDefaultBroker);
        }

        if (definition.OlderSynonym is not { Value: var older })
        {
            yield return new ConfigSynonym(name, definition.Default, ConfigSource.Default);
        }
        else if (isSet)
        {
            yield return new ConfigSynonym(older.Item1, older.Item2, ConfigSource.Default);
        }
    }

    private static DescribedConfig Of(ConfigDefinition definition, string name, string? value, ConfigSynonym[] synonyms) => new(
        name,
        definition.Type,
        definition.Documentation,
        IsReadOnly: false,
        value is null ? null : TopicConfig.written(definition, value),
        Array.ConvertAll(synonyms, synonym => synonym with { Value = TopicConfig.written(definition, synonym.Value) }));

    private static string LevelName(LogLevel level) => level switch
    {
        LogLevel.Verbose => "TRACE",
        LogLevel.Debug => "DEBUG",
        LogLevel.Information => "INFO",
        LogLevel.Warning => "WARN",
        LogLevel.Error => "ERROR",
        _ => "FATAL",
    };
}
