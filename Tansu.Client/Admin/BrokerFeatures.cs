namespace Tansu.Client;

/// <summary>The levels of a broker's features (KIP-584). A level is 0 if the broker does not tell it.</summary>
/// <param name="MetadataLevel">The highest level of <c>metadata.version</c> that the broker supports.</param>
/// <param name="FormatLevel">The format level of a Tansu cluster.</param>
/// <param name="HighestFormatLevel">The highest format level that the broker supports.</param>
/// <param name="ShardCount">The number of shards of a Tansu cluster.</param>
internal readonly record struct BrokerFeatures(int MetadataLevel, int FormatLevel, int HighestFormatLevel, int ShardCount)
{
    /// <summary>The name of the feature that stands for the format level.</summary>
    public const string FormatLevelName = "tansu.format.level";

    /// <summary>The name of the feature that stands for the number of shards.</summary>
    public const string ShardCountName = "tansu.shard.count";
}
