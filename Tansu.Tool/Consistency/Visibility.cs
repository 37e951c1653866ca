namespace Tansu.Tool.Consistency;

/// <summary>Decides which writes clients may see, and which they must see.</summary>
internal sealed class Visibility
{
    private readonly Dictionary<ClientOperation, long> _firstReadAt = new(ReferenceEqualityComparer.Instance);

    /// <summary>Takes the reads of committed data. Reading one write proves that its transaction committed.</summary>
    public Visibility(IEnumerable<(ClientWrite Write, ClientOperation Reader)> reads)
    {
        foreach (var (write, reader) in reads)
        {
            _firstReadAt[UnitOf(write)] = Math.Min(FirstReadAt(write), reader.CompletedAt);
        }
    }

    /// <summary>Returns the anomaly if the reader must not see this write. A null write was never sent.</summary>
    public static Anomaly? CheckRead(ClientWrite? write, ClientOperation reader, PartitionName partition, long offset)
    {
        if (write is null || write.InvokedAt > reader.CompletedAt)
        {
            return Found(AnomalyKind.Invented, "was never sent");
        }

        if (write.Result == OperationResult.Failed)
        {
            return Found(AnomalyKind.RejectedRead, "was rejected");
        }

        if (write.Transaction is { } transaction
            && reader is not RecordPoll { IsReadCommitted: false }
            && (transaction.Result == OperationResult.Failed || transaction.CommitRequestedAt >= reader.CompletedAt))
        {
            var anomaly = Found(AnomalyKind.AbortedRead, $"belongs to an uncommitted transaction of {write.Client}");
            return anomaly with { MayBeStaleRequest = transaction.HasAbandonedRequest };
        }

        return null;

        Anomaly Found(AnomalyKind kind, string reason)
        {
            var subject = reader is RecordPoll ? "the record at offset" : "the committed offset";
            return new(kind, reader.Client, partition, offset, $"{subject} {offset} {reason}");
        }
    }

    /// <summary>Returns the time at which a client first knew that the write was committed.</summary>
    public long CommittedAt(ClientWrite write) => Math.Min(UnitOf(write).SucceededAt, FirstReadAt(write));

    /// <summary>Whether a client has read any part of the write's transaction.</summary>
    public bool IsTransactionRead(ClientWrite write) =>
        write.Transaction is not null && FirstReadAt(write) != ClientOperation.Never;

    private static ClientOperation UnitOf(ClientWrite write) => write.Transaction ?? (ClientOperation)write;

    private long FirstReadAt(ClientWrite write) => _firstReadAt.GetValueOrDefault(UnitOf(write), ClientOperation.Never);
}
