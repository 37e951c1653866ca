using Tansu.Codec;
using Tansu.Domain;

namespace Tansu.Engine.Restoring;

/// <summary>A deleted topic with its size, which is null unless it was measured.</summary>
/// <param name="Topic">The deleted topic.</param>
/// <param name="Offsets">The number of offsets between the starts and the ends of all partitions.</param>
/// <param name="Bytes">The stored size of the records.</param>
public sealed record Deletion(DeletedTopic Topic, long? Offsets = null, long? Bytes = null)
{
    /// <summary>The most deletions in one message.</summary>
    private const int MaxListed = 10;

    /// <summary>The topic's id, as Kafka's tools show it.</summary>
    public string Id => KafkaUuid.ToText(Topic.DeletedId.Value);

    /// <summary>Lists deletions for an operator who has to choose.</summary>
    internal static string Describe(Deletion[] all) => string.Join(", ", all.Take(MaxListed).Select(static one =>
        $"{one.Id} (deleted at {HistoryRules.momentText(one.Topic.DeletedAtMs)}"
        + (one is { Offsets: { } offsets, Bytes: { } bytes } ? $", {offsets} offsets, {bytes} bytes)" : ")")))
        + (all.Length > MaxListed ? ", and more in `tansu topic list --deleted`" : "");
}
