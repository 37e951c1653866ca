using System.Runtime.CompilerServices;
using Tansu.Client;
using Tansu.Codec.Records;
using Tansu.CommandLine;
using Tansu.Tool.Records;
using Tansu.Tool.Schemas;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Resending;

/// <summary>Reads the committed records that `tansu cat resend` selects.</summary>
internal sealed class ResendSource(KafkaClient client, ResendTask task, RecordDecoder? decoder, CommandOutput output)
{
    private const int PieceBytes = 1024 * 1024;

    private readonly RecordFilter _filter = new(task.Selection, decoder);

    /// <summary>Finds the offsets to read. Records that arrive later lie outside them.</summary>
    public async Task<ResendRange[]> FindRangesAsync(CancellationToken token)
    {
        var selection = task.Selection;
        var remaining = task.Remaining.ToDictionary(static range => range.SourcePartition);
        var partitions = await new TypedNames(client, TextWriter.Null)
            .PartitionsAsync(selection.Topics, remaining.Count > 0 ? [.. remaining.Keys] : selection.Partitions, token);
        var starts = await StartPositions.FindAsync(client, partitions, selection.From, token);
        var ends = await StartPositions.FindEndsAsync(client, partitions, selection, token);
        (await new HeldBackRecords(client, [.. partitions], selection.Until).NotesAsync(token)).ForEach(output.Notice);
        return
        [
            .. partitions.Order(TopicPartition.InOrder).Select(one => remaining.TryGetValue(one.Partition, out var left)
                ? new ResendRange(one.Partition, left.StartOffset, Math.Min(left.EndOffset, ends[one]))
                : new ResendRange(one.Partition, starts[one], ends[one])),
        ];
    }

    /// <summary>Returns up to <paramref name="count"/> selected records in pieces, which may be empty.</summary>
    /// <exception cref="KafkaClientException">The range cannot be read, or a record has no target.</exception>
    public async IAsyncEnumerable<List<RecordCopy>> ReadAsync(
        ResendRange range, long count, [EnumeratorCancellation] CancellationToken token)
    {
        var partition = new TopicPartition(task.Selection.Topics[0], range.SourcePartition);
        var options = new FetcherOptions
        {
            Until = new Dictionary<TopicPartition, long> { [partition] = range.EndOffset },
            MaxPartitionBytes = PieceBytes,
            OnNotice = output.Notice,
        };
        var from = new Dictionary<TopicPartition, long> { [partition] = range.StartOffset };
        await foreach (var fetched in new RecordFetcher(client, options, from).ReadAsync(token))
        {
            using var _ = fetched;
            var piece = new List<RecordCopy>();
            var bytes = 0L;
            foreach (var batch in fetched.Batches)
            {
                using var reader = new RecordReader(batch.Bytes);
                foreach (var record in Within(reader, batch.FromOffset, range.EndOffset))
                {
                    if (count > 0 && await AcceptsAsync(partition, record, token))
                    {
                        piece.Add(new(partition, record, batch.Header.Codec, task.TargetTopic));
                        bytes += piece[^1].MostBytes;
                        count--;
                    }
                }

                if (bytes >= PieceBytes)
                {
                    yield return piece;
                    piece = [];
                    bytes = 0;
                }
            }

            yield return piece;
            if (count == 0)
            {
                yield break;
            }
        }
    }

    private static List<Record> Within(RecordReader reader, long from, long end)
    {
        var records = new List<Record>();
        foreach (var record in reader)
        {
            if (record.Offset >= from && record.Offset < end)
            {
                records.Add(record);
            }
        }

        return records;
    }

    private async ValueTask<bool> AcceptsAsync(TopicPartition partition, Record record, CancellationToken token)
    {
        while (decoder?.Missing(partition.Topic, record) is { } schema)
        {
            await decoder.FetchAsync(schema, token);
        }

        return _filter.Accepts(partition, record);
    }
}
