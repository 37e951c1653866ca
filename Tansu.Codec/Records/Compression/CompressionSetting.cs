namespace Tansu.Codec.Records;

/// <summary>A codec with its level (KIP-390).</summary>
/// <param name="Codec">A known codec.</param>
/// <param name="Level">The level as Kafka's configurations give it; null for the codec's default.</param>
public readonly record struct CompressionSetting(CompressionCodec Codec, int? Level = null)
{
    /// <summary>Whether the level is slower than the codec's default, which may be by a factor of a hundred.</summary>
    public bool IsThorough => Codec switch
    {
        CompressionCodec.Gzip => Level > GzipFormat.DefaultLevel,
        CompressionCodec.Lz4 => Level is not (null or Lz4Format.DefaultLevel),
        CompressionCodec.Zstd => Level > ZstdFormat.Level,
        _ => false,
    };
}
