namespace Tansu.Host.KafkaConfig;

/// <summary>Settings of <c>--kafka-config</c> cannot be honored. The message has one line for each.</summary>
internal sealed class KafkaConfigException(string message) : Exception(message);
