namespace Tansu.Tool.KafkaTools;

/// <summary>The arguments of a Kafka tool are wrong, or its front end does not support them.</summary>
internal sealed class ToolUsageException(string message) : Exception(message);
