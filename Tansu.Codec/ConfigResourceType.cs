namespace Tansu.Codec;

/// <summary>The types of owners of configurations; the numbers are those of the config APIs.</summary>
public enum ConfigResourceType : sbyte
{
    /// <summary>A topic.</summary>
    Topic = 2,

    /// <summary>A broker; with an empty name, all brokers.</summary>
    Broker = 4,

    /// <summary>The loggers of a broker.</summary>
    BrokerLogger = 8,

    /// <summary>A subscription to client metrics (KIP-714).</summary>
    ClientMetrics = 16,

    /// <summary>A consumer group (KIP-848).</summary>
    Group = 32,
}
