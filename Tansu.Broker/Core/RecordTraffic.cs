using Tansu.Codec;
using Tansu.Codec.Records;

namespace Tansu.Broker.Core;

/// <summary>Counts the records that pass this broker in one direction. Safe for any thread.</summary>
internal sealed class RecordTraffic
{
    private long _records;
    private long _bytes;

    /// <summary>The number of records.</summary>
    public long Records => Interlocked.Read(ref _records);

    /// <summary>The bytes of their batches.</summary>
    public long Bytes => Interlocked.Read(ref _bytes);

    /// <summary>Counts records.</summary>
    public void Add(long records, long bytes)
    {
        Interlocked.Add(ref _records, records);
        Interlocked.Add(ref _bytes, bytes);
    }

    /// <summary>The number of records in valid batches, by their headers.</summary>
    public static long RecordsIn(RecordBytes batches)
    {
        long records = 0;
        for (var piece = 0; piece < batches.Count; piece++)
        {
            foreach (var batch in new RecordBatches(batches[piece]))
            {
                records += batch.Header.RecordCount;
            }
        }

        return records;
    }
}
