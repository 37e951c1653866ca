namespace Tansu.Host.KafkaConfig;

/// <summary>A setting for Kafka's broker or its image. Messages never contain a value that may be secret.</summary>
/// <param name="name">The variable or property as the user wrote it.</param>
/// <param name="key">The name without the image's prefix.</param>
/// <param name="value">The value.</param>
internal sealed class KafkaSetting(string name, string key, string value)
{
    /// <summary>The variable or property as the user wrote it.</summary>
    public string Name => name;

    /// <summary>Kafka's name of the setting, in the form of <see cref="Normalize"/>.</summary>
    public string Key { get; } = Normalize(key);

    /// <summary>The value.</summary>
    public string Value { get; } = value.Trim();

    /// <summary>Whether the setting is a variable, which an image writes into a properties file.</summary>
    public bool IsVariable => name.StartsWith(KafkaSettings.Prefix, StringComparison.Ordinal);

    /// <summary>Whether the setting is a variable as Apache's and Confluent's images spell it.</summary>
    public bool IsPlainVariable =>
        IsVariable && !name.StartsWith(KafkaSettings.BitnamiPrefix, StringComparison.Ordinal);

    /// <summary>The elements of a comma-separated value.</summary>
    public string[] Items => Value.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);

    /// <summary>Uses lower case and dots throughout, since the images spell _ and - in several ways.</summary>
    public static string Normalize(string name) =>
        string.Join('.', name.ToLowerInvariant().Split(['.', '_', '-'], StringSplitOptions.RemoveEmptyEntries));

    /// <summary>Creates an error about this setting.</summary>
    public KafkaConfigException Error(string reason) => new($"{name}: {reason}");
}
