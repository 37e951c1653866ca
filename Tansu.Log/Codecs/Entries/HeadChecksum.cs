using System.Buffers.Binary;
using Tansu.Codec;
using Tansu.Codec.Records;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>
/// The CRC-32C that ends the head of an entry from format level 2 on. PostgreSQL has no checksum for heads, and a
/// damaged event may still be readable.
/// </summary>
internal static class HeadChecksum
{
    /// <summary>Returns the head that a writer holds, with its checksum.</summary>
    public static byte[] Seal(KafkaWriter writer)
    {
        writer.WriteUInt32(0);
        var head = writer.ToArray();
        BinaryPrimitives.WriteUInt32BigEndian(head.AsSpan(^4), Crc32C.Compute(head.AsSpan(..^4)));
        return head;
    }

    /// <summary>Checks a head, and returns it without its checksum.</summary>
    /// <exception cref="KafkaFormatException">
    /// The head is damaged, or its level is too high for this program.
    /// </exception>
    public static ReadOnlyMemory<byte> Open(ReadOnlyMemory<byte> head)
    {
        var reader = new KafkaReader(head);
        if (LevelMark.Read(ref reader) == FormatLevel.Lowest)
        {
            return head;
        }

        return reader.Remaining >= sizeof(uint)
            && BinaryPrimitives.ReadUInt32BigEndian(head.Span[^4..]) == Crc32C.Compute(head.Span[..^4])
            ? head[..^4]
            : throw new KafkaFormatException("its checksum does not match");
    }
}
