using System.IO.Compression;
using Tansu.Codec;
using Tansu.Codec.Storage;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>
/// Decodes a run: compressed blocks of sorted rows, and then their index. The state has the checksum of the index, and
/// the index those of the blocks. Corrupt bytes cause a <see cref="KafkaFormatException"/>.
/// </summary>
internal static class RunCodec
{
    public static int LengthOf(ArchiveRun run) => run.Index.Position + run.Index.Length;

    public static ArchiveIndexContent DecodeIndex(ArchiveRun run, ReadOnlyMemory<byte> bytes) =>
        ArchiveCodec.Decode<ArchiveIndexContent>(ArchiveCodec.Verified(bytes, run.Index.Checksum));

    public static ArchiveBlockContent.Row[] DecodeBlock(ArchiveIndexContent.Block block, ReadOnlyMemory<byte> bytes)
    {
        using var compressed = new MemoryStream(ArchiveCodec.Verified(bytes, block.Checksum).ToArray());
        using var inflater = new DeflateStream(compressed, CompressionMode.Decompress);
        var plain = new byte[block.PlainLength];
        inflater.ReadExactly(plain);
        return ArchiveCodec.Decode<ArchiveBlockContent>(plain).Rows;
    }

    /// <summary>Verifies all checksums of a whole run, and returns its index.</summary>
    public static ArchiveIndexContent Verify(ArchiveRun run, ReadOnlyMemory<byte> bytes)
    {
        var index = DecodeIndex(run, bytes[run.Index.Position..]);
        foreach (var block in index.Blocks)
        {
            _ = ArchiveCodec.Verified(bytes.Slice(block.Position, block.Length), block.Checksum);
        }

        return index;
    }
}
