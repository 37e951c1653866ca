using System.Buffers.Binary;

namespace Tansu.Codec;

/// <content>Writes numbers.</content>
public sealed partial class KafkaWriter
{
    /// <summary>Writes a byte, 1 or 0.</summary>
    public void WriteBoolean(bool value) => Take(1)[0] = value ? (byte)1 : (byte)0;

    /// <summary>Writes a signed byte.</summary>
    public void WriteInt8(sbyte value) => Take(1)[0] = (byte)value;

    /// <summary>Writes a signed 16-bit number.</summary>
    public void WriteInt16(short value) => BinaryPrimitives.WriteInt16BigEndian(Take(2), value);

    /// <summary>Writes an unsigned 16-bit number.</summary>
    public void WriteUInt16(ushort value) => BinaryPrimitives.WriteUInt16BigEndian(Take(2), value);

    /// <summary>Writes a signed 32-bit number.</summary>
    public void WriteInt32(int value) => BinaryPrimitives.WriteInt32BigEndian(Take(4), value);

    /// <summary>Writes an unsigned 32-bit number.</summary>
    public void WriteUInt32(uint value) => BinaryPrimitives.WriteUInt32BigEndian(Take(4), value);

    /// <summary>Writes a signed 64-bit number.</summary>
    public void WriteInt64(long value) => BinaryPrimitives.WriteInt64BigEndian(Take(8), value);

    /// <summary>Writes a double-precision number.</summary>
    public void WriteFloat64(double value) => BinaryPrimitives.WriteDoubleBigEndian(Take(8), value);

    /// <summary>Writes a UUID: 16 bytes, the most significant first.</summary>
    public void WriteUuid(Guid value) => value.TryWriteBytes(Take(16), bigEndian: true, out _);

    /// <summary>Writes an unsigned number in groups of 7 bits, the lowest first.</summary>
    public void WriteUnsignedVarint(uint value) => WriteGroups(value);

    /// <summary>Writes a zigzag-encoded signed 32-bit number.</summary>
    public void WriteVarint(int value) => WriteVarlong(value);

    /// <summary>Writes a zigzag-encoded signed 64-bit number.</summary>
    public void WriteVarlong(long value) => WriteGroups(Varint.ToZigZag(value));

    private void WriteGroups(ulong value) => Varint.Write(Take(value < 0x80 ? 1 : Varint.SizeOf(value)), value);
}
