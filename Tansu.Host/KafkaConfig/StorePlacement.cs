using Tansu.Codec.Platform;

namespace Tansu.Host.KafkaConfig;

/// <summary>Finds the directory for Kafka's records, in which the store gets a folder of its own.</summary>
internal static class StorePlacement
{
    private const string Folder = "tansu-data";

    /// <summary>Returns the store's directory. The order is an existing store, a mount, the image's volume.</summary>
    public static string InImage(KafkaSettings settings)
    {
        var named = Array.ConvertAll(settings.Use("log.dirs", "log.dir")?.Items ?? [], Path.GetFullPath);
        string[] places = [.. named, .. KafkaImagePaths.DataDirectories];

        // A read-only container has a tmpfs at /tmp, which is not meant for records unless log.dirs says so.
        var hasOwn = KafkaImagePaths.IsOnVolume(KafkaImagePaths.OwnVolume);
        var place = Array.Find(places, static one => Directory.Exists(Path.Combine(one, Folder)))
            ?? Array.Find(places, one => KafkaImagePaths.IsOnVolume(one, hasOwn && !named.Contains(one) ? "tmpfs" : ""))
            ?? KafkaImagePaths.OwnVolume;
        var earlier = Path.Combine(KafkaImagePaths.OwnVolume, Folder);
        if (Directory.Exists(earlier) && StoreIdentity(place) != StoreIdentity(KafkaImagePaths.OwnVolume))
        {
            settings.Warnings.Add(
                $"The earlier records in {earlier} are not served, because {place} is now mounted. "
                + $"To serve them instead, set STORAGE_ENGINE={LocalPaths.ToStoreUrl(earlier)}");
        }

        if (Array.Find(places, HasRecords) is { } old)
        {
            settings.Warnings.Add(
                $"{old} has records of Kafka, which Tansu cannot read and leaves untouched. "
                + "To copy them, run Kafka on these files again and use `tansu mirror`");
        }

        return Path.Combine(place, Folder);
    }

    /// <summary>Returns the store's directory in <c>log.dirs</c>; null if it stays in the working directory.</summary>
    /// <exception cref="KafkaConfigException">There are several stores, or Kafka itself uses the directory.</exception>
    public static string? OutsideImage(KafkaSettings settings, string workingDirectory)
    {
        if ((settings.Peek("log.dirs") ?? settings.Peek("log.dir")) is not { } setting)
        {
            return null;
        }

        var here = Path.GetFullPath(workingDirectory);
        var named = Array.ConvertAll(
            setting.Items, one => Path.TrimEndingDirectorySeparator(Path.GetFullPath(one, here)));
        string[] used = [.. named.Append(here).Where(HasStore).DistinctBy(StoreIdentity)];
        if (used is [var first, var second, ..])
        {
            throw setting.Error(
                $"both {Path.Combine(first, Folder)} and {Path.Combine(second, Folder)} exist; "
                + "set STORAGE_ENGINE to the one with this cluster's records");
        }

        var place = used.FirstOrDefault() ?? Array.Find(named, one => IsMeantForRecords(one, here));
        if (!named.Contains(place))
        {
            return null;
        }

        // Kafka does not start if its directory has a folder that belongs to no partition.
        if (used is [] && (File.Exists(Path.Combine(place!, "meta.properties")) || HasRecords(place!)))
        {
            throw setting.Error(
                $"{place} has Kafka's own files, which Tansu cannot read; set STORAGE_ENGINE to another directory, "
                + "and copy the records with `tansu mirror`");
        }

        settings.Use("log.dirs", "log.dir");
        return Path.Combine(place!, Folder);
    }

    /// <summary>Says which user can write to a store's directory. Bitnami's user, for example, is 1001.</summary>
    public static string AccessRemedy(string directory)
    {
        while (!Directory.Exists(directory) && Path.GetDirectoryName(directory) is { } parent)
        {
            directory = parent;
        }

        var user = PrivateFiles.OwnerOf(directory)?.User ?? 0;
        return $"To run as the owner of {directory}, add `user: \"{user}\"` to the service, "
            + $"or `runAsUser: {user}` in Kubernetes.";
    }

    private static string StoreIdentity(string place) => LocalPaths.IdentityOf(Path.Combine(place, Folder));

    private static bool HasStore(string place) => File.Exists(Path.Combine(place, Folder, "cluster"));

    /// <summary>Kafka's sample files name a folder in /tmp, and a container may have its volume elsewhere.</summary>
    private static bool IsMeantForRecords(string place, string workingDirectory)
    {
        var isSample = KafkaNames.Matches(place, KafkaImagePaths.SampleDirectories);
        var hasOtherVolume = IsVolume(workingDirectory) || IsVolume(Path.Combine(workingDirectory, Folder));

        // systemd's PrivateTmp and an emptyDir are mounts from a disk at /tmp, but are emptied like a tmpfs.
        return KafkaImagePaths.IsOnVolume(place, skippedTmp: "*") || !(isSample || hasOtherVolume);

        static bool IsVolume(string path) => Path.GetDirectoryName(path) is { } parent
            && KafkaImagePaths.IsOnVolume(path)
            && !KafkaImagePaths.IsOnVolume(parent);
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
