using System.Buffers.Binary;
using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using System.Text;

namespace Tansu.Codec;

/// <summary>
/// Reads the primitive types of the Kafka protocol (big-endian,
/// <see href="https://kafka.apache.org/protocol.html#protocol_types"/>) from a frame. Every count and length is checked
/// against the rest of the frame before memory is allocated. A frame can therefore cost only a small multiple of its
/// own size. Not safe for several threads; pass a reader by reference.
/// </summary>
/// <remarks>Every method throws <see cref="KafkaFormatException"/> on malformed bytes, and nothing else.</remarks>
public ref partial struct KafkaReader
{
    /// <summary>The default limit for the array elements in a frame.</summary>
    public const int DefaultMaxElements = 1_000_000;

    /// <summary>The longest string, in bytes, in both encodings. Kafka has the same limit.</summary>
    public const int MaxStringBytes = short.MaxValue;

    /// <summary>
    /// The memory that an array element is counted with: its object, and its parts of commands and of the response.
    /// </summary>
    public const int ElementCostBytes = 512;

    /// <summary>The memory that a byte of a string is counted with: UTF-16, and copies in the response.</summary>
    public const int TextCostBytes = 4;

    /// <summary>The longest string that <see cref="Strings"/> keeps, in bytes. Topic names are shorter.</summary>
    private const int MaxSharedBytes = 256;

    private readonly ReadOnlyMemory<byte> _frame;
    private readonly ReadOnlySpan<byte> _span;
    private int _position;
    private int _elementsLeft;

    /// <summary>Starts at the first byte of a frame (after its length prefix).</summary>
    /// <param name="frame">The frame; bytes and records read from it are slices of it.</param>
    /// <param name="maxElements">The most elements that all arrays of the frame together may have.</param>
    public KafkaReader(ReadOnlyMemory<byte> frame, int maxElements = DefaultMaxElements)
    {
        _frame = frame;
        _span = frame.Span;
        _elementsLeft = maxElements;
    }

    /// <summary>An estimate of the memory for handling the arrays and strings that have been read.</summary>
    public long CostBytes { readonly get; private set; }

    /// <summary>The limit of <see cref="CostBytes"/>. Reading fails before it allocates anything beyond.</summary>
    public long MaxCostBytes { readonly get; set; } = long.MaxValue;

    /// <summary>The strings read so far, for a message that repeats names many times; null to share none.</summary>
    public HashSet<string>? Strings { readonly get; init; }

    /// <summary>The number of bytes that have been read.</summary>
    public readonly int Position => _position;

    /// <summary>The number of bytes that are left.</summary>
    public readonly int Remaining => _span.Length - _position;

    /// <summary>The bytes that are left.</summary>
    public readonly ReadOnlyMemory<byte> Rest => _frame[_position..];

    /// <summary>
    /// Checks that the whole frame was read. Bytes after a message mean that the reader misunderstood it.
    /// </summary>
    public readonly void RequireEnd()
    {
        if (Remaining != 0)
        {
            throw Malformed($"{Remaining} bytes follow the message");
        }
    }

    /// <summary>Reads a byte: 0 is false, any other value is true.</summary>
    public bool ReadBoolean() => Take(1)[0] != 0;

    /// <summary>Reads a signed byte.</summary>
    public sbyte ReadInt8() => (sbyte)Take(1)[0];

    /// <summary>Reads a signed 16-bit number.</summary>
    public short ReadInt16() => BinaryPrimitives.ReadInt16BigEndian(Take(2));

    /// <summary>Reads an unsigned 16-bit number.</summary>
    public ushort ReadUInt16() => BinaryPrimitives.ReadUInt16BigEndian(Take(2));

    /// <summary>Reads a signed 32-bit number.</summary>
    public int ReadInt32() => BinaryPrimitives.ReadInt32BigEndian(Take(4));

    /// <summary>Reads an unsigned 32-bit number.</summary>
    public uint ReadUInt32() => BinaryPrimitives.ReadUInt32BigEndian(Take(4));

    /// <summary>Reads a signed 64-bit number.</summary>
    public long ReadInt64() => BinaryPrimitives.ReadInt64BigEndian(Take(8));

    /// <summary>Reads a double-precision number.</summary>
    public double ReadFloat64() => BinaryPrimitives.ReadDoubleBigEndian(Take(8));

    /// <summary>Reads a UUID: 16 bytes, the most significant first.</summary>
    public Guid ReadUuid() => new(Take(16), bigEndian: true);

    /// <summary>Reads an unsigned number of at most 32 bits in groups of 7 bits, the lowest first.</summary>
    public uint ReadUnsignedVarint() => TakeVarint(Varint.MaxIntBytes) is <= uint.MaxValue and var value
        ? (uint)value
        : throw Malformed("a varint has more than 32 bits");

    /// <summary>Reads a zigzag-encoded signed number of at most 32 bits.</summary>
    public int ReadVarint() => (int)Varint.FromZigZag(ReadUnsignedVarint());

    /// <summary>Reads a zigzag-encoded signed number of at most 64 bits.</summary>
    public long ReadVarlong()
    {
        var start = _position;
        var value = Varint.FromZigZag(TakeVarint(Varint.MaxLongBytes));
        return Varint.Overflows(_span[start.._position]) ? throw Malformed("a varlong has more than 64 bits") : value;
    }

    /// <summary>Skips bytes without looking at them.</summary>
    public void Skip(int count) => Take(count);

    private static string SharedText(ReadOnlySpan<byte> bytes, HashSet<string> strings)
    {
        Span<char> room = stackalloc char[MaxSharedBytes];
        var characters = room[..Encoding.UTF8.GetChars(bytes, room)];
        if (!strings.GetAlternateLookup<ReadOnlySpan<char>>().TryGetValue(characters, out var text))
        {
            text = new string(characters);
            strings.Add(text);
        }

        return text;
    }

    private readonly string Text(ReadOnlySpan<byte> bytes) => bytes.IsEmpty ? ""
        : Strings is null || bytes.Length > MaxSharedBytes ? Encoding.UTF8.GetString(bytes)
        : SharedText(bytes, Strings);

    private void AddCost(long bytes)
    {
        CostBytes += bytes;
        if (CostBytes > MaxCostBytes)
        {
            throw Malformed("its arrays and strings need too much memory");
        }
    }

    private ReadOnlySpan<byte> Take(int count)
    {
        if ((uint)count > (uint)(_span.Length - _position))
        {
            ThrowShort(count);
        }

        var taken = _span.Slice(_position, count);
        _position += count;
        return taken;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private ulong TakeVarint(int maxBytes)
    {
        var start = _position;
        return Varint.TryRead(_span, ref _position, out var value, maxBytes)
            ? value
            : throw Unfinished(start, maxBytes);
    }

    private readonly KafkaFormatException Unfinished(int start, int maxBytes) => Malformed(
        _position - start < maxBytes ? "1 bytes are needed and 0 are left"
        : $"a {(maxBytes == Varint.MaxIntBytes ? "varint" : "varlong")} is longer than {maxBytes} bytes");

    private ReadOnlyMemory<byte> TakeMemory(int count)
    {
        var start = _position;
        Take(count);
        return _frame.Slice(start, count);
    }

    // Not part of Take, so that Take stays small enough for inlining.
    [DoesNotReturn]
    private readonly void ThrowShort(int count) => throw Malformed($"{count} bytes are needed and {Remaining} are left");

    private readonly KafkaFormatException Malformed(string what) =>
        new($"Malformed frame at byte {_position} of {_span.Length}: {what}.");
}
