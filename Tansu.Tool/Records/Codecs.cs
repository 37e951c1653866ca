using Tansu.Codec.Records;

namespace Tansu.Tool.Records;

/// <summary>Finds codecs by the names in flags.</summary>
internal static class Codecs
{
    /// <summary>Returns the codec with this name.</summary>
    public static CompressionCodec Named(string name) => name switch
    {
        "none" => CompressionCodec.None,
        "gzip" => CompressionCodec.Gzip,
        "snappy" => CompressionCodec.Snappy,
        "lz4" => CompressionCodec.Lz4,
        "zstd" => CompressionCodec.Zstd,
        _ => throw new ArgumentOutOfRangeException(nameof(name)),
    };
}
