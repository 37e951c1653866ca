using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine.Reading;
using Tansu.Log;

namespace Tansu.Engine.Transactions;

/// <summary>
/// The control batch that ends a transaction. Except for its offset it is the same in every partition, so an entry
/// holds it once for all of them.
/// </summary>
/// <param name="Marker">The marker as commands refer to it.</param>
/// <param name="Payload">The batch's bytes.</param>
internal readonly record struct MarkerBatch(MarkerToAppend Marker, Payload Payload)
{
    /// <summary>
    /// Epoch of the transaction coordinator in markers. Always 0, since coordinators are never fenced.
    /// </summary>
    private const int CoordinatorEpoch = 0;

    public static byte[] BytesOf(long producerId, short producerEpoch, bool isCommit, long timestampMs)
    {
        var type = isCommit ? ControlRecordType.Commit : ControlRecordType.Abort;
        var bytes = new EndTransactionMarker(type, CoordinatorEpoch).ToBatch(producerId, producerEpoch, timestampMs);
        RecordBatchEditor.SetPartitionLeaderEpoch(bytes, BatchOffsets.LeaderEpoch);
        return bytes;
    }

    public static MarkerBatch Of(long producerId, short producerEpoch, bool isCommit, long timestampMs)
    {
        var bytes = BytesOf(producerId, producerEpoch, isCommit, timestampMs);

        // Add a gap. The marker belongs to many partitions, so the next batch in the entry must not become one chunk
        // with it.
        return new MarkerBatch(new MarkerToAppend(producerEpoch, bytes.Length, timestampMs), new Payload([bytes, PayloadLayout.Gap]));
    }
}
