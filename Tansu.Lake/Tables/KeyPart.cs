using System.Runtime.InteropServices;
using Tansu.Codec.Records;

namespace Tansu.Lake.Tables;

/// <summary>A key's hash with the place of its row. The fields are stored in this order, little-endian.</summary>
/// <param name="High">The first 64 bits of the hash.</param>
/// <param name="Low">The other 32 bits.</param>
/// <param name="File">The number of the row's data file; -1 for a tombstone.</param>
/// <param name="Position">The row's position in that file.</param>
/// <param name="Order">The number of the record within its commit, which the index does not keep.</param>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct KeyEntry(ulong High, uint Low, int File, int Position, int Order)
    : IComparable<KeyEntry>
{
    /// <summary>The stored length with and without the order.</summary>
    public const int WholeBytes = 24, IndexBytes = 20;

    public int CompareKey(in KeyEntry other) =>
        High != other.High ? (High < other.High ? -1 : 1) : Low.CompareTo(other.Low);

    /// <summary>Sorts by hash, and a key's newest record first.</summary>
    public int CompareTo(KeyEntry other) =>
        CompareKey(other) is not 0 and var sign ? sign : other.Order.CompareTo(Order);
}

/// <summary>A work file of sorted entries, in blocks with a checksum each.</summary>
/// <remarks>Hashes are spread evenly, so a hash tells its place but for a known error. A lookup takes a read.</remarks>
/// <param name="File">The file.</param>
/// <param name="First">The first 64 bits of the lowest hash.</param>
/// <param name="Last">The same of the highest hash.</param>
/// <param name="Count">The number of entries.</param>
/// <param name="EntryBytes">The stored length of an entry.</param>
/// <param name="Before">The most places by which an entry lies before its estimate.</param>
/// <param name="After">The most places by which an entry lies after its estimate.</param>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct KeyPart(
    WorkFile File, ulong First, ulong Last, int Count, int EntryBytes, int Before, int After)
{
    public const int BlockEntries = 32;

    public int Blocks => (Count + BlockEntries - 1) / BlockEntries;

    public int BlockBytes => (BlockEntries * EntryBytes) + sizeof(uint);

    public static async Task<KeyPart> WriteAsync(
        Uploads uploads, List<KeyEntry> entries, int entryBytes, CancellationToken token)
    {
        var part = new KeyPart(default, entries[0].High, entries[^1].High, entries.Count, entryBytes, 0, 0);
        var (content, before, after) = (new byte[part.Blocks * part.BlockBytes], 0, 0);
        for (var index = 0; index < entries.Count; index++)
        {
            var error = index - part.Estimate(entries[index].High);
            (before, after) = (Math.Max(before, -error), Math.Max(after, error));
            MemoryMarshal.AsBytes(CollectionsMarshal.AsSpan(entries).Slice(index, 1))[..entryBytes]
                .CopyTo(content.AsSpan(part.StartOf(index)));
        }

        for (var block = 0; block < part.Blocks; block++)
        {
            var bytes = content.AsSpan(block * part.BlockBytes, part.BlockBytes);
            MemoryMarshal.Write(bytes[^sizeof(uint)..], part.ChecksumOf(bytes, block));
        }

        return part with { File = await uploads.AddAsync(content, token), Before = before, After = after };
    }

    /// <summary>The blocks that may have a hash between <see cref="First"/> and <see cref="Last"/>.</summary>
    public (int Start, int End) BlocksOf(ulong high) => (
        Math.Max(0, Estimate(high) - Before) / BlockEntries,
        (Math.Min(Count - 1, Estimate(high) + After) / BlockEntries) + 1);

    /// <summary>Reads the entries of some blocks.</summary>
    public async Task<KeyEntry[]> ReadAsync(TableLog log, int start, int end, CancellationToken token)
    {
        var path = log.PathOf(File);
        var content = await log.Folder.ReadAsync(path, (long)start * BlockBytes, (end - start) * BlockBytes, token);
        for (var block = start; block < end; block++)
        {
            var bytes = content.Span.Slice((block - start) * BlockBytes, BlockBytes);
            if (MemoryMarshal.Read<uint>(bytes[^sizeof(uint)..]) != ChecksumOf(bytes, block))
            {
                throw new InvalidDataException($"{path} is corrupt");
            }
        }

        var entries = new KeyEntry[Math.Min(Count, end * BlockEntries) - (start * BlockEntries)];
        var stored = content.Span;
        for (var index = 0; index < entries.Length; index++)
        {
            stored.Slice(StartOf(index), EntryBytes).CopyTo(MemoryMarshal.AsBytes(entries.AsSpan(index, 1)));
        }

        return entries;
    }

    private int StartOf(int index) => (index * EntryBytes) + (index / BlockEntries * sizeof(uint));

    private int Estimate(ulong high) => (int)((double)(high - First) / Math.Max(1, Last - First) * (Count - 1));

    /// <summary>The checksum also tells a sound block of another place or file.</summary>
    private uint ChecksumOf(ReadOnlySpan<byte> bytes, int block) =>
        Crc32C.Append((uint)First + (uint)(Count + block), bytes[..^sizeof(uint)]);
}
