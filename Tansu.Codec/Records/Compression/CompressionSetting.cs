namespace Tansu.Codec.Records;

/// <summary>A codec with its level (KIP-390).</summary>
/// <param name="Codec">A known codec.</param>
/// <param name="Level">The level as Kafka's configurations give it; null for the codec's default.</param>
public readonly record struct CompressionSetting(CompressionCodec Codec, int? Level = null);
