namespace Tansu.Tool.Consistency;

/// <summary>Checks the identity and order of the records that clients observed in a partition.</summary>
internal static class RecordChecks
{
    /// <summary>Returns the anomalies. Of several at one offset, the most specific is first.</summary>
    public static IEnumerable<Anomaly> Check(ObservedLog log) =>
    [
        .. ProducerOrder(log),
        .. log.Polls.SelectMany(PollOrder),
        .. InconsistentOffsets(log),
        .. Duplicates(log),
        .. ForbiddenReads(log),
        .. RealTimeOrder(log),
        .. AppendTimes(log),
    ];

    private static IEnumerable<Anomaly> ProducerOrder(ObservedLog log) =>
        from producer in log.Acknowledged.GroupBy(static send => send.Client)
        from pair in Pairs(producer.Where(send => (send.MayRepeat ? send.Offset : log.OffsetOf(send.Id)) >= 0))
        let before = log.OffsetOf(pair.Before.Id)
        let after = log.OffsetOf(pair.After.Id)
        where after <= before
        let message = $"offset {after} was acknowledged after offset {before}"
        select new Anomaly(AnomalyKind.Reordered, producer.Key, pair.After.Partition, after, message);

    private static IEnumerable<Anomaly> PollOrder(RecordPoll poll) =>
        from pair in Pairs(poll.Records.Select(static record => record.Offset).Prepend(poll.FromOffset - 1))
        where pair.After <= pair.Before
        let message = $"offset {pair.After} was read after offset {pair.Before}"
        select new Anomaly(AnomalyKind.Reordered, poll.Client, poll.Partition, pair.After, message);

    private static IEnumerable<Anomaly> InconsistentOffsets(ObservedLog log) =>
        from pair in Pairs(log.Observations)
        where pair.Before.Offset == pair.After.Offset && pair.Before.Record.Id != pair.After.Record.Id
        let source = pair.Before.Observer is RecordSend ? "acknowledged" : "read before"
        select pair.After.Violates(
            AnomalyKind.InconsistentOffset, $"offset {pair.After.Offset} has a different record than was {source}");

    private static IEnumerable<Anomaly> Duplicates(ObservedLog log) =>
        from seen in log.Records
        where seen.Send is { MayRepeat: false } && log.OffsetOf(seen.Record.Id) != seen.Offset
        select seen.Violates(
            AnomalyKind.Duplicate,
            $"the record of {seen.Send!.Client} at offset {log.OffsetOf(seen.Record.Id)} is also at {seen.Offset}");

    private static IEnumerable<Anomaly> ForbiddenReads(ObservedLog log) => log.Observations
        .Where(static seen => seen.Observer is RecordPoll)
        .Select(static seen => Visibility.CheckRead(seen.Send, seen.Observer, seen.Partition, seen.Offset))
        .OfType<Anomaly>();

    /// <summary>No copy of a record may follow a record that was sent after its acknowledgement.</summary>
    private static IEnumerable<Anomaly> RealTimeOrder(ObservedLog log)
    {
        var newest = (SentAt: 0L, Offset: 0L);
        foreach (var seen in log.Records)
        {
            if (seen.Send?.SucceededAt < newest.SentAt)
            {
                var anomaly = seen.Violates(
                    AnomalyKind.Reordered,
                    $"the record at offset {seen.Offset} was acknowledged before the one at {newest.Offset} was sent");
                yield return anomaly with { MayBeStaleRequest = seen.Send.MayRepeat && seen.Observer is RecordPoll };
            }
            else if (seen.Send?.InvokedAt > newest.SentAt)
            {
                newest = (seen.Send.InvokedAt, seen.Offset);
            }
        }
    }

    private static IEnumerable<Anomaly> AppendTimes(ObservedLog log) =>
        from pair in Pairs(log.Observations.Where(static seen => seen.Record.AppendTimeMs >= 0))
        let backMs = pair.Before.Record.AppendTimeMs - pair.After.Record.AppendTimeMs
        where backMs > 0
        select pair.After.Violates(
            AnomalyKind.AppendTimeRegression,
            $"the append time goes back by {backMs} ms at offset {pair.After.Offset}");

    private static IEnumerable<(T Before, T After)> Pairs<T>(IEnumerable<T> items) => items.Zip(items.Skip(1));
}
