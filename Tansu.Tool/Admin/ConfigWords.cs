using Tansu.Codec.Messages;

namespace Tansu.Tool.Admin;

/// <summary>Converts the numbers in DescribeConfigs to Kafka's words (KIP-226, KIP-569).</summary>
internal static class ConfigWords
{
    /// <summary>The source of a value that is set on a topic.</summary>
    public const sbyte TopicSource = 1;

    private const sbyte DefaultSource = 5;
    private const sbyte DynamicBrokerSource = 2;
    private const sbyte DynamicDefaultSource = 3;
    private const sbyte StaticBrokerSource = 4;

    /// <summary>Describes a default that a Tansu broker omits, since Kafka's tools do not know the name.</summary>
    public static DescribeConfigsResponse.DescribeConfigsResourceResult DefaultOf(Domain.ConfigDefinition definition) =>
        new()
        {
            Name = definition.Name,
            Value = definition.Default,
            ConfigSource = DefaultSource,
            ConfigType = (sbyte)definition.Type,
            Documentation = definition.Documentation,
        };

    /// <summary>Whether a value may differ between brokers.</summary>
    public static bool IsOfOneBroker(DescribeConfigsResponse.DescribeConfigsResourceResult config) =>
        config.ConfigSource is DynamicBrokerSource or StaticBrokerSource;

    /// <summary>The source of a value.</summary>
    public static string Source(sbyte source) => source switch
    {
        TopicSource => "DYNAMIC_TOPIC_CONFIG",
        DynamicBrokerSource => "DYNAMIC_BROKER_CONFIG",
        DynamicDefaultSource => "DYNAMIC_DEFAULT_BROKER_CONFIG",
        StaticBrokerSource => "STATIC_BROKER_CONFIG",
        DefaultSource => "DEFAULT_CONFIG",
        6 => "DYNAMIC_BROKER_LOGGER_CONFIG",
        7 => "DYNAMIC_CLIENT_METRICS_CONFIG",
        8 => "GROUP_CONFIG",
        _ => "UNKNOWN",
    };

    /// <summary>The type of a value.</summary>
    public static string Type(sbyte type) => type switch
    {
        1 => "BOOLEAN",
        2 => "STRING",
        3 => "INT",
        4 => "SHORT",
        5 => "LONG",
        6 => "DOUBLE",
        7 => "LIST",
        8 => "CLASS",
        9 => "PASSWORD",
        _ => "UNKNOWN",
    };

    /// <summary>
    /// Whether a value was set by a user. Kafka 4 sets <c>min.insync.replicas</c> for all brokers to its own default,
    /// and lists that with every topic; it does not count here.
    /// </summary>
    public static bool IsSet(DescribeConfigsResponse.DescribeConfigsResourceResult config) => config.ConfigSource switch
    {
        DefaultSource => false,
        DynamicDefaultSource => !Array.Exists(config.Synonyms, synonym => synonym.Source == DefaultSource && synonym.Value == config.Value),
        _ => true,
    };
}
