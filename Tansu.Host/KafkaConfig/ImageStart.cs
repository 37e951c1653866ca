using Tansu.Codec.Platform;
using Tansu.CommandLine;

namespace Tansu.Host.KafkaConfig;

/// <summary>Stands in for <c>kafka-server-start</c> in the image that replaces Kafka's.</summary>
internal static class ImageStart
{
    /// <summary>The script's name.</summary>
    public const string Tool = "kafka-server-start";

    /// <summary>Turns the script's arguments, a properties file and overrides, into variables.</summary>
    /// <exception cref="KafkaConfigException">An argument is not supported.</exception>
    public static void Prepare(string[] arguments)
    {
        var flag = BrokerFlags.KafkaConfig.Variable;
        var source = Environment.GetEnvironmentVariable(flag) is { Length: > 0 } own ? own : "env";
        for (var rest = arguments.AsSpan(); !rest.IsEmpty;)
        {
            if (rest is ["--override", var setting, ..] && setting.Split('=', 2) is [var key, var value])
            {
                // Bitnami's spelling wins over the plain one, and both win over the file.
                var name = KafkaSetting.Normalize(key).Replace('.', '_').ToUpperInvariant();
                ThisProcess.SetVariable(KafkaSettings.BitnamiPrefix + name, value);
                rest = rest[2..];
                continue;
            }

            if (rest[0].StartsWith('-'))
            {
                throw new KafkaConfigException($"{Tool}: expected a properties file and --override NAME=VALUE");
            }

            // The images generate these files from the variables.
            source = KafkaImagePaths.GeneratedProperties.Contains(rest[0]) && !File.Exists(rest[0]) ? source : rest[0];
            rest = rest[1..];
        }

        ThisProcess.SetVariable(flag, source);
    }

    /// <summary>The lines of Kafka's log that Testcontainers and scripts wait for.</summary>
    public static string[] ReadyLines(KafkaSettings settings)
    {
        var given = (settings.Peek("node.id") ?? settings.Peek("broker.id"))?.Value;
        var id = uint.TryParse(given, out var number) ? number : 1;
        return
        [
            $"[BrokerLifecycleManager id={id}] Transitioning from RECOVERY to RUNNING.",
            $"[KafkaServer id={id}] started (kafka.server.KafkaServer)",
            $"[KafkaRaftServer nodeId={id}] Kafka Server started (kafka.server.KafkaRaftServer)",
        ];
    }
}
