using System.IO.Enumeration;

namespace Tansu.Codec.Platform;

/// <summary>The paths at which users mount files into Kafka's Linux container images.</summary>
public static class KafkaImagePaths
{
    /// <summary>The directory of the *_FILENAME and *_CREDENTIALS files in Apache's and Confluent's images.</summary>
    public const string Secrets = "/etc/kafka/secrets";

    /// <summary>The properties file of Apache's image.</summary>
    public const string ApacheProperties = "/mnt/shared/config/server.properties";

    /// <summary>The directory whose files Bitnami's image copies over <see cref="BitnamiConfig"/>.</summary>
    public const string BitnamiMount = "/bitnami/kafka/config";

    /// <summary>The configuration directory of Bitnami's image.</summary>
    public const string BitnamiConfig = "/opt/bitnami/kafka/config";

    /// <summary>The volume that Tansu's image declares, for containers that mount none.</summary>
    public const string OwnVolume = "/var/lib/tansu";

    /// <summary>The files that Confluent's and Bitnami's images generate from variables.</summary>
    public static IReadOnlyList<string> GeneratedProperties { get; } =
        ["/etc/kafka/kafka.properties", $"{BitnamiConfig}/server.properties"];

    /// <summary>Patterns for the values of <c>log.dirs</c> in Kafka's sample files and in tutorials.</summary>
    public const string SampleDirectories = "/tmp/kafka* /tmp/kraft*";

    /// <summary>The directories in which the images keep Kafka's records, the most usual first.</summary>
    public static IReadOnlyList<string> DataDirectories { get; } =
    [
        "/var/lib/kafka/data", "/bitnami/kafka/data", "/kafka", "/kafka/data", "/data",
        "/tmp/kraft-combined-logs", "/tmp/kafka-logs",
    ];

    /// <summary>Whether a path lies in another mount than the container's root.</summary>
    /// <param name="path">The full path.</param>
    /// <param name="skippedTmp">A pattern for the types of file system that do not count at /tmp.</param>
    public static bool IsOnVolume(string path, string skippedTmp = "")
    {
        const string Mounts = "/proc/self/mounts";
        return File.Exists(Mounts) && File.ReadLines(Mounts).Any(line =>
            line.Split(' ') is [_, not "/" and var mount, var type, ..]
            && !(mount == "/tmp" && FileSystemName.MatchesSimpleExpression(skippedTmp, type))
            && $"{path}/".StartsWith($"{mount}/", StringComparison.Ordinal));
    }
}
