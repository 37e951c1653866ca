using Tansu.Codec.Platform;

namespace Tansu.Host.KafkaConfig;

/// <summary>Finds the volume that a container mounts for Kafka, in which the store gets a folder of its own.</summary>
internal static class ImageVolume
{
    private const string Folder = "tansu-data";

    /// <summary>Returns the store's directory. An existing store comes first, and then a mounted directory.</summary>
    public static string Place(KafkaSettings settings)
    {
        var named = settings.Use("log.dirs", "log.dir")?.Items ?? [];
        string[] places = [.. named.Select(Path.GetFullPath), .. KafkaImagePaths.DataDirectories];
        var place = Array.Find(places, static one => Directory.Exists(Path.Combine(one, Folder)))
            ?? Array.Find(places, KafkaImagePaths.IsOnVolume)
            ?? KafkaImagePaths.DataDirectories[0];
        if (Array.Find(places, HasRecords) is { } old)
        {
            settings.Warnings.Add(
                $"{old} has records of Kafka, which Tansu cannot read and leaves untouched. "
                + "To copy them, run Kafka on these files again and use `tansu mirror`");
        }

        return Path.Combine(place, Folder);
    }

    /// <summary>Whether a topic's directory, as Kafka names it, has a segment that is not empty.</summary>
    private static bool HasRecords(string place)
    {
        var options = new EnumerationOptions { IgnoreInaccessible = true };
        return Directory.Exists(place) && new DirectoryInfo(place).EnumerateDirectories("*-*", options).Any(topic =>
            topic.Name != Folder
            && !topic.Name.StartsWith("__", StringComparison.Ordinal)
            && topic.EnumerateFiles("0*.log", options).Any(static segment => segment.Length > 0));
    }
}
