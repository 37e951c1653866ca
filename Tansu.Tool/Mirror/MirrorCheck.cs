using System.Buffers.Binary;
using System.Security.Cryptography;

namespace Tansu.Tool.Mirror;

/// <summary>The sums of a partition in both clusters, and their comparison in words.</summary>
internal sealed class CheckedPartition(RecordSum source)
{
    public const string Different = "different";

    public RecordSum Source => source;

    public RecordSum Target { get; set; } = new(0);

    public string Result { get; set; } = Different;
}

/// <summary>Reads the copy back, and compares it with the source as far as both clusters still have it.</summary>
internal sealed class MirrorCheck(MirrorSide source, MirrorSide target, bool keepsOffsets)
{
    /// <summary>
    /// Retention and compaction may change a partition while it is read, so a difference must repeat.
    /// </summary>
    private const int Attempts = 3;

    private readonly Dictionary<MirroredPartition, CheckedPartition> _checked = [];

    public async Task<Dictionary<MirroredPartition, CheckedPartition>> RunAsync(List<MirroredPartition> partitions)
    {
        for (var attempt = 0; attempt < Attempts && partitions.Count > 0; attempt++)
        {
            await source.LookAsync(partitions);
            await target.LookAsync(partitions);
            await SumAsync(partitions);
            foreach (var partition in partitions)
            {
                var sums = _checked[partition];
                partition.Sent = null;
                sums.Result = sums.Source.Matches(sums.Target) ? "same"
                    : partition.Topic.IsCompacted && await HaveSameKeysAsync(partition) ? "same keys"
                    : CheckedPartition.Different;
            }

            partitions = partitions.FindAll(partition => _checked[partition].Result == CheckedPartition.Different);
        }

        return _checked;
    }

    private async Task SumAsync(List<MirroredPartition> partitions)
    {
        foreach (var partition in partitions)
        {
            // If this run has sent the whole range, the source need not be read again.
            var from = keepsOffsets ? Math.Max(partition.Source.Start, partition.Target.Start) : partition.Source.Start;
            _checked[partition] = new CheckedPartition(
                partition.Sent is { } sent && sent.From == from && !source.HasSkipped ? sent : new RecordSum(from));
        }

        await SumAsync(source, partitions.FindAll(partition => _checked[partition].Source != partition.Sent), partition => _checked[partition].Source);
        foreach (var partition in partitions)
        {
            var sums = _checked[partition];
            sums.Target = new RecordSum(keepsOffsets ? sums.Source.From : Math.Max(partition.Target.Start, partition.Target.Copied - sums.Source.Count));
        }

        await SumAsync(target, partitions, partition => _checked[partition].Target);
    }

    private Task SumAsync(MirrorSide side, List<MirroredPartition> partitions, Func<MirroredPartition, RecordSum> sumOf) => side.ReadAsync(
        partitions.ConvertAll(partition => new OffsetRange(partition, sumOf(partition).From, Math.Min(side.EndsOf(partition).Copied, side.EndsOf(partition).End))),
        (partition, batch) =>
        {
            var sum = sumOf(partition);
            if (keepsOffsets)
            {
                sum.Adopt(batch);
                return;
            }

            var withTimestamps = partition.Topic.AtTarget("message.timestamp.type") != "LogAppendTime";
            RecordSum.ForEach(batch, record => sum.Add(record, withTimestamps));
        });

    /// <summary>Compares the newest record of each key, since the clusters compact at different times.</summary>
    private async Task<bool> HaveSameKeysAsync(MirroredPartition partition)
    {
        var from = _checked[partition].Source.From;
        var superseded = new HashSet<long>();
        var originals = await NewestAsync(source, partition, from, superseded);
        var copies = await NewestAsync(target, partition, keepsOffsets ? from : partition.Target.Start, superseded);
        foreach (var (key, sum) in originals)
        {
            if (!(copies.Remove(key, out var copy) && copy == sum) && !superseded.Contains(key))
            {
                return false;
            }
        }

        // With new offsets the target keeps the keys before the source's start.
        return (!keepsOffsets && from > 0) || superseded.IsSupersetOf(copies.Keys);
    }

    /// <summary>Finds a sum for each key that has a value. Keys with records after the copy are superseded.</summary>
    private async Task<Dictionary<long, long>> NewestAsync(MirrorSide side, MirroredPartition partition, long from, HashSet<long> superseded)
    {
        var ends = side.EndsOf(partition);
        var newest = new Dictionary<long, long>();
        await side.ReadAsync([new OffsetRange(partition, from, ends.End)], (_, batch) => RecordSum.ForEach(batch, record =>
        {
            if (record.Key is not { } bytes)
            {
                return;
            }

            var key = BinaryPrimitives.ReadInt64BigEndian(SHA256.HashData(bytes.Span));
            if (record.Offset >= ends.Copied)
            {
                superseded.Add(key);
            }
            else if (record.Value is null)
            {
                newest.Remove(key);
            }
            else
            {
                newest[key] = (keepsOffsets ? record.Offset << 32 : 0) | RecordSum.Of(record);
            }
        }));
        return newest;
    }
}
