using Tansu.Codec.Messages;
using Tansu.Codec.Records;

namespace Tansu.Client;

/// <summary>
/// Decides which batches of a partition a read_committed consumer sees, from the aborted transactions in fetch
/// responses (KIP-98).
/// </summary>
internal sealed class AbortedTransactions
{
    private readonly HashSet<long> _active = [];
    private readonly Queue<FetchResponse.AbortedTransaction> _next = [];

    /// <summary>Starts with the batches of a response.</summary>
    /// <param name="aborted">The aborted transactions in the response; null for a read_uncommitted consumer.</param>
    public void Begin(FetchResponse.AbortedTransaction[]? aborted)
    {
        _active.Clear();
        _next.Clear();
        FetchResponse.AbortedTransaction[] ordered = [.. aborted ?? []];
        Array.Sort(ordered, (one, other) => one.FirstOffset.CompareTo(other.FirstOffset));
        foreach (var transaction in ordered)
        {
            _next.Enqueue(transaction);
        }
    }

    /// <summary>Whether a consumer sees the next batch: neither markers nor batches of aborted transactions.</summary>
    /// <param name="header">The batch's header.</param>
    /// <param name="batch">The whole batch.</param>
    public bool IsSeen(in RecordBatchHeader header, ReadOnlyMemory<byte> batch)
    {
        while (_next.TryPeek(out var transaction) && transaction.FirstOffset <= header.LastOffset)
        {
            _active.Add(_next.Dequeue().ProducerId);
        }

        if (!header.IsControl)
        {
            return !header.IsTransactional || !_active.Contains(header.ProducerId);
        }

        if (_active.Contains(header.ProducerId))
        {
            using var records = new RecordReader(batch);
            foreach (var record in records)
            {
                if (EndTransactionMarker.TryRead(record, out var marker) && marker.Type == ControlRecordType.Abort)
                {
                    _active.Remove(header.ProducerId);
                }
            }
        }

        return false;
    }
}
