using Tansu.Codec.Records;
using Tansu.Domain;

namespace Tansu.Engine.Compaction;

/// <summary>
/// Finds the batches of aborted transactions. A producer has one transaction at a time in a partition. So all its
/// batches between the first record and the marker of an aborted transaction belong to that transaction.
/// </summary>
internal sealed class AbortedRanges
{
    private readonly Dictionary<long, List<AbortedTransaction>> _byProducer = [];

    /// <param name="aborted">The aborted transactions, in the order of their markers.</param>
    public AbortedRanges(AbortedTransaction[] aborted)
    {
        foreach (var transaction in aborted)
        {
            if (!_byProducer.TryGetValue(transaction.ProducerId, out var ranges))
            {
                _byProducer.Add(transaction.ProducerId, ranges = []);
            }

            ranges.Add(transaction);
        }
    }

    /// <summary>Whether a transactional batch belongs to an aborted transaction.</summary>
    public bool Contains(RecordBatchHeader header)
    {
        if (!_byProducer.TryGetValue(header.ProducerId, out var ranges))
        {
            return false;
        }

        // Find the first transaction whose marker is behind the batch. Transactions of one producer do not overlap.
        var low = 0;
        var high = ranges.Count;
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

        return low < ranges.Count && ranges[low].FirstOffset <= header.LastOffset;
    }
}
