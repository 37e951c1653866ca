using Microsoft.FSharp.Collections;
using Tansu.Codec;
using Tansu.Domain;

namespace Tansu.Log;

/// <summary>
/// Encodes a lineage for a tagged field: <c>UnknownUntilMs</c>, and then for each timeline its id, its last entry with
/// the time, and its first entry with the time. All numbers are int64.
/// </summary>
internal static class LineageCodec
{
    public static byte[] Encode(Lineage lineage)
    {
        using var writer = new KafkaWriter();
        writer.WriteInt64(lineage.UnknownUntilMs);
        foreach (var timeline in lineage.Timelines)
        {
            writer.WriteUuid(timeline.Tip.TimelineId);
            writer.WriteInt64(timeline.Tip.AtEntry);
            writer.WriteInt64(timeline.Tip.AtMs);
            writer.WriteInt64(timeline.ForkEntry);
            writer.WriteInt64(timeline.ForkMs);
        }

        return writer.ToArray();
    }

    /// <summary>Decodes a field; null if it is absent.</summary>
    /// <exception cref="KafkaFormatException">The field is truncated.</exception>
    public static Lineage? Decode(ReadOnlyMemory<byte> stored)
    {
        if (stored.IsEmpty)
        {
            return null;
        }

        var reader = new KafkaReader(stored, Lineages.MaxTimelines);
        var unknownUntilMs = reader.ReadInt64();
        var timelines = new List<Timeline>();
        while (reader.Remaining > 0)
        {
            var tip = new LogPosition(reader.ReadUuid(), reader.ReadInt64(), reader.ReadInt64());
            timelines.Add(new Timeline(tip, reader.ReadInt64(), reader.ReadInt64()));
        }

        return new Lineage(ListModule.OfSeq(timelines), unknownUntilMs);
    }
}
