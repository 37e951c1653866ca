using System.Buffers;
using System.Buffers.Binary;
using Tansu.Adapters.Memory;
using Tansu.Codec;
using Tansu.Codec.Records;

namespace Tansu.Adapters.Stores;

/// <summary>
/// The kind of an object. The frame contains it, so that objects of different kinds cannot be confused.
/// </summary>
internal enum S3Kind : ushort
{
    Entry = 1,
    Snapshot = 2,
    Hint = 3,
    Cluster = 4,
}

/// <summary>
/// The frame of 28 bytes at the beginning of every object except blobs. The head and the payload follow; only entries
/// have a payload.
/// </summary>
/// <remarks>
/// Fields, little-endian: magic (4 bytes), format version (2), kind (2), number (8), head length (4), payload length
/// (4). A CRC-32C (4 bytes) of these 24 bytes and the head follows.
/// </remarks>
/// <param name="Version">
/// The format version. Later versions keep this layout and the checksum, so that an older broker can tell a newer
/// object from a damaged one.
/// </param>
/// <param name="Kind">The object's kind.</param>
/// <param name="Number">
/// Entry: its number. Snapshot: the last entry that it includes. Hint: the last entry that the newest snapshot
/// includes. Otherwise 0.
/// </param>
/// <param name="HeadLength">Bytes of the head.</param>
/// <param name="PayloadLength">Bytes of the payload.</param>
internal readonly record struct S3Frame(ushort Version, S3Kind Kind, long Number, int HeadLength, int PayloadLength)
{
    public const int Size = 28;
    public const ushort CurrentVersion = 1;

    /// <summary>The largest size of an object in bytes.</summary>
    public const int MaxObjectBytes = 1024 * 1024 * 1024;

    /// <summary>A larger copy would go to the large object heap, and cause full garbage collections.</summary>
    private const int CopiedPayloadBytes = 64 * 1024;

    private const int CheckedBytes = Size - sizeof(uint);

    private static ReadOnlySpan<byte> Magic => [0xF1, (byte)'T', (byte)'n', (byte)'S'];

    /// <summary>Bytes of frame, head and payload.</summary>
    public long ObjectBytes => (long)Size + HeadLength + PayloadLength;

    /// <summary>Makes a whole object.</summary>
    /// <exception cref="ArgumentException">The object would be larger than <see cref="MaxObjectBytes"/>.</exception>
    public static byte[] Make(S3Kind kind, long number, ReadOnlySequence<byte> head, ReadOnlySequence<byte> payload) =>
        Make(kind, number, head, payload, payload.Length);

    /// <summary>Makes an entry that borrows a large payload. The first segment has the frame and the head.</summary>
    /// <exception cref="ArgumentException">The object would be larger than <see cref="MaxObjectBytes"/>.</exception>
    public static ReadOnlySequence<byte> MakeEntry(
        long number, ReadOnlySequence<byte> head, ReadOnlySequence<byte> payload) =>
        payload.Length <= CopiedPayloadBytes
            ? new(Make(S3Kind.Entry, number, head, payload))
            : Sequences.Of([Make(S3Kind.Entry, number, head, default, payload.Length), .. payload]);

    private static byte[] Make(
        S3Kind kind, long number, ReadOnlySequence<byte> head, ReadOnlySequence<byte> payload, long payloadLength)
    {
        if (head.Length + payloadLength > MaxObjectBytes - Size)
        {
            throw new ArgumentException(
                $"{head.Length + payloadLength} bytes exceed the maximum object size.", nameof(payload));
        }

        var bytes = Heap.AllocateWithRetry(Size + (int)(head.Length + payload.Length));
        Magic.CopyTo(bytes);
        BinaryPrimitives.WriteUInt16LittleEndian(bytes.AsSpan(4), CurrentVersion);
        BinaryPrimitives.WriteUInt16LittleEndian(bytes.AsSpan(6), (ushort)kind);
        BinaryPrimitives.WriteInt64LittleEndian(bytes.AsSpan(8), number);
        BinaryPrimitives.WriteInt32LittleEndian(bytes.AsSpan(16), (int)head.Length);
        BinaryPrimitives.WriteInt32LittleEndian(bytes.AsSpan(20), (int)payloadLength);
        head.CopyTo(bytes.AsSpan(Size));
        payload.CopyTo(bytes.AsSpan(Size + (int)head.Length));
        BinaryPrimitives.WriteUInt32LittleEndian(bytes.AsSpan(CheckedBytes), Checksum(bytes, (int)head.Length));
        return bytes;
    }

    /// <summary>
    /// Reads a frame if its fields are possible. Only <see cref="IsWhole"/> tells whether it is undamaged.
    /// </summary>
    public static bool TryRead(ReadOnlySpan<byte> source, out S3Frame frame)
    {
        frame = default;
        if (source.Length < Size || !source.StartsWith(Magic))
        {
            return false;
        }

        frame = new S3Frame(
            BinaryPrimitives.ReadUInt16LittleEndian(source[4..]),
            (S3Kind)BinaryPrimitives.ReadUInt16LittleEndian(source[6..]),
            BinaryPrimitives.ReadInt64LittleEndian(source[8..]),
            BinaryPrimitives.ReadInt32LittleEndian(source[16..]),
            BinaryPrimitives.ReadInt32LittleEndian(source[20..]));
        return frame is { HeadLength: >= 0, PayloadLength: >= 0, ObjectBytes: <= MaxObjectBytes };
    }

    /// <summary>Whether the frame and the head at the beginning of <paramref name="source"/> are undamaged.</summary>
    public static bool IsWhole(ReadOnlySpan<byte> source, in S3Frame frame) =>
        source.Length >= Size + frame.HeadLength
        && BinaryPrimitives.ReadUInt32LittleEndian(source[CheckedBytes..]) == Checksum(source, frame.HeadLength);

    /// <summary>
    /// Returns the head of an undamaged object without payload. Null if the object is damaged, or has another kind or
    /// number.
    /// </summary>
    /// <param name="source">The object's bytes.</param>
    /// <param name="kind">The expected kind.</param>
    /// <param name="number">The expected number; null for any.</param>
    public static ReadOnlyMemory<byte>? Open(ReadOnlyMemory<byte> source, S3Kind kind, long? number) =>
        TryRead(source.Span, out var frame)
        && frame.Version == CurrentVersion
        && frame.Kind == kind
        && (number is null || frame.Number == number)
        && frame.ObjectBytes == source.Length
        && IsWhole(source.Span, frame)
            ? source.Slice(Size, frame.HeadLength)
            : (ReadOnlyMemory<byte>?)null; // a plain null would be converted to empty memory

    /// <summary>Returns the format version of an undamaged object that a newer Tansu wrote; otherwise null.</summary>
    /// <param name="source">The object's bytes, with the whole head.</param>
    /// <param name="kind">The expected kind.</param>
    public static int? NewerVersion(ReadOnlySpan<byte> source, S3Kind kind) =>
        TryRead(source, out var frame) && frame.Version > CurrentVersion && frame.Kind == kind && IsWhole(source, frame) ? frame.Version : null;

    private static uint Checksum(ReadOnlySpan<byte> source, int headLength) =>
        Crc32C.Append(Crc32C.Append(0, source[..CheckedBytes]), source.Slice(Size, headLength));
}
