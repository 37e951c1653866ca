using System.Runtime.InteropServices;
using Tansu.Codec.Records;
using Tansu.Domain;

namespace Tansu.Engine;

/// <summary>Gives a batch a provisional LogAppendTime. The shard assigns the final one with the offset.</summary>
public static class AppendStamp
{
    /// <summary>Stamps a batch in place, and returns its <see cref="BatchToAppend.MaxTimestampMs"/>.</summary>
    public static long Apply(ReadOnlyMemory<byte> batch, long nowMs)
    {
        var bytes = MemoryMarshal.AsMemory(batch).Span;
        RecordBatchEditor.SetLogAppendTime(bytes, nowMs);
        DeferredAppendTime.Mark(bytes);
        return AppendTime.Unassigned;
    }
}
