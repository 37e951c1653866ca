using System.Globalization;

namespace Tansu.Engine;

/// <summary>The names of the shards' logs.</summary>
internal static class ShardNames
{
    public const string Prefix = "shard-";

    /// <summary>The number of the shard whose log has this name.</summary>
    public static int IndexOf(string logName) => int.Parse(logName.AsSpan(Prefix.Length), CultureInfo.InvariantCulture);
}
