using System.Buffers.Binary;
using Tansu.Codec;
using Tansu.Codec.Records;
using Tansu.Codec.Storage;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>Converts events of compaction, and index pages, to their stored form and back.</summary>
internal static class CompactionCodec
{
    public static ChunksReplacedEvent ToStored(ChunksReplaced replaced)
    {
        var objects = new ObjectTable();
        return new ChunksReplacedEvent
        {
            TopicId = replaced.Partition.TopicId.Value,
            Partition = replaced.Partition.Partition,
            FirstOffset = replaced.FirstOffset,
            LastOffset = replaced.LastOffset,
            CleanedToOffset = replaced.CleanedToOffset,
            MarkersRemovedBelow = replaced.MarkersRemovedBelow,
            Pages = Array.ConvertAll(replaced.Pages, page => ToStored<ChunksReplacedEvent.Page>(page, objects)),
            Chunks = Array.ConvertAll(replaced.Chunks, chunk => new ChunksReplacedEvent.Chunk
            {
                BaseOffset = chunk.BaseOffset,
                LastOffset = chunk.LastOffset,
                Object = objects.IndexOf(chunk.Source.ObjectName!),
                Position = chunk.Position,
                Length = chunk.Length,
                MaxTimestampMs = chunk.MaxTimestampMs,
                IsDataObject = chunk.Source.IsDataObject,
            }),
            PagedReferences = Array.ConvertAll(replaced.PagedReferences, reference => new ChunksReplacedEvent.Reference
            {
                Object = objects.IndexOf(reference.Item1),
                Count = reference.Item2,
            }),
            Objects = objects.Names(),
        };
    }

    public static ChunksReplaced FromStored(ChunksReplacedEvent stored) => new(
        ShardCodec.Key(stored.TopicId, stored.Partition),
        stored.FirstOffset,
        stored.LastOffset,
        Array.ConvertAll(stored.Pages, page => FromStored(page, stored.Objects)),
        Array.ConvertAll(stored.Chunks, chunk => new Chunk(
            chunk.BaseOffset,
            chunk.LastOffset,
            Source(ObjectTable.NameOf(stored.Objects, chunk.Object), isSegment: !chunk.IsDataObject),
            chunk.Position,
            chunk.Length,
            chunk.MaxTimestampMs)),
        Array.ConvertAll(stored.PagedReferences, reference => (ObjectTable.NameOf(stored.Objects, reference.Object), reference.Count)),
        stored.CleanedToOffset,
        stored.MarkersRemovedBelow);

    public static PageFreedEvent ToStored(PageToFree freed)
    {
        var objects = new ObjectTable();
        return new PageFreedEvent
        {
            Page = Stored(freed.Page),
            References = Array.ConvertAll(freed.References, reference => new PageFreedEvent.Reference
            {
                Object = objects.IndexOf(reference.Item1),
                Count = reference.Item2,
            }),
            Listed = Array.ConvertAll(freed.Listed, Stored),
            Objects = objects.Names(),
        };

        PageFreedEvent.FreedPage Stored(IndexPage page) => ToStored<PageFreedEvent.FreedPage>(page, objects);
    }

    public static PageToFree FromStored(PageFreedEvent stored) => new(
        FromStored(stored.Page, stored.Objects),
        Array.ConvertAll(stored.References, one => (ObjectTable.NameOf(stored.Objects, one.Object), one.Count)),
        Array.ConvertAll(stored.Listed, page => FromStored(page, stored.Objects)));

    public static TStored ToStored<TStored>(IndexPage page, ObjectTable objects)
        where TStored : IStoredPage, new() => new()
        {
            BaseOffset = page.BaseOffset,
            LastOffset = page.LastOffset,
            Object = objects.IndexOf(page.ObjectName),
            Position = page.Position,
            Length = page.Length,
            ChunkCount = page.ChunkCount,
            RecordBytes = page.RecordBytes,
            MaxTimestampMs = page.MaxTimestampMs,
            Depth = page.Depth,
            OldestObjectMs = page.OldestObjectMs,
            NewestObjectMs = page.NewestObjectMs,
        };

    public static IndexPage FromStored(IStoredPage page, string[] objects) => new(
        page.BaseOffset,
        page.LastOffset,
        ObjectTable.NameOf(objects, page.Object),
        page.Position,
        page.Length,
        page.ChunkCount,
        page.RecordBytes,
        page.MaxTimestampMs,
        page.Depth,
        page.OldestObjectMs,
        page.NewestObjectMs);

    /// <summary>Encodes a branch, which lists these pages. A CRC-32C follows the message.</summary>
    public static byte[] EncodeBranch(IndexPage[] pages)
    {
        var objects = new ObjectTable();
        var stored = Array.ConvertAll(pages, page => ToStored<IndexBranchContent.Page>(page, objects));
        return WithChecksum(new IndexBranchContent { Objects = objects.Names(), Pages = stored });
    }

    /// <summary>Decodes a branch: the pages that it lists.</summary>
    /// <exception cref="KafkaFormatException">The branch is damaged, or of a newer version.</exception>
    public static IndexPage[] DecodeBranch(ReadOnlyMemory<byte> bytes)
    {
        var content = ReadChecked<IndexBranchContent>(bytes);
        return Array.ConvertAll(content.Pages, page => FromStored(page, content.Objects));
    }

    /// <summary>
    /// Encodes an index page, which lists these chunks. A CRC-32C follows the message. Version 0.1.0 neither writes nor
    /// reads it.
    /// </summary>
    public static byte[] EncodePage(IReadOnlyList<Chunk> chunks)
    {
        var objects = new ObjectTable();
        var stored = new IndexPageContent.Chunk[chunks.Count];
        for (var index = 0; index < stored.Length; index++)
        {
            var chunk = chunks[index];
            stored[index] = new IndexPageContent.Chunk
            {
                BaseOffset = chunk.BaseOffset,
                LastOffset = chunk.LastOffset,
                Object = objects.IndexOf(chunk.Source.ObjectName!),
                Position = chunk.Position,
                Length = chunk.Length,
                MaxTimestampMs = chunk.MaxTimestampMs,
                IsSegment = chunk.Source.IsSegment,
            };
        }

        return WithChecksum(new IndexPageContent { Objects = objects.Names(), Chunks = stored });
    }

    /// <summary>Decodes an index page: the chunks that it lists.</summary>
    /// <exception cref="KafkaFormatException">The page is damaged, or of a newer version.</exception>
    public static Chunk[] DecodePage(ReadOnlyMemory<byte> bytes)
    {
        var reader = new KafkaReader(bytes);
        var content = EventFrame.Read<IndexPageContent>(ref reader);
        if (reader.Remaining != 0 && (reader.Remaining != sizeof(uint) || !HasChecksum(bytes.Span)))
        {
            throw new KafkaFormatException("its checksum does not match");
        }

        return Array.ConvertAll(content.Chunks, chunk => new Chunk(
            chunk.BaseOffset,
            chunk.LastOffset,
            Source(ObjectTable.NameOf(content.Objects, chunk.Object), chunk.IsSegment),
            chunk.Position,
            chunk.Length,
            chunk.MaxTimestampMs));
    }

    public static ChunkSource Source(string name, bool isSegment) => isSegment ? ChunkSource.NewSegment(name) : ChunkSource.NewDataObject(name);

    /// <summary>Decodes the result of <see cref="WithChecksum"/>.</summary>
    /// <exception cref="KafkaFormatException">The message is damaged, or of a newer version.</exception>
    public static T ReadChecked<T>(ReadOnlyMemory<byte> bytes)
        where T : IMessage<T>
    {
        if (bytes.Length <= sizeof(uint) || !HasChecksum(bytes.Span))
        {
            throw new KafkaFormatException("its checksum does not match");
        }

        var reader = new KafkaReader(bytes[..^4]);
        return EventFrame.Read<T>(ref reader);
    }

    /// <summary>Encodes a message, and a CRC-32C after it.</summary>
    public static byte[] WithChecksum<T>(T message)
        where T : IStoredMessage<T>
    {
        using var writer = new KafkaWriter();
        EventFrame.WriteVersioned(writer, message);
        byte[] bytes = [.. writer.ToArray(), 0, 0, 0, 0];
        BinaryPrimitives.WriteUInt32BigEndian(bytes.AsSpan(^4), Crc32C.Compute(bytes.AsSpan(..^4)));
        return bytes;
    }

    private static bool HasChecksum(ReadOnlySpan<byte> bytes) =>
        BinaryPrimitives.ReadUInt32BigEndian(bytes[^4..]) == Crc32C.Compute(bytes[..^4]);
}
