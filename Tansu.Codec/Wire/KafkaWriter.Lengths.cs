using System.Text;

namespace Tansu.Codec;

/// <content>Writes values that start with a length or a count.</content>
public sealed partial class KafkaWriter
{
    /// <summary>Writes a string.</summary>
    /// <param name="value">The string; at most <see cref="KafkaReader.MaxStringBytes"/> bytes as UTF-8.</param>
    /// <param name="compact">
    /// Whether the length is an unsigned varint plus one (flexible versions) instead of 16 bits.
    /// </param>
    /// <exception cref="KafkaFormatException">The string is too long.</exception>
    public void WriteString(string value, bool compact)
    {
        var length = Encoding.UTF8.GetByteCount(value);
        if (length > KafkaReader.MaxStringBytes)
        {
            throw new KafkaFormatException(
                $"A string of {length} bytes exceeds the limit of {KafkaReader.MaxStringBytes}.");
        }

        if (compact)
        {
            WriteCompactLength(length);
        }
        else
        {
            WriteInt16((short)length);
        }

        Encoding.UTF8.GetBytes(value, Take(length));
    }

    /// <summary>Writes a string or null.</summary>
    /// <param name="value">The string; at most <see cref="KafkaReader.MaxStringBytes"/> bytes as UTF-8.</param>
    /// <param name="compact">
    /// Whether the length is an unsigned varint plus one (flexible versions) instead of 16 bits.
    /// </param>
    /// <exception cref="KafkaFormatException">The string is too long.</exception>
    public void WriteNullableString(string? value, bool compact)
    {
        if (value is not null)
        {
            WriteString(value, compact);
        }
        else if (compact)
        {
            WriteUnsignedVarint(0);
        }
        else
        {
            WriteInt16(-1);
        }
    }

    /// <summary>Writes bytes, long ones by reference.</summary>
    /// <param name="value">The bytes, unchanged until <see cref="Reset"/> or <see cref="Dispose"/>.</param>
    /// <param name="compact">
    /// Whether the length is an unsigned varint plus one (flexible versions) instead of 32 bits.
    /// </param>
    public void WriteBytes(ReadOnlyMemory<byte> value, bool compact)
    {
        WriteCount(value.Length, compact);
        WriteRaw(value);
    }

    /// <summary>Writes bytes or null, long ones by reference.</summary>
    /// <param name="value">The bytes, unchanged until <see cref="Reset"/> or <see cref="Dispose"/>.</param>
    /// <param name="compact">
    /// Whether the length is an unsigned varint plus one (flexible versions) instead of 32 bits.
    /// </param>
    public void WriteNullableBytes(ReadOnlyMemory<byte>? value, bool compact)
    {
        if (value is { } bytes)
        {
            WriteBytes(bytes, compact);
        }
        else
        {
            WriteNullCount(compact);
        }
    }

    /// <summary>Writes records or null, long pieces by reference.</summary>
    /// <param name="value">The records, unchanged until <see cref="Reset"/> or <see cref="Dispose"/>.</param>
    /// <param name="compact">
    /// Whether the length is an unsigned varint plus one (flexible versions) instead of 32 bits.
    /// </param>
    public void WriteRecords(RecordBytes value, bool compact)
    {
        if (value.IsNull)
        {
            WriteNullCount(compact);
            return;
        }

        WriteCount(value.Length, compact);
        for (var i = 0; i < value.Count; i++)
        {
            WriteRaw(value[i]);
        }
    }

    /// <summary>Writes bytes without a length, long ones by reference.</summary>
    /// <param name="value">The bytes, unchanged until <see cref="Reset"/> or <see cref="Dispose"/>.</param>
    public void WriteRaw(ReadOnlyMemory<byte> value)
    {
        if (value.Length < ByReferenceBytes)
        {
            value.Span.CopyTo(Take(value.Length));
            return;
        }

        CloseSegment();
        AddSegment(value);
    }

    /// <summary>Writes the number of elements or bytes that follow.</summary>
    /// <param name="count">The number, not negative.</param>
    /// <param name="compact">
    /// Whether to write an unsigned varint plus one (flexible versions) instead of 32 bits.
    /// </param>
    public void WriteCount(int count, bool compact)
    {
        if (compact)
        {
            WriteCompactLength(count);
        }
        else
        {
            WriteInt32(count);
        }
    }

    /// <summary>Writes null in place of an array, bytes or records.</summary>
    /// <param name="compact">Whether to write an unsigned varint (flexible versions) instead of 32 bits.</param>
    public void WriteNullCount(bool compact)
    {
        if (compact)
        {
            WriteUnsignedVarint(0);
        }
        else
        {
            WriteInt32(-1);
        }
    }

    /// <summary>Writes the marker before a nullable struct.</summary>
    public void WriteStructPresence(bool present) => WriteInt8(present ? (sbyte)1 : (sbyte)-1);

    /// <summary>
    /// Starts the value of a tagged field of unknown size. Write the value to the returned writer, which belongs to
    /// this one; <see cref="EndTag"/> then copies it.
    /// </summary>
    public KafkaWriter BeginTag() => _scratch ??= new KafkaWriter();

    /// <summary>
    /// Writes a tagged field (KIP-482): its number, its size, and the value written since <see cref="BeginTag"/>.
    /// </summary>
    public void EndTag(uint tag, KafkaWriter value)
    {
        WriteTag(tag, value.Length);
        foreach (var part in value.Payload())
        {
            // Copy even long values: the next field reuses the chunks of the scratch writer.
            part.Span.CopyTo(Take(part.Length));
        }

        value.Reset();
    }

    /// <summary>Writes the number and the size before the value of a tagged field (KIP-482).</summary>
    public void WriteTag(uint tag, int valueBytes)
    {
        WriteUnsignedVarint(tag);
        WriteUnsignedVarint((uint)valueBytes);
    }

    private void WriteCompactLength(int length) => WriteUnsignedVarint((uint)length + 1);
}
