using System.Buffers.Binary;
using System.Text;
using Tansu.Codec;
using Tansu.Codec.Storage;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>Converts the archive's rows to keys and values. A value has the same form as in a snapshot.</summary>
internal static class RowCodec
{
    private const int TopicAt = sizeof(long);
    private const int PartitionAt = TopicAt + 16;
    private const int ProducerKeyBytes = PartitionAt + sizeof(int);

    /// <summary>Rows name no version, so they keep that of level 4.</summary>
    private static readonly short Version = LevelMark.VersionAt<ShardSnapshot>(4);

    public static ArchiveKind KindOf(ArchiveRow row) =>
        row.IsOfProducer ? ArchiveKind.Producers : row.IsOfGroup ? ArchiveKind.Groups : ArchiveKind.Transactions;

    /// <summary>The producer id or the name in a key.</summary>
    public static ReadOnlySpan<byte> ClientOf(ArchiveKind kind, ReadOnlySpan<byte> key) =>
        kind == ArchiveKind.Producers ? key[..TopicAt] : key;

    /// <summary>Encodes a key. The rows of one producer are neighbours, so one read serves a whole request.</summary>
    public static byte[] EncodeKey(ArchiveKey key)
    {
        if (key is not ArchiveKey.OfProducer producer)
        {
            return Encoding.UTF8.GetBytes(
                key is ArchiveKey.OfGroup group ? group.groupId : ((ArchiveKey.OfTransaction)key).transactionalId);
        }

        var bytes = new byte[ProducerKeyBytes];
        BinaryPrimitives.WriteInt64BigEndian(bytes, producer.producerId);
        _ = producer.partition.TopicId.Value.TryWriteBytes(bytes.AsSpan(TopicAt), bigEndian: true, out _);
        BinaryPrimitives.WriteInt32BigEndian(bytes.AsSpan(PartitionAt), producer.partition.Partition);
        return bytes;
    }

    public static byte[] EncodeValue(ArchiveRow row)
    {
        using var writer = new KafkaWriter();
        writer.WriteInt8((sbyte)Version);
        switch (row)
        {
            case ArchiveRow.OfProducer one:
                ShardStateCodec.ToStored(0, one.producer).Write(writer, Version);
                break;
            case ArchiveRow.OfTransaction one:
                TransactionStateCodec.ToStored("", one.transaction).Write(writer, Version);
                break;
            default:
                GroupStateCodec.ToStored("", ((ArchiveRow.OfGroup)row).group).Write(writer, Version);
                break;
        }

        return writer.ToArray();
    }

    /// <exception cref="KafkaFormatException">The row is malformed, or of a newer version.</exception>
    public static ArchiveRow Decode(ArchiveKind kind, ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value)
    {
        var reader = new KafkaReader(value);
        if (reader.ReadInt8() != Version || (kind == ArchiveKind.Producers && key.Length != ProducerKeyBytes))
        {
            throw new KafkaFormatException("a row of the archive has an unknown format");
        }

        var bytes = key.Span;
        return kind switch
        {
            ArchiveKind.Producers => ArchiveRow.NewOfProducer(
                ShardCodec.Key(
                    new Guid(bytes[TopicAt..PartitionAt], bigEndian: true),
                    BinaryPrimitives.ReadInt32BigEndian(bytes[PartitionAt..])),
                BinaryPrimitives.ReadInt64BigEndian(bytes),
                ShardStateCodec.FromStored(ShardSnapshot.Producer.Read(ref reader, Version))),
            ArchiveKind.Transactions => ArchiveRow.NewOfTransaction(
                Encoding.UTF8.GetString(bytes),
                TransactionStateCodec.FromStored(ShardSnapshot.Transaction.Read(ref reader, Version))),
            _ => ArchiveRow.NewOfGroup(
                Encoding.UTF8.GetString(bytes),
                GroupStateCodec.FromStored(ShardSnapshot.Group.Read(ref reader, Version))),
        };
    }
}
