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
}
