using Tansu.Codec.Records;

namespace Tansu.Tool.Stores;

/// <summary>
/// Compares what consumers have read with what brokers have acknowledged. Each partition has one producer. Safe for
/// several threads.
/// </summary>
internal sealed class RecordChecker
{
    private readonly Lock _gate = new();
    private readonly Dictionary<int, List<Noted>> _acknowledged = [];
    private readonly Dictionary<string, Dictionary<int, List<Noted>>> _read = [];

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
                if (FirstFault(sent, read.GetValueOrDefault(partition, [])) is { } fault)
                {
                    faults.Add($"{consumer}, partition {partition}: {fault}");
                }
            }

            return faults;
        }
    }

    private static string? FirstFault(List<Noted> sent, List<Noted> read)
    {
        for (var index = 0; index < Math.Max(sent.Count, read.Count); index++)
        {
            var wanted = index < sent.Count ? sent[index].Offset : long.MaxValue;
            var found = index < read.Count ? read[index].Offset : long.MaxValue;
            var before = index > 0 ? read[index - 1].Offset : -1;
            if (wanted < 0)
            {
                wanted = index < read.Count ? Math.Max(found, before + 1) : before + 1;
            }

            var fault = wanted <= before ? $"offset {wanted} was acknowledged after offset {before}"
                : found <= before ? $"offset {found} was read after offset {before}"
                : found > wanted ? $"the acknowledged record at offset {wanted} is lost"
                : found < wanted ? $"the record at offset {found} is a duplicate, or of an aborted transaction"
                : sent[index] with { Offset = wanted } != read[index]
                    ? $"offset {found} has another record than was acknowledged"
                : null;
            if (fault is not null)
            {
                return fault;
            }
        }

        return null;
    }

    private Dictionary<int, List<Noted>> ReadBy(string consumer)
    {
        lock (_gate)
        {
            return _read.TryGetValue(consumer, out var read) ? read : _read[consumer] = [];
        }
    }

    private void Note(Dictionary<int, List<Noted>> partitions, int partition, long offset, ReadOnlySpan<byte> value)
    {
        var noted = new Noted(offset, value.Length, Crc32C.Compute(value));
        lock (_gate)
        {
            (partitions.TryGetValue(partition, out var known) ? known : partitions[partition] = []).Add(noted);
        }
    }

    private readonly record struct Noted(long Offset, int Length, uint Checksum);
}
