using System.Globalization;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;

namespace Tansu.Tool.Mirror;

/// <summary>
/// Copies records as an ordinary idempotent producer, so the target chooses their offsets. Before each batch the copier
/// commits a note with both clusters' offsets before and after the batch. A batch is written whole or not at all, so
/// the target's end tells the next run which half of the note counts.
/// </summary>
internal sealed class RenumberingCopier(MirrorSide source, MirrorSide target, bool onlyPlans) : IRecordCopier
{
    /// <summary>The group at the target whose committed offsets are the notes.</summary>
    public const string NotesGroup = "tansu-mirror";

    private const short AllReplicas = -1;
    private const int MaxTranslations = 100_000;

    /// <summary>The offset at the target that has sequence 0, for each partition.</summary>
    private readonly Dictionary<MirroredPartition, long> _firstOffsets = [];
    private readonly Dictionary<MirroredPartition, InitProducerIdResponse> _producers = [];

    /// <summary>Recent translations. Without them each round would read the lag of an idle group again.</summary>
    private readonly Dictionary<string, long> _translated = [];

    public async Task LocateAsync(List<MirroredPartition> partitions)
    {
        _translated.Clear();
        var notes = await target.Admin.CommittedOffsetsAsync(NotesGroup, CancellationToken.None);
        var producer = onlyPlans ? new InitProducerIdResponse() : await NewProducerAsync();
        foreach (var partition in partitions)
        {
            var (from, to) = (partition.Source, partition.Target);
            (from.Copied, to.Copied) = (0, to.Start);
            if (notes.TryGetValue(to.Name, out var note)
                && note.Metadata.Split(' ') is [var origin, var first, var second, var third]
                && origin == OriginOf(partition)
                && long.TryParse(first, CultureInfo.InvariantCulture, out var targetBefore)
                && long.TryParse(second, CultureInfo.InvariantCulture, out var sourceBefore)
                && long.TryParse(third, CultureInfo.InvariantCulture, out var sourceAfter)
                && to.End >= targetBefore)
            {
                (from.Copied, to.Copied) = to.End >= note.Offset ? (sourceAfter, note.Offset) : (sourceBefore, targetBefore);
            }

            partition.HasOwnRecords = to.End != to.Copied;
            (_firstOffsets[partition], _producers[partition]) = (to.Copied, producer);
        }
    }

    public async Task CopyAsync(int lane, List<OffsetRange> ranges, MirrorProgress progress)
    {
        ranges = ranges.FindAll(range => range.Partition.Source.Copied < range.Until);
        var byName = source.ByName(ranges);
        await foreach (var fetched in source.FetchAsync(lane, ranges))
        {
            var packer = new RecordPacker();
            using (fetched)
            {
                source.ForEach(fetched.Batches, batch => packer.Add(byName[batch.Partition], batch));
                progress.Add(fetched);
            }

            foreach (var batches in packer.Finish().SelectMany(all => target.Limit.Split(all, one => one.Bytes.Length)))
            {
                await WriteAsync(target.Lane(lane), batches);
            }
        }

        // Note the offsets without records at the end, such as those of markers.
        await NoteAsync(target.Lane(lane), ranges.ConvertAll(range => new PackedBatch(range.Partition, [], 0, range.Until)));
        ranges.ForEach(range => range.Partition.Source.Copied = range.Until);
    }

    public async Task<long> TranslateAsync(MirroredPartition partition, long offset)
    {
        var key = $"{partition.Topic.Name} {partition.Index} {offset}";
        if (_translated.TryGetValue(key, out var known))
        {
            return known;
        }

        if (_translated.Count == MaxTranslations)
        {
            _translated.Clear();
        }

        // Records may have gone since they were copied. Then count every offset, so that the group skips nothing.
        var behind = partition.Source.Copied - offset;
        if (!partition.Topic.IsCompacted)
        {
            var from = Math.Max(offset, partition.Source.Start);
            behind = from - offset;
            await source.ReadAsync(
                [new OffsetRange(partition, from, partition.Source.Copied)],
                (_, batch) => behind += Math.Min(batch.Header.RecordCount, batch.Header.LastOffset + 1 - from));
        }

        return _translated[key] = Math.Max(partition.Target.Start, partition.Target.Copied - behind);
    }

    private static string OriginOf(MirroredPartition partition) => $"{partition.Topic.Name}:{partition.Topic.Id}";

    private async Task<InitProducerIdResponse> NewProducerAsync()
    {
        var connection = await target.Client.AnyAsync(CancellationToken.None);
        var producer = await connection.AskAsync(
            new InitProducerIdRequest { TransactionalId = null }, CancellationToken.None);
        KafkaError.ThrowIf(producer.ErrorCode);
        return producer;
    }

    private async Task NoteAsync(KafkaClient client, List<PackedBatch> batches)
    {
        var notes = batches.ToDictionary(batch => batch.Partition.Target.Name, batch => new CommittedOffset(
            batch.Partition.Target.Copied + batch.Count,
            LeaderEpoch: -1,
            $"{OriginOf(batch.Partition)} {batch.Partition.Target.Copied} {batch.Partition.Source.Copied} {batch.SourceEnd}"));
        foreach (var (partition, error) in await new KafkaAdmin(client).CommitWithMetadataAsync(NotesGroup, notes, CancellationToken.None))
        {
            if (error?.Code == ErrorCode.GroupAuthorizationFailed)
            {
                throw new KafkaClientException($"group {NotesGroup} at the target: {error}", isRetriable: false);
            }

            target.ThrowIf(partition, error is null ? null : error with { Message = $"group {NotesGroup}: {error.Message}" });
        }
    }

    private async Task WriteAsync(KafkaClient client, List<PackedBatch> batches)
    {
        await NoteAsync(client, batches);
        var byName = batches.ToDictionary(batch => batch.Partition.Target.Name);
        var left = new Dictionary<TopicPartition, List<ReadOnlyMemory<byte>>>();
        foreach (var (name, batch) in byName)
        {
            var producer = _producers[batch.Partition];
            var sequence = (int)((batch.Partition.Target.Copied - _firstOffsets[batch.Partition]) & int.MaxValue);
            RecordBatchEditor.SetProducer(batch.Bytes, producer.ProducerId, producer.ProducerEpoch, sequence);
            left[name] = [batch.Bytes];
        }

        await client.RetryAsync(SendAsync, CancellationToken.None);

        async Task<bool> SendAsync(CancellationToken token)
        {
            var sender = new BatchSender(target, client, AllReplicas);
            await BatchSender.ReceiveAsync(await sender.SendAsync(left, isOneBatch: left.Count == 1), Confirm);
            return true;
        }

        void Confirm(TopicPartition name, ProduceResponse.PartitionProduceResponse answer)
        {
            var batch = byName[name];
            target.ThrowIf(name, KafkaError.Of(answer.ErrorCode, answer.ErrorMessage));
            if (answer.BaseOffset != batch.Partition.Target.Copied)
            {
                throw target.FailTopic(
                    name.Topic, $"another client is writing to partition {name.Partition} at the target");
            }

            batch.Partition.Target.Copied += batch.Count;
            batch.Partition.Source.Copied = batch.SourceEnd;
            left.Remove(name);
        }
    }
}
