using System.Numerics;
using System.Runtime.InteropServices;
using Tansu.Client;
using Tansu.Codec.Records;

namespace Tansu.Tool.Mirror;

/// <summary>
/// The number of a partition's records from an offset on, and a checksum that depends on their order.
/// </summary>
internal sealed class RecordSum(long from)
{
    public long From => from;

    public long Count { get; private set; }

    public uint Value { get; private set; }

    /// <summary>Whether any adopted batch came from a producer, and not from a mirror.</summary>
    public bool HasOriginals { get; private set; }

    /// <summary>The checksum of a record's key, value and headers.</summary>
    public static uint Of(in Record record)
    {
        var sum = Append(Append(0, record.Key), record.Value);
        foreach (var header in record.Headers)
        {
            sum = Append(Append(sum, header.Key), header.Value);
        }

        return sum;
    }

    /// <summary>Passes on the records of a batch that were asked for.</summary>
    public static void ForEach(FetchedBatch batch, Action<Record> take)
    {
        if (!batch.Header.IsIntact(batch.Bytes.Span))
        {
            throw new RecordFormatException($"The batch at offset {batch.Header.BaseOffset} does not match its CRC.");
        }

        using var records = new RecordReader(batch.Bytes);
        foreach (var record in records)
        {
            if (record.Offset >= batch.FromOffset)
            {
                take(record);
            }
        }
    }

    /// <summary>Turns a batch into a copy, and adds its offset and all its bytes.</summary>
    /// <remarks>
    /// A broker cuts deleted records out of a batch at a time of its own. So the first batch counts by its records,
    /// unless the sum begins at offset 0.
    /// </remarks>
    public void Adopt(FetchedBatch batch)
    {
        HasOriginals |= batch.Header.ProducerId != CopiedBatches.ProducerId;
        var mayBeCut = (Count == 0 && from > 0) || batch.Header.BaseOffset < batch.FromOffset;
        if (mayBeCut)
        {
            ForEach(batch, record =>
            {
                Add(record.Offset, 0);
                Add(record, withTimestamp: true);
            });
        }

        var crc = CopiedBatches.Adopt(MemoryMarshal.AsMemory(batch.Bytes).Span);
        if (!mayBeCut)
        {
            Count += batch.Header.RecordCount;
            Add(batch.Header.BaseOffset, crc);
        }
    }

    /// <summary>Adds a record without its offset.</summary>
    public void Add(in Record record, bool withTimestamp)
    {
        Count++;
        Add(withTimestamp ? record.TimestampMs : 0, Of(record));
    }

    public bool Matches(RecordSum other) => Count == other.Count && Value == other.Value;

    private void Add(long number, uint crc) => Value = BitOperations.Crc32C(BitOperations.Crc32C(Value, (ulong)number), crc);

    private static uint Append(uint sum, ReadOnlyMemory<byte>? bytes) =>
        Crc32C.Append(BitOperations.Crc32C(sum, (uint)(bytes?.Length ?? -1)), bytes.GetValueOrDefault().Span);
}
