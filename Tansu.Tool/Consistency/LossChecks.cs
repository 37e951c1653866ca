namespace Tansu.Tool.Consistency;

/// <summary>Finds the records that are missing from a partition.</summary>
internal static class LossChecks
{
    public static IEnumerable<Anomaly> Check(ClientHistory history, ObservedLog log, Visibility visibility)
    {
        var losses =
            from poll in log.Polls
            where !history.MaySeeLostWrites(poll)
            from missing in poll.IsFinal ? Skipped(log, poll).Concat(NeverObserved(log, poll)) : Skipped(log, poll)
            where !poll.IsReadCommitted
                || missing.Send.Transaction is null
                || visibility.CommittedAt(missing.Send) != ClientOperation.Never
            select Loss(poll, missing.Send, missing.Offset, visibility);
        var deletions = log.Polls.Where(static poll => poll.LogStartOffset > 0)
            .DistinctBy(static poll => poll.LogStartOffset).Select(poll => ExcessDeletion(history, log, poll));
        return losses.Concat(deletions.OfType<Anomaly>());
    }

    private static IEnumerable<(RecordSend Send, long Offset)> Skipped(ObservedLog log, RecordPoll poll)
    {
        var read = poll.Records.Select(static record => record.Offset).ToHashSet();
        return
            from seen in log.Records
            where seen.Send is not null && seen.Offset >= poll.FromOffset && !read.Contains(seen.Offset)
            where seen.Offset < poll.NextOffset || (poll.IsFinal && seen.Observer.CompletedAt < poll.InvokedAt)
            select (seen.Send!, seen.Offset);
    }

    /// <summary>
    /// Returns the records that were acknowledged without an offset, were never read, and cannot have been deleted.
    /// Each comes with its lowest possible offset, which follows the producer's previous record.
    /// </summary>
    private static IEnumerable<(RecordSend Send, long Offset)> NeverObserved(ObservedLog log, RecordPoll final)
    {
        foreach (var producer in log.Acknowledged.GroupBy(static send => send.Client))
        {
            var offset = -1L;
            foreach (var send in producer)
            {
                var observed = log.OffsetOf(send.Id);
                offset = observed < 0 ? offset + 1 : observed;
                if (observed < 0 && offset >= final.FromOffset && send.CompletedAt < final.InvokedAt)
                {
                    yield return (send, offset);
                }
            }
        }
    }

    private static Anomaly Loss(RecordPoll poll, RecordSend send, long offset, Visibility visibility)
    {
        var source = send.Result == OperationResult.Succeeded ? "acknowledged" : "consumed";
        var (kind, message) = visibility.IsTransactionRead(send)
            ? (AnomalyKind.TornTransaction, $"a transaction of {send.Client} is missing its record at offset {offset}")
            : (AnomalyKind.Lost, $"the {source} record at offset {offset} is lost");
        return new(kind, poll.Client, poll.Partition, offset, message)
        {
            MayBeStaleRequest = poll.IsReadCommitted && send.Transaction is { HasAbandonedRequest: true },
        };
    }

    /// <summary>A deletion up to the high watermark covers only the records that were sent before it ended.</summary>
    private static Anomaly? ExcessDeletion(ClientHistory history, ObservedLog log, RecordPoll poll)
    {
        var start = poll.LogStartOffset;
        var lastSentAt = log.Records.Where(seen => seen.Offset < start).Max(static seen => seen.Send?.InvokedAt) ?? 0;
        var deletions = history.Operations.OfType<PrefixDeletion>()
            .Where(deletion => deletion.Partition == poll.Partition && deletion.InvokedAt < poll.CompletedAt)
            .Where(static deletion => deletion.Result != OperationResult.Failed).ToList();
        if (deletions.Exists(Covers))
        {
            return null;
        }

        var message = $"no request asked to delete all records before offset {start}";
        return new(AnomalyKind.ExcessDeletion, poll.Client, poll.Partition, start, message)
        {
            MayBeStaleRequest = deletions.Exists(static one => one is { Offset: < 0, HasAbandonedRequest: true }),
        };

        bool Covers(PrefixDeletion deletion) => deletion.Offset < 0
            ? deletion.CompletedAt > lastSentAt || history.MayBeRolledBack(deletion)
            : deletion.Offset >= start;
    }
}
