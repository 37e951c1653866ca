using Tansu.Domain;

namespace Tansu.Web.Http;

/// <summary>Estimates the age of a partition's first unread record from memory. Not safe for several threads.</summary>
/// <remarks>
/// A record is no newer than its chunk's largest timestamp, nor than the first scrape that saw its offset. Merging
/// makes the first limit coarse, so the second keeps the error within a scrape interval and a fifth of the age.
/// </remarks>
internal sealed class UnreadAges
{
    /// <summary>The most partitions and offsets that are remembered, with up to 2 KiB for each partition.</summary>
    private const int MaxRemembered = 2_000;

    /// <summary>The gap between two remembered ends is at most the newer one's age divided by this number.</summary>
    private const int GapDivisor = 4;

    private const int MinGapMs = 1000;

    /// <summary>The length of a batch with a transaction marker.</summary>
    private const int MarkerBytes = 78;

    private Scrape _previous = new(0);
    private Scrape _current = new(0);

    /// <summary>Begins a scrape, and forgets all that the last one did not ask for.</summary>
    public void Begin(long nowMs)
    {
        _previous = _current;
        _current = new(nowMs);
    }

    /// <summary>A lower limit for the age of the first record at or after an offset; 0 if there is none.</summary>
    public long AgeMsOf(TopicPartition key, Partition partition, long offset)
    {
        offset = Math.Max(offset, partition.LogStartOffset);
        var wasUnread = _previous.WrittenByMs.TryGetValue((key, offset), out var earlierMs);
        if (offset >= partition.HighWatermark || offset >= EndOfRecords(key, partition, wasUnread))
        {
            return 0;
        }

        var writtenByMs = wasUnread ? earlierMs : _current.TimeMs;
        if (MaxTimestampAt(partition, offset) is >= 0 and var indexedMs)
        {
            writtenByMs = Math.Min(writtenByMs, indexedMs);
        }

        if (_current.WrittenByMs.Count < MaxRemembered)
        {
            writtenByMs = Math.Min(writtenByMs, EndsOf(key, partition).Find(end => end.Offset > offset).TimeMs);
            _current.WrittenByMs[(key, offset)] = writtenByMs;
        }

        return Math.Max(0, _current.TimeMs - writtenByMs);
    }

    /// <summary>
    /// Leaves out the last offsets if they may be markers or aborted records. Most clients never commit past those, so
    /// an idle topic would raise the alert.
    /// </summary>
    private long EndOfRecords(TopicPartition key, Partition partition, bool wasUnread)
    {
        // Thousands of groups may read a partition that has thousands of producers.
        if (!_current.TransactionEnds.TryGetValue(key, out var end))
        {
            end = partition.HighWatermark;
            var aborted = partition.AbortedTransactions;
            for (var index = aborted.Count - 1; index >= 0 && aborted[index].LastOffset >= end - 1; index--)
            {
                end = Math.Min(end, aborted[index].FirstOffset);
            }

            end -= partition.Producers.Count(static producer => producer.Value.EndedTransaction > 0);
            if (_current.TransactionEnds.Count < MaxRemembered)
            {
                _current.TransactionEnds[key] = end;
            }
        }

        // A transactional producer may have expired. Only merging puts a marker into a chunk with other batches.
        var endsWithRecord = end == partition.HighWatermark && (wasUnread
            || partition.Chunks is { IsEmpty: false, Last: { Source.IsSegment: false, Length: not MarkerBytes } });
        return endsWithRecord || !partition.Producers.IsEmpty ? end : end - 1;
    }

    private static long MaxTimestampAt(Partition partition, long offset)
    {
        var page = PartitionModule.pagesBefore(offset, partition);
        if (page < partition.Pages.Count)
        {
            return partition.Pages[page].MaxTimestampMs;
        }

        // A consumer of transactions rests on a marker, which may be far older than the record that follows.
        var chunks = partition.Chunks;
        var index = chunks.IndexOf(offset);
        if (index + 1 < chunks.Count && chunks[index].Length == MarkerBytes)
        {
            index++;
        }

        return index < chunks.Count ? chunks[index].MaxTimestampMs : -1;
    }

    /// <summary>The ends that scrapes have seen, oldest first and thinned with age. The last is current.</summary>
    private List<SeenEnd> EndsOf(TopicPartition key, Partition partition)
    {
        var ends = _current.Ends.GetValueOrDefault(key) ?? _previous.Ends.GetValueOrDefault(key) ?? [];
        _current.Ends[key] = ends;
        if (ends.Count == 0 || ends[^1].Offset < partition.HighWatermark)
        {
            ends.Add(new(partition.HighWatermark, _current.TimeMs));
            for (var index = ends.Count - 2; index > 0; index--)
            {
                var newerMs = ends[index + 1].TimeMs;
                if (newerMs - ends[index - 1].TimeMs <= Math.Max(MinGapMs, (_current.TimeMs - newerMs) / GapDivisor))
                {
                    ends.RemoveAt(index);
                }
            }
        }

        return ends;
    }

    private readonly record struct SeenEnd(long Offset, long TimeMs);

    private sealed record Scrape(long TimeMs)
    {
        public Dictionary<TopicPartition, List<SeenEnd>> Ends { get; } = [];

        public Dictionary<TopicPartition, long> TransactionEnds { get; } = [];

        public Dictionary<(TopicPartition Key, long Offset), long> WrittenByMs { get; } = [];
    }
}
