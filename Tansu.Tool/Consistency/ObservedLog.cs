namespace Tansu.Tool.Consistency;

/// <summary>An acknowledgement or read that places a record at an offset.</summary>
/// <param name="Observer">The acknowledged send, or the poll.</param>
/// <param name="Partition">The record's partition.</param>
/// <param name="Record">The record.</param>
/// <param name="Send">The record's production; null if no client sent it.</param>
internal sealed record Observation(
    ClientOperation Observer, PartitionName Partition, PolledRecord Record, RecordSend? Send)
{
    public long Offset => Record.Offset;

    public Anomaly Violates(AnomalyKind kind, string message) => new(kind, Observer.Client, Partition, Offset, message);
}

/// <summary>A partition's log as clients observed it, without the records that a rollback may have lost.</summary>
internal sealed class ObservedLog
{
    private readonly Dictionary<long, long> _offsets = [];

    public ObservedLog(ClientHistory history, IEnumerable<RecordSend> sends, List<RecordPoll> polls)
    {
        var byId = sends.ToDictionary(static send => send.Id);
        Polls = polls;
        Acknowledged =
            [.. sends.Where(send => send.Result == OperationResult.Succeeded && !history.MayBeRolledBack(send))];
        var acknowledgements =
            from send in Acknowledged
            where send.Offset >= 0
            select new Observation(send, send.Partition, new(send.Offset, send.Id, -1), send);
        var reads =
            from poll in polls
            from record in poll.Records
            select new Observation(poll, poll.Partition, record, byId.GetValueOrDefault(record.Id));
        var all = acknowledgements.Concat(reads).Where(seen => !history.MayBeRolledBack(seen)).ToList();
        all.ForEach(seen => _offsets.TryAdd(seen.Record.Id, seen.Offset));
        Observations = [.. all.OrderBy(static seen => seen.Offset)];
        Records = [.. Observations.DistinctBy(static seen => seen.Offset)];
    }

    public List<RecordPoll> Polls { get; }

    /// <summary>The acknowledged records, in the order of sending.</summary>
    public List<RecordSend> Acknowledged { get; }

    /// <summary>All observations by offset, acknowledgements before reads.</summary>
    public List<Observation> Observations { get; }

    /// <summary>The first observation of each offset.</summary>
    public List<Observation> Records { get; }

    public IEnumerable<(ClientWrite Write, ClientOperation Reader)> CommittedReads =>
        from seen in Observations
        where seen is { Send: not null, Observer: RecordPoll { IsReadCommitted: true } }
        select ((ClientWrite)seen.Send!, seen.Observer);

    /// <summary>Returns the offset at which a record was acknowledged, or else first read; -1 if neither.</summary>
    public long OffsetOf(long id) => _offsets.GetValueOrDefault(id, -1);
}
