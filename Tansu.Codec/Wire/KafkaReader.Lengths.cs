using System.Text;

namespace Tansu.Codec;

/// <content>
/// Reads values that start with a length or a count: strings, bytes, records, arrays, nullable structs, tagged fields.
/// </content>
public ref partial struct KafkaReader
{
    private const int Null = -1;

    /// <summary>Reads a string that must not be null. Bytes that are not UTF-8 become U+FFFD.</summary>
    /// <param name="compact">
    /// Whether the length is an unsigned varint plus one (flexible versions) instead of 16 bits.
    /// </param>
    public string ReadString(bool compact) => ReadNullableString(compact) ?? throw Malformed("a string is null");

    /// <summary>Reads a string or null. Bytes that are not UTF-8 become U+FFFD.</summary>
    /// <param name="compact">
    /// Whether the length is an unsigned varint plus one (flexible versions) instead of 16 bits.
    /// </param>
    public string? ReadNullableString(bool compact)
    {
        var length = compact ? ReadCompactLength() : RequireLength(ReadInt16());
        if (length > MaxStringBytes)
        {
            throw Malformed($"a string has {length} bytes; the limit is {MaxStringBytes}");
        }

        if (length == Null)
        {
            return null;
        }

        var bytes = Take(length);
        AddCost(length * TextCostBytes);
        var text = Text(bytes);

        // A replacement character has three bytes. A string that cannot be written again must not get into a state.
        return length <= MaxStringBytes / 3 || Encoding.UTF8.GetByteCount(text) <= MaxStringBytes
            ? text
            : throw Malformed($"a string of {length} bytes is not UTF-8");
    }

    /// <summary>Reads bytes, as a slice of the frame. Null counts as empty, since some clients send it.</summary>
    /// <param name="compact">
    /// Whether the length is an unsigned varint plus one (flexible versions) instead of 32 bits.
    /// </param>
    public ReadOnlyMemory<byte> ReadBytes(bool compact) => ReadNullableBytes(compact) ?? default;

    /// <summary>Reads bytes or null, as a slice of the frame.</summary>
    /// <param name="compact">
    /// Whether the length is an unsigned varint plus one (flexible versions) instead of 32 bits.
    /// </param>
    public ReadOnlyMemory<byte>? ReadNullableBytes(bool compact)
    {
        var length = compact ? ReadCompactLength() : RequireLength(ReadInt32());
        // A plain null would become empty bytes, by the conversion from an array.
        return length == Null ? default(ReadOnlyMemory<byte>?) : TakeMemory(length);
    }

    /// <summary>Reads records or null, as a slice of the frame.</summary>
    /// <param name="compact">
    /// Whether the length is an unsigned varint plus one (flexible versions) instead of 32 bits.
    /// </param>
    public RecordBytes ReadRecords(bool compact)
    {
        var length = compact ? ReadCompactLength() : RequireLength(ReadInt32());
        return length == Null ? default : new RecordBytes(TakeMemory(length));
    }

    /// <summary>Reads the number of elements of an array that must not be null.</summary>
    /// <param name="compact">
    /// Whether the count is an unsigned varint plus one (flexible versions) instead of 32 bits.
    /// </param>
    /// <param name="elementBytes">The smallest size of an element, at least 1 byte. It limits the count.</param>
    public int ReadArrayCount(bool compact, int elementBytes)
    {
        var count = ReadNullableArrayCount(compact, elementBytes);
        return count == Null ? throw Malformed("an array is null") : count;
    }

    /// <summary>Reads the number of elements of an array, -1 if it is null.</summary>
    /// <param name="compact">
    /// Whether the count is an unsigned varint plus one (flexible versions) instead of 32 bits.
    /// </param>
    /// <param name="elementBytes">The smallest size of an element, at least 1 byte. It limits the count.</param>
    public int ReadNullableArrayCount(bool compact, int elementBytes)
    {
        var count = compact ? ReadCompactLength() : RequireLength(ReadInt32());
        if (count == Null)
        {
            return Null;
        }

        if ((long)count * elementBytes > Remaining)
        {
            throw Malformed($"an array claims {count} elements of at least {elementBytes} bytes and {Remaining} bytes are left");
        }

        if (count > _elementsLeft)
        {
            throw Malformed($"an array has {count} elements, but only {_elementsLeft} more are allowed in this frame");
        }

        _elementsLeft -= count;
        AddCost((long)count * ElementCostBytes);
        return count;
    }

    /// <summary>Reads the marker before a nullable struct: whether the struct is present.</summary>
    public bool ReadStructPresence() => ReadInt8() switch
    {
        1 => true,
        -1 => false,
        var marker => throw Malformed($"a nullable struct starts with {marker} instead of 1 or -1"),
    };

    /// <summary>Reads the number of tagged fields (KIP-482).</summary>
    public int ReadTagCount()
    {
        var count = ReadUnsignedVarint();
        // The tag and the size take at least a byte each.
        return count <= (uint)Remaining / 2 ? (int)count : throw Malformed($"{count} tagged fields do not fit");
    }

    /// <summary>Reads the number and the size of a tagged field.</summary>
    /// <param name="end">The position after the field's value, for <see cref="EndTag"/>.</param>
    public uint ReadTag(out int end)
    {
        var tag = ReadUnsignedVarint();
        var size = ReadUnsignedVarint();
        if (size > (uint)Remaining)
        {
            throw Malformed($"tagged field {tag} claims {size} bytes and {Remaining} are left");
        }

        end = _position + (int)size;
        return tag;
    }

    /// <summary>Checks that a known tagged field had the size it claimed.</summary>
    public readonly void EndTag(int end)
    {
        if (_position != end)
        {
            throw Malformed($"a tagged field ends at byte {end} by its size and at byte {_position} by its content");
        }
    }

    /// <summary>Skips the value of an unknown tagged field.</summary>
    public void SkipTag(int end) => Skip(end - _position);

    /// <summary>Skips all tagged fields of a struct that has none of its own.</summary>
    public void SkipTags()
    {
        for (var left = ReadTagCount(); left > 0; left--)
        {
            ReadTag(out var end);
            SkipTag(end);
        }
    }

    private int ReadCompactLength()
    {
        var lengthPlusOne = ReadUnsignedVarint();
        return lengthPlusOne <= int.MaxValue ? (int)lengthPlusOne - 1 : throw Malformed($"length {lengthPlusOne} is too large");
    }

    private readonly int RequireLength(int length) =>
        length >= Null ? length : throw Malformed($"length {length} is negative");
}
