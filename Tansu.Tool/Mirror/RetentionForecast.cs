using System.Globalization;
using Tansu.Client;

namespace Tansu.Tool.Mirror;

/// <summary>
/// Counts the records that the source still has, and that the target's next retention pass deletes. Kafka deletes whole
/// segments only, so it keeps records beyond `retention.ms` and `retention.bytes`.
/// </summary>
internal sealed class RetentionForecast(MirrorSide source, bool keepsOffsets)
{
    /// <summary>Sets <see cref="MirroredPartition.Expiring"/>.</summary>
    /// <param name="partitions">The partitions.</param>
    /// <param name="reads">Whether to read records. Otherwise offsets are counted, and only by their time.</param>
    public async Task RunAsync(List<MirroredPartition> partitions, bool reads)
    {
        var nowMs = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
        var tallies = partitions
            .Where(one => one.Topic.AtTarget("cleanup.policy")?.Contains("delete", StringComparison.Ordinal) == true)
            .ToDictionary(
                one => one, one => new Tally(OldestMs(one.Topic, nowMs), Limit(one.Topic, "retention.bytes")));
        var firstKept = await source.Admin.ListOffsetsAsync(
            tallies.Where(one => one.Value.OldestMs > 0)
                .ToDictionary(one => one.Key.Source.Name, one => one.Value.OldestMs),
            CancellationToken.None);
        var ranges = new List<OffsetRange>();
        foreach (var (partition, tally) in tallies)
        {
            var from = Math.Max(partition.Source.Start, keepsOffsets ? partition.Target.Start : 0);
            var end = partition.Source.End;
            var found = firstKept.GetValueOrDefault(partition.Source.Name);
            source.ThrowIf(partition.Source.Name, found?.Error);
            var kept = found is null ? from : found.Offset < 0 ? end : Math.Min(found.Offset, end);
            partition.Expiring = Math.Max(0, kept - from);
            ranges.Add(new OffsetRange(partition, from, tally.MaxBytes >= 0 ? end : kept));
        }

        if (reads)
        {
            await source.ReadAsync(ranges, (partition, batch) => tallies[partition].Add(batch));
            ranges.ForEach(range => range.Partition.Expiring = tallies[range.Partition].Expiring);
        }
    }

    private static long Limit(MirroredTopic topic, string config) =>
        long.TryParse(topic.AtTarget(config), CultureInfo.InvariantCulture, out var limit) ? limit : -1;

    /// <summary>The oldest timestamp that stays; at most 0 if all stay.</summary>
    private long OldestMs(MirroredTopic topic, long nowMs)
    {
        var isStampedAnew = !keepsOffsets && topic.AtTarget("message.timestamp.type") == "LogAppendTime";
        return !isStampedAnew && Limit(topic, "retention.ms") is >= 0 and var retentionMs ? nowMs - retentionMs : 0;
    }

    /// <summary>Follows the batches of a partition. Retention deletes only from its start.</summary>
    private sealed class Tally(long oldestMs, long maxBytes)
    {
        /// <summary>Batches are joined to about as many runs for `retention.bytes`, which limits the memory.</summary>
        private const int Runs = 1024;

        private readonly Queue<(long Bytes, long Records)> _runs = new();
        private (long Bytes, long Records) _open;
        private long _keptBytes;
        private long _records;
        private long _tooOld;
        private long _tooMany;
        private bool _hasYoung;

        public long OldestMs => oldestMs;

        public long MaxBytes => maxBytes;

        public long Expiring => Math.Max(_tooOld, _tooMany);

        public void Add(FetchedBatch batch)
        {
            var count = Math.Min(batch.Header.RecordCount, batch.Header.LastOffset + 1 - batch.FromOffset);
            _records += count;

            // A batch without timestamps goes with the next one that has them.
            var newestMs = batch.Header.MaxTimestamp;
            _hasYoung |= newestMs >= Math.Max(0, oldestMs);
            _tooOld = _hasYoung || newestMs < 0 ? _tooOld : _records;
            if (maxBytes < 0)
            {
                return;
            }

            _keptBytes += batch.Bytes.Length;
            _open = (_open.Bytes + batch.Bytes.Length, _open.Records + count);
            if (_open.Bytes >= maxBytes / Runs)
            {
                _runs.Enqueue(_open);
                _open = default;
            }

            while (_runs.TryPeek(out var oldest) && _keptBytes - oldest.Bytes >= maxBytes)
            {
                _runs.Dequeue();
                (_keptBytes, _tooMany) = (_keptBytes - oldest.Bytes, _tooMany + oldest.Records);
            }
        }
    }
}
