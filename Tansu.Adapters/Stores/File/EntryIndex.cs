using System.Buffers.Binary;

namespace Tansu.Adapters.Stores;

/// <summary>The location of an entry in its log file.</summary>
/// <param name="Position">Position of the entry's frame in bytes.</param>
/// <param name="HeadLength">Bytes of the entry's head.</param>
/// <param name="PayloadLength">Bytes of the entry's payload.</param>
internal readonly record struct EntryLocation(long Position, int HeadLength, int PayloadLength)
{
    public long PayloadPosition => Position + EntryFrame.Size + HeadLength;

    public long End => PayloadPosition + PayloadLength;
}

/// <summary>The locations of a file's entries, in the order of their numbers.</summary>
/// <remarks>
/// Only one thread may add locations. Others may read at the same time the locations that have been published.
/// </remarks>
/// <param name="start">Position of the first entry in bytes.</param>
internal sealed class EntryIndex(long start = 0)
{
    private const int LocationBytes = 16;

    private EntryLocation[] _locations = new EntryLocation[16];
    private int _count;

    public int Count => Volatile.Read(ref _count);

    /// <summary>Position after the last entry: the length of a file without an incomplete end.</summary>
    public long End => _count == 0 ? start : _locations[_count - 1].End;

    public EntryLocation this[int index]
    {
        get
        {
            // Read the count before the array, so that the array holds at least that many locations.
            ArgumentOutOfRangeException.ThrowIfGreaterThanOrEqual((uint)index, (uint)Count, nameof(index));
            return Volatile.Read(ref _locations)[index];
        }
    }

    public void Add(EntryLocation location)
    {
        if (_count == _locations.Length)
        {
            var larger = new EntryLocation[_count * 2];
            _locations.AsSpan().CopyTo(larger);
            Volatile.Write(ref _locations, larger);
        }

        _locations[_count] = location;
        Volatile.Write(ref _count, _count + 1);
    }

    /// <summary>How many entries an index file with this much content describes.</summary>
    public static long CountIn(long contentBytes) => contentBytes / LocationBytes;

    /// <summary>
    /// Encodes an index file's content. Per entry, little-endian: position (8 bytes), head length (4), payload length
    /// (4).
    /// </summary>
    public byte[] ToBytes()
    {
        var bytes = new byte[_count * LocationBytes];
        for (var i = 0; i < _count; i++)
        {
            var destination = bytes.AsSpan(i * LocationBytes);
            BinaryPrimitives.WriteInt64LittleEndian(destination, _locations[i].Position);
            BinaryPrimitives.WriteInt32LittleEndian(destination[8..], _locations[i].HeadLength);
            BinaryPrimitives.WriteInt32LittleEndian(destination[12..], _locations[i].PayloadLength);
        }

        return bytes;
    }

    /// <summary>Decodes the result of <see cref="ToBytes"/>.</summary>
    /// <returns>Null unless the entries follow each other up to <paramref name="end"/>.</returns>
    public static EntryIndex? FromBytes(ReadOnlySpan<byte> bytes, long end)
    {
        var index = new EntryIndex { _locations = new EntryLocation[Math.Max(1, bytes.Length / LocationBytes)] };
        for (; bytes.Length >= LocationBytes; bytes = bytes[LocationBytes..])
        {
            var location = new EntryLocation(
                BinaryPrimitives.ReadInt64LittleEndian(bytes),
                BinaryPrimitives.ReadInt32LittleEndian(bytes[8..]),
                BinaryPrimitives.ReadInt32LittleEndian(bytes[12..]));
            var follows = index.Count == 0
                ? location.Position is 0 or EntryFrame.BeginningBytes
                : location.Position == index.End;
            if (!follows || location.HeadLength < 0 || location.PayloadLength < 0)
            {
                return null;
            }

            index.Add(location);
        }

        return index.Count == 0 || index.End == end ? index : null;
    }
}
