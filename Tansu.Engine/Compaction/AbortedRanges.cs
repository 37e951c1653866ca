using Tansu.Codec.Records;
using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Finds the batches of aborted transactions. A producer has one transaction at a time in a partition. So all its
/// batches between the first record and the marker of an aborted transaction belong to that transaction.
/// </summary>
/// <param name="aborted">The aborted transactions, in the order of their markers.</param>
internal sealed class AbortedRanges(AbortedTransaction[] aborted)
{
    private readonly Dictionary<long, AbortedTransaction[]> _byProducer =
        aborted.GroupBy(static one => one.ProducerId).ToDictionary(static all => all.Key, static all => all.ToArray());

    /// <summary>Whether a transactional batch belongs to an aborted transaction.</summary>
    public bool Contains(RecordBatchHeader header)
    {
        if (!_byProducer.TryGetValue(header.ProducerId, out var ranges))
        {
            return false;
        }

        // Find the first transaction whose marker is behind the batch. Transactions of one producer do not overlap.
        var low = 0;
        var high = ranges.Length;
        while (low < high)
        {
            var middle = (low + high) / 2;
            if (ranges[middle].LastOffset < header.BaseOffset)
            {
                low = middle + 1;
            }
            else
            {
                high = middle;
            }
        }

        return low < ranges.Length && ranges[low].FirstOffset <= header.LastOffset;
    }
}
