namespace Tansu.Codec.Records;

/// <summary>
/// Marks a stored batch whose LogAppendTime is assigned after its bytes are written (docs/decisions/0065). The mark is
/// a negative base offset, which no client may send. Setting the real offset removes it.
/// </summary>
public static class DeferredAppendTime
{
    /// <summary>Marks a batch that has a provisional LogAppendTime.</summary>
    public static void Mark(Span<byte> batch) => RecordBatchEditor.SetBaseOffset(batch, -1);

    /// <summary>Whether the bytes begin with a marked batch.</summary>
    public static bool IsMarked(ReadOnlySpan<byte> batch) =>
        batch is [> (byte)sbyte.MaxValue, ..]
        && RecordBatchHeader.TryRead(batch, out var header)
        && header.TimestampType == TimestampType.LogAppendTime;
}
