namespace Tansu.Tool.Consistency;

/// <summary>
/// Checks Kafka's guarantees using only what clients observed, like Jepsen's Kafka workload. Topics must lose records
/// only through DeleteRecords, not through retention or compaction.
/// </summary>
public static class HistoryChecker
{
    /// <summary>Returns the anomalies of a history. A single cause can produce several.</summary>
    public static List<Anomaly> Check(ClientHistory history)
    {
        var sends = history.Operations.OfType<RecordSend>().ToLookup(static send => send.Partition);
        var polls = history.Successful<RecordPoll>().ToLookup(static poll => poll.Partition);
        var logs = sends.Select(static group => group.Key).Union(polls.Select(static group => group.Key))
            .Select(partition => new ObservedLog(history, sends[partition], [.. polls[partition]])).ToList();
        var offsets = new CommittedOffsetChecks(history);
        var visibility = new Visibility(logs.SelectMany(static log => log.CommittedReads).Concat(offsets.Reads));
        return
        [
            .. logs.SelectMany(log => RecordChecks.Check(log).Concat(LossChecks.Check(history, log, visibility))),
            .. offsets.Check(visibility),
        ];
    }
}
