using Tansu.Codec.Records;
using Tansu.Tool.Consistency;

namespace Tansu.Tool.Stores;

/// <summary>
/// Collects a trial's acknowledged and consumed records for the <see cref="HistoryChecker"/>. Each partition has one
/// producer. Safe for several threads.
/// </summary>
internal sealed class RecordChecker
{
    private readonly Lock _gate = new();
    private readonly Dictionary<int, List<PolledRecord>> _acknowledged = [];
    private readonly Dictionary<string, Dictionary<int, List<PolledRecord>>> _read = [];

    /// <summary>Notes an acknowledged record, in the order of sending. A transaction counts after its commit.</summary>
    /// <remarks>
    /// The offset is negative if the acknowledgement had none, as with DUPLICATE_SEQUENCE_NUMBER. The record must still
    /// be read exactly once, and in order.
    /// </remarks>
    public void Acknowledge(int partition, long offset, ReadOnlySpan<byte> value) =>
        Note(_acknowledged, partition, offset, value);

    /// <summary>Notes a record that a consumer has got, in the order of reading.</summary>
    public void See(string consumer, int partition, long offset, ReadOnlySpan<byte> value) =>
        Note(ReadBy(consumer), partition, offset, value);

    /// <summary>Whether a consumer has come as far as the last acknowledged offset of every partition.</summary>
    public bool HasCaughtUp(string consumer)
    {
        lock (_gate)
        {
            return _acknowledged.All(sent =>
                ReadBy(consumer).GetValueOrDefault(sent.Key) is [.., var last] read
                && (sent.Value[^1].Offset < 0 ? read.Count >= sent.Value.Count : last.Offset >= sent.Value[^1].Offset));
        }
    }

    /// <summary>Returns the first fault in each partition, for a consumer that has read to the end.</summary>
    public List<string> FaultsOf(string consumer)
    {
        lock (_gate)
        {
            var (read, faults) = (ReadBy(consumer), new List<string>());
            foreach (var partition in _acknowledged.Keys.Union(read.Keys).Order())
            {
                var sent = _acknowledged.GetValueOrDefault(partition, []);
                var name = new PartitionName(TrialClients.Topic, partition);
                if (FirstFault(name, sent, read.GetValueOrDefault(partition, [])) is { } fault)
                {
                    faults.Add($"{consumer}, partition {partition}: {fault}");
                }
            }

            return faults;
        }
    }

    private static string? FirstFault(PartitionName partition, List<PolledRecord> sent, List<PolledRecord> read)
    {
        var history = new ClientHistory();
        foreach (var record in sent)
        {
            var send = new RecordSend("producer", partition, record.Id, Transaction: null) { Offset = record.Offset };
            history.Complete(history.Invoke(send), OperationResult.Succeeded);
        }

        var poll = new RecordPoll("consumer", partition, 0, IsReadCommitted: true) { Records = read, IsFinal = true };
        history.Complete(history.Invoke(poll), OperationResult.Succeeded);

        // The history has no aborted records, so the checker reports them as invented.
        var first = HistoryChecker.Check(history).MinBy(static anomaly => anomaly.Offset);
        return first?.Kind is AnomalyKind.Duplicate or AnomalyKind.Invented
            ? $"the record at offset {first.Offset} is a duplicate, or belongs to an aborted transaction"
            : first?.Message;
    }

    /// <summary>Identifies a value by the checksums of its halves. A single CRC would collide within a trial.</summary>
    private static long IdOf(ReadOnlySpan<byte> value) =>
        ((long)Crc32C.Compute(value[..(value.Length / 2)]) << 32) | Crc32C.Compute(value[(value.Length / 2)..]);

    private Dictionary<int, List<PolledRecord>> ReadBy(string consumer)
    {
        lock (_gate)
        {
            return _read.TryGetValue(consumer, out var read) ? read : _read[consumer] = [];
        }
    }

    private void Note(
        Dictionary<int, List<PolledRecord>> partitions, int partition, long offset, ReadOnlySpan<byte> value)
    {
        var noted = new PolledRecord(offset, IdOf(value), AppendTimeMs: -1);
        lock (_gate)
        {
            (partitions.TryGetValue(partition, out var known) ? known : partitions[partition] = []).Add(noted);
        }
    }
}
