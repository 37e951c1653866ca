using Tansu.Client;
using Tansu.CommandLine;

namespace Tansu.Tool.Terminal;

/// <summary>Adds advice to errors whose wording the broker shares with Kafka.</summary>
internal static class ErrorHints
{
    /// <summary>Suggests a topic configuration for an unknown one; empty for any other error.</summary>
    public static string For(KafkaError error)
    {
        if (error.Message.Split("Unknown topic config name: ") is not [_, var typed])
        {
            return "";
        }

        if (typed.StartsWith("redpanda.iceberg.", StringComparison.Ordinal))
        {
            return " To write the topic to a table, set tansu.lake; `tansu lake preview` shows its columns.";
        }

        var names = Array.ConvertAll(Domain.TopicConfig.definitions, static one => one.Name);
        var withUnit = Array.FindAll(names, name => name == $"{typed}.ms" || name == $"{typed}.bytes");
        return withUnit.Length == 0
            ? Spelling.Hint(typed, names)
            : $" Did you mean '{string.Join("' or '", withUnit.OrderDescending(StringComparer.Ordinal))}'?";
    }
}
