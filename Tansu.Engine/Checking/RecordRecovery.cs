using System.Runtime.CompilerServices;
using Tansu.Codec.Records;
using Tansu.Domain;

namespace Tansu.Engine.Checking;

/// <summary>Consecutive offsets with their batches; without bytes if no copy has them.</summary>
internal sealed record RecoveredRun(OffsetSpan Offsets, byte[] Bytes, long MaxTimestampMs);

/// <summary>
/// Collects the batches of a corrupt chunk or index page by their offsets, since another copy may keep the same
/// records in other entries or segments.
/// </summary>
internal sealed class RecordRecovery(
    ShardCopy own, IReadOnlyList<ShardCopy> copies, TopicPartition key, OffsetSpan offsets, BatchTotals indexed)
{
    /// <summary>Whether the batches add up to the size and the timestamp in the index.</summary>
    public bool IsExact { get; private set; } = true;

    /// <summary>Whether another copy has batches at offsets that the damaged store cannot read.</summary>
    public bool UsesCopy { get; private set; }

    /// <summary>The offsets that no copy has.</summary>
    public List<OffsetSpan> Lost { get; } = [];

    /// <summary>The totals of the batches that <see cref="PlanAsync"/> has found.</summary>
    public BatchTotals Found { get; private set; }

    public static RecordRecovery Of(ShardCopy own, IReadOnlyList<ShardCopy> copies, TopicPartition key, Chunk chunk) =>
        new(own, copies, key, new(chunk.BaseOffset, chunk.LastOffset), new(chunk.Length, chunk.MaxTimestampMs));

    public static RecordRecovery Of(
        ShardCopy own, IReadOnlyList<ShardCopy> copies, TopicPartition key, IndexPage page) =>
        new(own, copies, key, new(page.BaseOffset, page.LastOffset), new(page.RecordBytes, page.MaxTimestampMs));

    /// <summary>Reads the copies, and returns whether their batches may be used.</summary>
    public async Task<bool> PlanAsync(CancellationToken token)
    {
        await MeasureAsync(token);
        if (Found.Equals(indexed))
        {
            return UsesCopy;
        }

        IsExact = false;
        UsesCopy = false;
        await MeasureAsync(token);
        return UsesCopy && RepairRules.acceptsPart(own.Catalog, own.State, key, offsets.First, indexed, Found);
    }

    /// <summary>Enumerates the runs in order. Gaps in an exact result come from compaction, and are omitted.</summary>
    public async IAsyncEnumerable<RecoveredRun> ReadAsync([EnumeratorCancellation] CancellationToken token)
    {
        for (var next = offsets.First; next <= offsets.Last;)
        {
            var run = await ReadEarliestAsync(next, token);
            if (!IsExact && StartOf(run) > next)
            {
                yield return new(new(next, StartOf(run) - 1), [], indexed.LatestTimestampMs);
            }

            if (run.Length == 0)
            {
                break;
            }

            var bytes = new List<byte>();
            Array.ForEach(run, batch => bytes.AddRange(batch.Bytes.Span));
            next = run[^1].Header.LastOffset + 1;
            yield return new(new(StartOf(run), next - 1), [.. bytes], run.Max(static one => one.Header.MaxTimestamp));
        }
    }

    private long StartOf(IntactBatch[] run) => run.Length > 0 ? run[0].Header.BaseOffset : offsets.Last + 1;

    private async Task MeasureAsync(CancellationToken token)
    {
        Found = new(0, long.MinValue);
        await foreach (var run in ReadAsync(token))
        {
            if (run.Bytes.Length > 0)
            {
                Found = new(Found.TotalBytes + run.Bytes.Length, Math.Max(Found.LatestTimestampMs, run.MaxTimestampMs));
            }
            else if (run.Offsets.Last >= Shard.partition(key, own.State).LogStartOffset)
            {
                Lost.Add(run.Offsets);
            }
        }
    }

    private async Task<IntactBatch[]> ReadEarliestAsync(long next, CancellationToken token)
    {
        var earliest = await own.ReadRunAsync(key, offsets with { First = next }, token);
        foreach (var copy in copies)
        {
            if (await ReadCopyAsync(copy, new(next, StartOf(earliest) - 1), token) is [_, ..] run)
            {
                earliest = run;
                UsesCopy = true;
            }
        }

        return earliest;
    }

    private async Task<IntactBatch[]> ReadCopyAsync(ShardCopy copy, OffsetSpan wanted, CancellationToken token)
    {
        var end = Math.Min(
            RepairRules.sharedEnd(own.Catalog, copy.Catalog, key), Shard.partition(key, copy.State).HighWatermark);
        wanted = wanted with { Last = Math.Min(wanted.Last, end - 1) };
        while (wanted.First <= wanted.Last && await copy.ReadRunAsync(key, wanted, token) is [.., var last] run)
        {
            if (IsExact)
            {
                return run;
            }

            // A backup ends with its own transaction markers, and a repaired copy has fillers for lost records.
            var count = last.Header.LastOffset == end - 1
                ? Array.FindLastIndex(run, static batch => !batch.Header.IsControl) + 1
                : run.Length;
            if (run.Take(count).SkipWhile(IsFiller).TakeWhile(one => !IsFiller(one)).ToArray() is [_, ..] original)
            {
                return original;
            }

            wanted = wanted with { First = last.Header.LastOffset + 1 };
        }

        return [];

        static bool IsFiller(IntactBatch batch) =>
            batch.Header.IsControl && batch.Header.ProducerId == CopiedBatches.ProducerId;
    }
}
