using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>A feature of the cluster (KIP-584).</summary>
/// <param name="Name">The feature's name.</param>
/// <param name="LowestLevel">The lowest supported level.</param>
/// <param name="HighestLevel">The highest supported level.</param>
internal sealed record Feature(string Name, short LowestLevel, short HighestLevel)
{
    /// <summary>The level in force. Kafka's features come with the program.</summary>
    public short LevelAt(int formatLevel, int shardCount) => Name switch
    {
        FormatLevel.Feature => (short)formatLevel,
        Catalog.ShardCountFeature => (short)shardCount,
        _ => HighestLevel,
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
        new("group.version", 0, 1),
        new("metadata.version", 7, 33),
        new("share.version", 0, 2),
        new("streams.version", 0, 1),
        new("transaction.version", 0, 2),
        new(FormatLevel.Feature, FormatLevel.Lowest, FormatLevel.Highest),
        new(Catalog.ShardCountFeature, 1, Catalog.MaxShardCount),
    ];

    /// <summary>The level in force of one of Kafka's features; 0 if it is unknown.</summary>
    public static short LevelOf(string feature) =>
        All.FirstOrDefault(known => known.Name == feature)?.HighestLevel ?? 0;
}
