using Tansu.Codec;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Converts jobs and their results to the bytes that brokers exchange. Nothing of it is stored, and only brokers of one
/// version are linked.
/// </summary>
internal static class MergeMessages
{
    /// <summary>A chunk's numbers take at least a byte each.</summary>
    private const int LeastChunkBytes = 7;

    private enum SourceKind : sbyte
    {
        Entry,
        DataObject,
        Segment,
    }

    public static byte[] Encode(MergeJob job) => Encode(job.NotBeforeMs, job.Parts, static (writer, part, objects) =>
    {
        writer.WriteUuid(part.Partition.TopicId.Value);
        writer.WriteVarint(part.Partition.Partition);
        writer.WriteVarlong(part.LogStartOffset);
        Write(writer, part.Chunks, objects);
    });

    /// <summary>Encodes a result without damaged parts.</summary>
    public static byte[] Encode(MergedJob merged) =>
        Encode(merged.NamedAtMs, merged.Made, static (writer, made, objects) => Write(writer, made!, objects));

    /// <exception cref="KafkaFormatException">The bytes are no job.</exception>
    public static MergeJob DecodeJob(ReadOnlyMemory<byte> bytes)
    {
        var reader = new KafkaReader(bytes);
        var (notBeforeMs, names) = (reader.ReadInt64(), ReadNames(ref reader));
        var parts = new MergePart[reader.ReadArrayCount(compact: true, elementBytes: 1)];
        for (var index = 0; index < parts.Length; index++)
        {
            var partition = ShardCodec.Key(reader.ReadUuid(), reader.ReadVarint());
            parts[index] = new MergePart(partition, reader.ReadVarlong(), ReadChunks(ref reader, names));
        }

        reader.RequireEnd();
        return new MergeJob(parts, notBeforeMs);
    }

    /// <exception cref="KafkaFormatException">The bytes are no result of this job.</exception>
    public static MergedJob DecodeResult(ReadOnlyMemory<byte> bytes, MergeJob job)
    {
        var reader = new KafkaReader(bytes);
        var (namedAtMs, names) = (reader.ReadInt64(), ReadNames(ref reader));
        var made = new Chunk[reader.ReadArrayCount(compact: true, elementBytes: 1)][];
        for (var index = 0; index < made.Length; index++)
        {
            made[index] = ReadChunks(ref reader, names);
        }

        reader.RequireEnd();
        return made.Length == job.Parts.Length && job.Parts.Zip(made).All(static one => Covers(one.Second, one.First))
            ? new MergedJob(made, namedAtMs)
            : throw new KafkaFormatException("the result belongs to another job");
    }

    /// <summary>Whether new chunks lie within a part and reach its end, unless all its records are deleted.</summary>
    private static bool Covers(Chunk[] made, MergePart part) => made.Length == 0
        ? part.LogStartOffset > part.Chunks[0].BaseOffset
        : made[0].BaseOffset >= part.Chunks[0].BaseOffset && made[^1].LastOffset == part.Chunks[^1].LastOffset;

    /// <summary>Encodes a time and items, after the names of the objects that the items refer to.</summary>
    public static byte[] Encode<T>(long timeMs, T[] items, Action<KafkaWriter, T, ObjectTable> write)
    {
        var objects = new ObjectTable();
        using var body = new KafkaWriter();
        body.WriteCount(items.Length, compact: true);
        Array.ForEach(items, item => write(body, item, objects));

        using var writer = new KafkaWriter();
        var names = objects.Names();
        writer.WriteInt64(timeMs);
        writer.WriteCount(names.Length, compact: true);
        Array.ForEach(names, name => writer.WriteString(name, compact: true));
        writer.WriteRaw(body.ToArray());
        return writer.ToArray();
    }

    public static void Write(KafkaWriter writer, Chunk[] chunks, ObjectTable objects)
    {
        writer.WriteCount(chunks.Length, compact: true);
        foreach (var chunk in chunks)
        {
            var source = chunk.Source;
            var kind = source.IsInlineEntry ? SourceKind.Entry : source.IsSegment ? SourceKind.Segment : SourceKind.DataObject;
            writer.WriteInt8((sbyte)kind);
            writer.WriteVarlong(source.ObjectName is { } name ? objects.IndexOf(name) : source.entryNumber);
            writer.WriteVarlong(chunk.BaseOffset);
            writer.WriteVarlong(chunk.LastOffset - chunk.BaseOffset);
            writer.WriteVarint(chunk.Position);
            writer.WriteVarint(chunk.Length);
            writer.WriteVarlong(chunk.MaxTimestampMs);
        }
    }

    public static string[] ReadNames(ref KafkaReader reader)
    {
        var names = new string[reader.ReadArrayCount(compact: true, elementBytes: 1)];
        for (var index = 0; index < names.Length; index++)
        {
            names[index] = reader.ReadString(compact: true);
        }

        return names;
    }

    public static Chunk[] ReadChunks(ref KafkaReader reader, string[] names)
    {
        var chunks = new Chunk[reader.ReadArrayCount(compact: true, LeastChunkBytes)];
        for (var index = 0; index < chunks.Length; index++)
        {
            var (kind, number, first) = ((SourceKind)reader.ReadInt8(), reader.ReadVarlong(), reader.ReadVarlong());
            var source = kind == SourceKind.Entry
                ? ChunkSource.NewInlineEntry(number)
                : CompactionCodec.Source(ObjectTable.NameOf(names, (int)number), kind == SourceKind.Segment);
            chunks[index] = new Chunk(
                first, first + reader.ReadVarlong(), source, reader.ReadVarint(), reader.ReadVarint(), reader.ReadVarlong());
        }

        return chunks;
    }
}
