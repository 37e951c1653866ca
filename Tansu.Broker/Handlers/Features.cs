using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>A feature of the cluster (KIP-584).</summary>
/// <param name="Name">The feature's name.</param>
/// <param name="LowestLevel">The lowest supported level.</param>
/// <param name="HighestLevel">The highest supported level.</param>
internal sealed record Feature(string Name, short LowestLevel, short HighestLevel)
{
    /// <summary>The format level below which the feature is off.</summary>
    public int FormatLevelNeeded { get; init; }

    /// <summary>The level in force. Kafka's features come with the program, or with a format level.</summary>
    public short LevelAt(int formatLevel, int shardCount) => Name switch
    {
        FormatLevel.Feature => (short)formatLevel,
        Catalog.ShardCountFeature => (short)shardCount,
        _ => formatLevel >= FormatLevelNeeded ? HighestLevel : (short)0,
    };
}

/// <summary>The features that clients and consoles look for.</summary>
internal static class Features
{
    /// <summary>
    /// Consoles learn the version of Kafka from <c>metadata.version</c>: 33 stands for 4.4-IV2, the reference, and 7
    /// for 3.3-IV3, the lowest in Kafka 4. Clients use transactions v2 (KIP-890) if <c>transaction.version</c> is 2.
    /// </summary>
    public static IReadOnlyList<Feature> All { get; } =
    [
        new("group.version", 0, 1) { FormatLevelNeeded = 2 },
        new("metadata.version", 7, 33),
        new("share.version", 0, 2) { FormatLevelNeeded = 2 },
        new("streams.version", 0, 1) { FormatLevelNeeded = 2 },
        new("transaction.version", 0, 2),
        new(FormatLevel.Feature, FormatLevel.Lowest, FormatLevel.Highest),
        new(Catalog.ShardCountFeature, 1, Catalog.MaxShardCount),
    ];

    /// <summary>The level in force of one of Kafka's features; 0 if it is unknown.</summary>
    public static short LevelOf(string feature, int formatLevel) =>
        All.FirstOrDefault(known => known.Name == feature)?.LevelAt(formatLevel, shardCount: 0) ?? 0;
}
