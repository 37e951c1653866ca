using Tansu.Codec;
using Tansu.Domain;
using Tansu.Log;

namespace Tansu.Engine.Compaction;

/// <summary>Converts cleaning jobs and their results to the bytes that brokers exchange. None is stored.</summary>
internal static class CleaningMessages
{
    public static byte[] Encode(CleaningJob job) =>
        MergeMessages.Encode(job.NotBeforeMs, job.Parts, static (writer, part, objects) =>
        {
            writer.WriteUuid(part.Partition.TopicId.Value);
            writer.WriteVarint(part.Partition.Partition);
            writer.WriteBytes(CompactionCodec.EncodeBranch(part.Pages), compact: true);
            MergeMessages.Write(writer, part.Chunks, objects);
            writer.WriteCount(part.Aborted.Length, compact: true);
            foreach (var aborted in part.Aborted)
            {
                Write(writer, aborted.ProducerId, aborted.FirstOffset, aborted.LastOffset, aborted.LastStableOffset);
            }

            var rule = part.Rule;
            Write(writer, rule.NowMs, rule.LatestMs, rule.DeleteRetentionMs);
            Write(writer, rule.FirstDirtyOffset, rule.EndOffset, rule.ActiveOffset, rule.AlwaysKeepOffset);
            Write(writer, part.Known);
        });

    /// <summary>Encodes the result of a whole job.</summary>
    public static byte[] Encode(CleanedPortion portion) =>
        MergeMessages.Encode(portion.NamedAtMs, portion.Parts, static (writer, part, objects) =>
        {
            MergeMessages.Write(writer, Array.ConvertAll(part.Changes, static change => change.Old), objects);
            Array.ForEach(part.Changes, change => MergeMessages.Write(writer, change.New, objects));
            Write(writer, part.EndOffset, part.RecordsRemoved);
            Write(writer, part.Progress!.Value);
        });

    /// <exception cref="KafkaFormatException">The bytes are no job.</exception>
    public static CleaningJob DecodeJob(ReadOnlyMemory<byte> bytes)
    {
        var reader = new KafkaReader(bytes);
        var notBeforeMs = reader.ReadInt64();
        var names = MergeMessages.ReadNames(ref reader);
        var parts = new CleaningPart[reader.ReadArrayCount(compact: true, elementBytes: 1)];
        for (var index = 0; index < parts.Length; index++)
        {
            parts[index] = new CleaningPart(
                ShardCodec.Key(reader.ReadUuid(), reader.ReadVarint()),
                CompactionCodec.DecodeBranch(reader.ReadBytes(compact: true)),
                MergeMessages.ReadChunks(ref reader, names),
                ReadAborted(ref reader),
                ReadRule(ref reader),
                ReadProgress(ref reader));
        }

        reader.RequireEnd();
        return new CleaningJob(parts, notBeforeMs);
    }

    /// <exception cref="KafkaFormatException">The bytes are no result of this job.</exception>
    public static CleanedPortion DecodeResult(ReadOnlyMemory<byte> bytes, CleaningJob job)
    {
        var reader = new KafkaReader(bytes);
        var namedAtMs = reader.ReadInt64();
        var names = MergeMessages.ReadNames(ref reader);
        var parts = new CleanedPart[reader.ReadArrayCount(compact: true, elementBytes: 1)];
        for (var index = 0; index < parts.Length; index++)
        {
            var changes = new List<ChunkChange>();
            foreach (var old in MergeMessages.ReadChunks(ref reader, names))
            {
                changes.Add(new ChunkChange(old, MergeMessages.ReadChunks(ref reader, names)));
            }

            parts[index] = new CleanedPart(
                index, [.. changes], reader.ReadVarlong(), reader.ReadVarlong(), ReadProgress(ref reader));
        }

        reader.RequireEnd();
        return parts.Length == job.Parts.Length && parts.Zip(job.Parts).All(static one => Fits(one.First, one.Second))
            ? new CleanedPortion(parts, namedAtMs)
            : throw new KafkaFormatException("the result belongs to another job");
    }

    private static bool Fits(CleanedPart cleaned, CleaningPart part) => cleaned.EndOffset <= part.Rule.EndOffset
        && cleaned.Progress?.IndexedToOffset == cleaned.EndOffset
        && Array.TrueForAll(cleaned.Changes, static change => change.New.All(
            made => made.BaseOffset >= change.Old.BaseOffset && made.LastOffset <= change.Old.LastOffset));

    private static void Write(KafkaWriter writer, params ReadOnlySpan<long> numbers)
    {
        foreach (var number in numbers)
        {
            writer.WriteVarlong(number);
        }
    }

    private static void Write(KafkaWriter writer, CleaningProgress progress) =>
        Write(writer, progress.IndexedToOffset, progress.NextHorizonMs, progress.EndsWithTombstone ? 1 : 0);

    private static CleaningProgress ReadProgress(ref KafkaReader reader) =>
        new(reader.ReadVarlong(), reader.ReadVarlong(), reader.ReadVarlong() != 0);

    private static AbortedTransaction[] ReadAborted(ref KafkaReader reader)
    {
        var aborted = new AbortedTransaction[reader.ReadArrayCount(compact: true, elementBytes: 4)];
        for (var index = 0; index < aborted.Length; index++)
        {
            aborted[index] = new AbortedTransaction(
                reader.ReadVarlong(), reader.ReadVarlong(), reader.ReadVarlong(), reader.ReadVarlong());
        }

        return aborted;
    }

    private static CleaningRule ReadRule(ref KafkaReader reader) => new()
    {
        NowMs = reader.ReadVarlong(),
        LatestMs = reader.ReadVarlong(),
        DeleteRetentionMs = reader.ReadVarlong(),
        FirstDirtyOffset = reader.ReadVarlong(),
        EndOffset = reader.ReadVarlong(),
        ActiveOffset = reader.ReadVarlong(),
        AlwaysKeepOffset = reader.ReadVarlong(),
    };
}
