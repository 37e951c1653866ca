using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Mirror;

/// <summary>
/// Copies batches to Tansu at their own offsets (docs/decisions/0014). The end of a partition at the target says how
/// far the copy is, so the copier stores nothing else.
/// </summary>
internal sealed class ExactCopier(MirrorSide source, MirrorSide target, CommandOutput output) : IRecordCopier
{
    /// <summary>The most fetches of a lane that wait for the target's answer.</summary>
    private const int MaxInFlight = 3;

    /// <summary>Asks whether the target takes copies, by a request without records.</summary>
    /// <exception cref="KafkaClientException">The client lacks a permission.</exception>
    public static async Task<bool> IsTakenAsync(MirrorSide target, TopicPartition partition)
    {
        var code = ErrorCode.UnknownServerError;
        var sender = new BatchSender(target, target.Client, CopiedBatches.Acks);
        var responses = await sender.SendAsync(new() { [partition] = [] });
        await BatchSender.ReceiveAsync(responses, (_, answer) => code = answer.ErrorCode);

        // Kafka misses the batch before it looks at acks, and Redpanda looks at acks first.
        if (code is ErrorCode.InvalidRecord or ErrorCode.CorruptMessage or ErrorCode.InvalidRequiredAcks)
        {
            return false;
        }

        target.ThrowIf(partition, ErrorOf(code, null));
        return true;
    }

    public async Task LocateAsync(List<MirroredPartition> partitions)
    {
        foreach (var partition in partitions)
        {
            partition.Source.Copied = partition.Target.Copied = Math.Min(partition.Target.End, partition.Source.End);
            partition.HasOwnRecords = false;
            partition.Sent = new RecordSum(partition.Next);
        }

        await target.ReadAsync(
            LastBefore(partitions, ends => ends.End),
            (partition, batch) => partition.HasOwnRecords = batch.Header.ProducerId != CopiedBatches.ProducerId,
            showsEveryBatch: true);
        var longer = partitions.FindAll(partition =>
            !partition.HasOwnRecords && partition.Target.End > partition.Source.End && partition.Target.Start < partition.Target.End);
        foreach (var partition in longer.Concat(await DifferingAsync(LastBefore(partitions, ends => ends.Copied))))
        {
            partition.Topic.Fail(output, $"partition {partition.Index} of the target has different records from the "
                + "source: delete the topic there, or use --rename");
        }

        // Copies before the source's start cannot be compared, so they may be those of another source.
        foreach (var partition in partitions.Where(partition =>
            !partition.HasOwnRecords && partition.Target.Start < partition.Target.End && partition.Target.End < partition.Source.Start))
        {
            partition.Topic.Fail(
                output, $"partition {partition.Index} of the target ends before the source begins, so copying would delete its records: empty it with `tansu topic delete-records`, or use --rename");
        }

        // A longer partition without any records has had its own.
        partitions.ForEach(partition => partition.HasOwnRecords |= partition.Target.End > partition.Source.End);
    }

    public async Task CopyAsync(int lane, List<OffsetRange> ranges, MirrorProgress progress)
    {
        var byName = source.ByName(ranges);
        var sender = new BatchSender(target, target.Lane(lane), CopiedBatches.Acks);
        var inFlight = new Queue<Task>();
        await foreach (var fetched in source.FetchAsync(lane, ranges))
        {
            var responses = new List<Task<ProduceResponse>>();
            foreach (var batches in target.Limit.Split(fetched.Batches, batch => batch.Bytes.Length))
            {
                var copies = new Copies();
                source.ForEach(batches, batch => copies.Add(byName[batch.Partition], batch));
                responses.AddRange(await sender.SendAsync(copies.Records, isOneBatch: batches.Count == 1));
            }

            progress.Add(fetched);
            inFlight.Enqueue(ConfirmAsync(responses, fetched));
            if (inFlight.Count == MaxInFlight)
            {
                await inFlight.Dequeue();
            }
        }

        var ends = new Copies();
        ranges.ForEach(range => ends.Finish(range.Partition));
        inFlight.Enqueue(ConfirmAsync(await sender.SendAsync(ends.Records), null));
        foreach (var confirming in inFlight)
        {
            await confirming;
        }
    }

    public Task<long> TranslateAsync(MirroredPartition partition, long offset) => Task.FromResult(offset);

    /// <summary>The last offset before an end, for each partition that still has it at the target.</summary>
    private static List<OffsetRange> LastBefore(List<MirroredPartition> partitions, Func<PartitionEnds, long> endOf) => partitions
        .ConvertAll(partition => new OffsetRange(partition, endOf(partition.Target) - 1, endOf(partition.Target)))
        .FindAll(last => last.From >= last.Partition.Target.Start);

    /// <summary>Finds the partitions whose batch in a range is no copy, or the copy of another batch.</summary>
    private async Task<List<MirroredPartition>> DifferingAsync(List<OffsetRange> ranges)
    {
        var copies = ranges.ToDictionary(range => range.Partition, range => new RecordSum(range.From));
        var originals = ranges.ToDictionary(range => range.Partition, range => new RecordSum(range.From));
        await target.ReadAsync(ranges, (partition, batch) => copies[partition].Adopt(batch));

        // Compaction rewrites batches, so only the final check can compare a compacted topic.
        static bool IsComparable(OffsetRange range) => !range.Partition.Topic.IsCompacted && range.From >= range.Partition.Source.Start;
        await source.ReadAsync(ranges.FindAll(IsComparable), (partition, batch) => originals[partition].Adopt(batch));
        return ranges
            .FindAll(range => copies[range.Partition].HasOriginals || (IsComparable(range) && !copies[range.Partition].Matches(originals[range.Partition])))
            .ConvertAll(range => range.Partition);
    }

    private static KafkaError? ErrorOf(ErrorCode code, string? message) => KafkaError.Of(code, code switch
    {
        ErrorCode.ClusterAuthorizationFailed => "preserving offsets needs an ACL for Alter on the cluster",
        ErrorCode.OffsetOutOfRange => "another client is writing to the partition",
        _ => message,
    });

    private async Task ConfirmAsync(List<Task<ProduceResponse>> responses, FetchedBatches? memory)
    {
        using (memory)
        {
            await BatchSender.ReceiveAsync(responses, (partition, answer) => target.ThrowIf(partition, ErrorOf(answer.ErrorCode, answer.ErrorMessage)));
        }
    }

    /// <summary>The bytes of the next request for each partition. Added batches count as copied at once.</summary>
    private sealed class Copies
    {
        public Dictionary<TopicPartition, List<ReadOnlyMemory<byte>>> Records { get; } = [];

        public void Add(MirroredPartition partition, FetchedBatch batch)
        {
            partition.Sent!.Adopt(batch);
            FillUpTo(partition, batch.Header.BaseOffset).Add(batch.Bytes);
            partition.Source.Copied = partition.Target.Copied = batch.Header.LastOffset + 1;
        }

        /// <summary>Gives a partition the start and the end of the source.</summary>
        public void Finish(MirroredPartition partition)
        {
            if (partition.Target.Copied < partition.Source.End || partition.Target.Start < partition.Source.Start)
            {
                FillUpTo(partition, partition.Source.End);
            }
        }

        private List<ReadOnlyMemory<byte>> FillUpTo(MirroredPartition partition, long offset)
        {
            if (!Records.TryGetValue(partition.Target.Name, out var pieces))
            {
                Records[partition.Target.Name] = pieces = [CopiedBatches.Prefix(partition.Target.Copied, partition.Source.Start)];
            }

            if (partition.Target.Copied < offset)
            {
                pieces.Add(CopiedBatches.Filler(Math.Clamp(partition.Next, offset - CopiedBatches.MaxFillerOffsets, offset - 1), offset - 1));
                partition.Source.Copied = partition.Target.Copied = offset;
            }

            return pieces;
        }
    }
}
