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
    private readonly TimeRange _times = new(task.Selection, client.Options.TimeProvider);

    /// <summary>The flags that have a time before now, written with the time that it stands for.</summary>
    public IEnumerable<string> FixedTimes =>
        _times.FixedFlags.Concat(_filter.Fields.FixedTimes.Select(static condition => $"--where '{condition}'"));

    /// <inheritdoc cref="FieldQuery.Uncompared"/>
    public long Uncompared => _filter.Fields.Uncompared;

    /// <inheritdoc cref="RecordFilter.ReportFields"/>
    public void ReportFields() => _filter.ReportFields(output.Notice);

    /// <summary>Finds the offsets to read, in order. Records that arrive later lie outside them.</summary>
    public async Task<ResendRange[]> FindRangesAsync(CancellationToken token)
    {
        if (task.Remaining.Length > 0 && _times.FixedFlags.Length > 0)
        {
            throw new KafkaClientException(
                "a relative time in --from or --until now selects other records than before: with --resume, give the "
                + "time that the interrupted run printed",
                isRetriable: false);
        }

        var selection = task.Selection;
        var remaining = task.Remaining.ToLookup(static range => range.SourcePartition);
        var wanted = remaining.Count > 0 ? [.. remaining.Select(static one => one.Key)] : selection.Partitions;
        var partitions = await new TypedNames(client, TextWriter.Null).PartitionsAsync(selection.Topics, wanted, token);
        var starts = await StartPositions.FindAsync(client, partitions, _times.From, token);
        var ends = await StartPositions.FindEndsAsync(
            client, partitions, _times.Until, selection.IsReadCommitted, token);
        (await new HeldBackRecords(client, [.. partitions], _times.Until).NotesAsync(token)).ForEach(output.Notice);
        return
        [
            .. from one in partitions.Order(TopicPartition.InOrder)
               from range in remaining[one.Partition].DefaultIfEmpty(new(one.Partition, starts[one], ends[one]))
               orderby one.Partition, range.StartOffset
               select new ResendRange(one.Partition, range.StartOffset, Math.Min(range.EndOffset, ends[one])),
        ];
    }

    /// <summary>Reads up to <paramref name="count"/> records, and checks the offset of `--from OFFSET`.</summary>
    /// <exception cref="KafkaClientException">The record asked for is gone, or reading has failed.</exception>
    public async IAsyncEnumerable<List<RecordCopy>> PreviewAsync(
        ResendRange[] ranges, long count, [EnumeratorCancellation] CancellationToken token)
    {
        if (count == 0)
        {
            yield break;
        }

        if (task is { Remaining: [], Selection.From: StartPosition.FromOffset from }
            && await ExplainMissingAsync(ranges[0], from.offset, token) is { } missing
            && !await IsMarkerAsync(ranges[0], from.offset, token))
        {
            // A later record must not take the place of a missing one. A portion may start in any gap within the
            // log, but a count of one without a filter names a single record by its offset.
            var isDeleted = from.offset < ranges[0].StartOffset;
            var isSingle = task.Selection is { Count: 1, OnlyKey: null, Search: null, Conditions: [] };
            if (task.Selection.Count >= 0 && (isDeleted || isSingle))
            {
                throw new KafkaClientException(missing, isRetriable: false);
            }

            output.Notice(missing);
        }

        await foreach (var piece in ReadAsync(ranges, count, token))
        {
            yield return piece;
        }
    }

    /// <summary>Returns the selected records in one partition's ranges, in pieces that may be empty.</summary>
    /// <remarks>A piece and the bytes of its records are valid until the next piece is requested.</remarks>
    /// <exception cref="KafkaClientException">The ranges cannot be read, or a record has no target.</exception>
    public IAsyncEnumerable<List<RecordCopy>> ReadAsync(ResendRange[] ranges, CancellationToken token) =>
        ReadAsync(ranges, long.MaxValue, token);

    private async IAsyncEnumerable<List<RecordCopy>> ReadAsync(
        ResendRange[] ranges, long count, [EnumeratorCancellation] CancellationToken token)
    {
        var unread = new Queue<ResendRange>(ranges);
        var span = new ResendRange(ranges[0].SourcePartition, ranges[0].StartOffset, ranges[^1].EndOffset);
        var piece = new List<RecordCopy>();
        var bytes = 0L;
        await foreach (var fetched in FetchAsync(span, showsEveryBatch: false, token))
        {
            using var _ = fetched;
            foreach (var batch in fetched.Batches)
            {
                using var reader = new RecordReader(batch.Bytes);
                for (RecordReader.Place place = default; Select(reader, batch, ref place) is { } schema;)
                {
                    await decoder!.FetchAsync(schema, token);
                }

                if (bytes >= PieceBytes)
                {
                    yield return piece;
                    piece.Clear();
                    bytes = 0;
                }
            }

            yield return piece;
            piece.Clear();
            bytes = 0;
            if (count == 0)
            {
                yield break;
            }
        }

        // Adds a batch's matches to the piece. Stops before a record whose schema is missing, and returns that schema.
        NamedSchema? Select(RecordReader reader, FetchedBatch batch, ref RecordReader.Place place)
        {
            // Uncompressed records lie in the fetched bytes, which outlive the piece.
            var codec = batch.Header.Codec;
            for (var records = reader.From(place); records.MoveNext(); place = records.Next)
            {
                var record = records.Current;
                if (count == 0 || record.Offset < batch.FromOffset || record.Offset >= span.EndOffset
                    || !Covers(unread, record.Offset) || !_times.Contains(record.TimestampMs))
                {
                    continue;
                }

                if (decoder?.Missing(batch.Partition.Topic, record) is { } schema)
                {
                    return schema;
                }

                if (_filter.Accepts(batch.Partition, record))
                {
                    piece.Add(new(batch.Partition, record, codec, task.TargetTopic, codec == CompressionCodec.None));
                    bytes += piece[^1].MostBytes;
                    count--;
                }
            }

            return null;
        }
    }

    private IAsyncEnumerable<FetchedBatches> FetchAsync(
        ResendRange range, bool showsEveryBatch, CancellationToken token)
    {
        var partition = new TopicPartition(task.Selection.Topics[0], range.SourcePartition);
        var options = new FetcherOptions
        {
            Until = new Dictionary<TopicPartition, long> { [partition] = range.EndOffset },
            MaxPartitionBytes = PieceBytes,
            ShowsEveryBatch = showsEveryBatch,
            OnNotice = output.Notice,
        };
        var from = new Dictionary<TopicPartition, long> { [partition] = range.StartOffset };
        return new RecordFetcher(client, options, from).ReadAsync(token);
    }

    // A marker was never a record, and is the usual offset after the last record that a consumer has read.
    private async Task<bool> IsMarkerAsync(ResendRange range, long offset, CancellationToken token)
    {
        await foreach (var fetched in FetchAsync(range, showsEveryBatch: true, token))
        {
            using var _ = fetched;
            if (fetched.Batches is [var first, ..])
            {
                return first.Header.IsControl && first.Header.BaseOffset == offset;
            }
        }

        return false;
    }

    // Returns null if the offset has a record, or has not been written yet.
    private async Task<string?> ExplainMissingAsync(ResendRange range, long offset, CancellationToken token)
    {
        var partition = new TopicPartition(task.Selection.Topics[0], range.SourcePartition);
        if (range.StartOffset > offset)
        {
            return MissingOffsets.Deleted(partition, offset, range.StartOffset);
        }

        await foreach (var fetched in FetchAsync(range, showsEveryBatch: false, token))
        {
            using var _ = fetched;
            foreach (var batch in fetched.Batches)
            {
                using var reader = new RecordReader(batch.Bytes);
                if (Within(reader, batch.FromOffset, range.EndOffset) is [var first, ..])
                {
                    return first.Offset == offset ? null : MissingOffsets.Gap(partition, offset, first.Offset);
                }
            }
        }

        return offset < range.EndOffset ? MissingOffsets.Gap(partition, offset, null) : null;
    }

    // Offsets only rise, so the ranges before this one are dropped.
    private static bool Covers(Queue<ResendRange> ranges, long offset)
    {
        while (ranges.Peek().EndOffset <= offset)
        {
            ranges.Dequeue();
        }

        return ranges.Peek().StartOffset <= offset;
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
}
