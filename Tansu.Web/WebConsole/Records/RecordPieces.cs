using System.Globalization;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;
using Tansu.Tool.Records;
using Tansu.Tool.Resending;
using Tansu.Tool.Terminal;
using Tansu.Web.Http;

namespace Tansu.Web.WebConsole;

/// <summary>Offsets of a partition.</summary>
/// <param name="Partition">The partition.</param>
/// <param name="From">The first offset.</param>
/// <param name="To">The offset after the last one.</param>
internal readonly record struct RecordRange(int Partition, long From, long To);

/// <summary>
/// Reads or searches one piece of each of some partitions, as a read_committed consumer does. The page asks for piece
/// after piece, so the broker keeps nothing of a search, and a search ends with its page.
/// </summary>
/// <param name="request">The topic, the ranges and the text to search for.</param>
/// <param name="answer">Gets the records, and the offsets at which to go on.</param>
/// <param name="schemas">The schemas of keys and values.</param>
/// <param name="maxBytes">The most memory for the replies, and for a decompressed batch.</param>
internal sealed class RecordPieces(HttpRequest request, JsonAnswer answer, ConsoleSchemas schemas, int maxBytes)
{
    private const short LastVersionWithNames = 12;
    private const sbyte ReadCommitted = 1;
    private const int PieceBytes = 512 * 1024;
    private const int AllPiecesBytes = 8 * PieceBytes;
    private const int PieceAnswerBytes = 48 * 1024;
    private const int MaxCopies = 1000;

    /// <summary>A stored header of two bytes takes a hundred as a copy.</summary>
    private const int MaxCopiedHeaders = 50 * MaxCopies;

    private readonly string _topic = request.Required("topic");

    /// <summary>Reads a piece of one partition.</summary>
    public async Task ReadOneAsync(KafkaClient client, CancellationToken cancellationToken)
    {
        var range = RangeFrom("from") with { To = request.Number("to", 0, long.MaxValue, long.MaxValue) };
        var source = new TopicPartition(_topic, range.Partition);
        var isStored = request.Parameter("stored") == "true";
        var isDownload = isStored || request.Parameter("csv") == "true";
        var limits = new ScanLimits(maxBytes, PieceBytes, isDownload ? PieceBytes / 2 : PieceAnswerBytes);
        var scan = new RecordScan(request, answer.Json, schemas, limits)
        {
            OnMatch = isStored ? (record, _) => RecordPrinter.WriteJson(answer.Json, source, record) : null,
        };
        using var reply = await FetchAsync(client, [range], PieceBytes, PieceBytes, cancellationToken);
        await scan.WriteAsync(range, PartitionsOf(reply.Message)[0], cancellationToken);
        scan.Fields.WriteSummary();
    }

    /// <summary>Reads pieces of as many partitions as fit, and leaves the others out.</summary>
    public async Task ReadManyAsync(KafkaClient client, CancellationToken cancellationToken)
    {
        // A search has all records to go through, so it gains nothing from a few records of each partition.
        var isSearch = request.Parameter("search") is { Length: > 0 } || request.Parameter("where") is { Length: > 0 };
        var allBytes = isSearch ? PieceBytes : Math.Clamp(maxBytes / 2, PieceBytes, AllPiecesBytes);
        var scan = new RecordScan(request, answer.Json, schemas, new(maxBytes, allBytes, allBytes / 4));
        var unread = ParseRanges(request.Required("ranges"));
        var shareBytes = isSearch ? allBytes : Math.Min(PieceBytes, allBytes / unread.Length);
        answer.Json.WriteStartArray("pieces");

        // A partition whose next batch is above its share gives nothing, and is asked again with a larger share.
        for (var leftBytes = allBytes; unread.Length > 0 && leftBytes > 0 && !scan.IsSpent; shareBytes *= 4)
        {
            KafkaReply<FetchResponse> reply;
            try
            {
                reply = await FetchAsync(client, unread, shareBytes, leftBytes, cancellationToken);
            }
            catch (ConsoleException) when (leftBytes < allBytes)
            {
                // A fetch's first batch may exceed all limits. That batch fits into a request of its own.
                break;
            }

            using (reply)
            {
                var partitions = PartitionsOf(reply.Message);
                leftBytes -= partitions.Sum(static data => data.Records.Length);
                var without = await WritePiecesAsync(scan, unread, partitions, cancellationToken);
                unread = shareBytes < allBytes && without.Length < unread.Length ? without : [];
            }
        }

        answer.Json.WriteEndArray();
        scan.Fields.WriteSummary();
    }

    /// <summary>Copies the matches in a piece of one partition, and returns the offset at which to continue.</summary>
    public async Task<long> CopyAsync(KafkaClient client, List<RecordCopy> copies, CancellationToken cancellationToken)
    {
        var range = RangeFrom("from") with { To = request.Number("to", 0, long.MaxValue) };
        var source = new TopicPartition(_topic, range.Partition);
        var target = request.Parameter("target");
        var headers = 0L;
        var scan = new RecordScan(request, answer.Json, schemas, new(maxBytes, PieceBytes, PieceAnswerBytes))
        {
            OnMatch = (record, codec) => copies.Add((headers += record.Headers.Count) <= MaxCopiedHeaders
                ? new(source, record, codec, target)
                : throw ConsoleException.TooLarge()),
        };
        using var reply = await FetchAsync(client, [range], PieceBytes, PieceBytes, cancellationToken);
        var data = PartitionsOf(reply.Message)[0];
        var (next, skipped) = await scan.ScanAsync(range, data, MaxCopies, cancellationToken);
        FieldQuery.WriteUncompared(answer.Json, scan.Fields.Query.Uncompared);
        return skipped > 0 ? throw ConsoleException.TooLarge() : next >= data.LastStableOffset ? range.To : next;
    }

    /// <summary>Looks up the stored key of the request's body in a piece of one partition.</summary>
    public async Task FindKeyAsync(KafkaClient client, CancellationToken cancellationToken)
    {
        var range = RangeFrom("from") with { To = request.Number("to", 0, long.MaxValue) };
        var lookup = new KeyLookup([await WantedKeyAsync()]) { OnEncode = schemas.CountEncoding };
        var scan = new RecordScan(request, answer.Json, schemas, new(maxBytes, PieceBytes, PieceAnswerBytes), lookup);
        using var reply = await FetchAsync(client, [range], PieceBytes, PieceBytes, cancellationToken);
        var data = PartitionsOf(reply.Message)[0];
        var (next, skipped) = await scan.ScanAsync(range, data, 1, cancellationToken);
        if (range.From >= data.LastStableOffset
            && KeyLookup.HiddenRecords(range.Partition, range.From, Math.Min(range.To, data.HighWatermark)) is { } why)
        {
            throw new ConsoleException(ConsoleException.Refused, $"{why}: try again when it has ended");
        }

        var matches = lookup.Matches();
        answer.Json.WriteNumber("next",
            skipped > 0 ? throw ConsoleException.TooLarge() : next >= data.HighWatermark ? range.To : next);
        answer.Json.WriteBoolean("undecoded", scan.HasUndecodedKeys);
        answer.Json.WriteStrings("similar", matches.Similar);
        answer.Json.WriteObjects("found", matches.Found, found =>
        {
            answer.Json.WriteNumber("offset", found.Offset);
            answer.Json.WriteBoolean("hasValue", found.HasValue);
            answer.Json.WriteBase64String("keyBase64", found.Key);
            answer.Json.WriteObjects("headers", found.Headers, header =>
            {
                answer.Json.WriteString("key", header.Key.Span);
                answer.Json.WriteBase64String("valueBase64", header.Value.GetValueOrDefault().Span);
            });
        });
    }

    /// <summary>Answers the stored bytes of a record's key or value as a file.</summary>
    public async Task DownloadAsync(KafkaClient client, CancellationToken cancellationToken)
    {
        var part = request.Required("part") is ("key" or "value") and var name
            ? name
            : throw new FormatException("part must be key or value");
        var range = RangeFrom("offset");
        using var reply = await FetchAsync(client, [range], 1, PieceBytes, cancellationToken);
        answer.File = FindField(PartitionsOf(reply.Message)[0], range.From, part == "key")
            ?? throw new ConsoleException(ConsoleException.Refused, $"offset {range.From} has no record with a {part}");
    }

    private static RecordRange ParseRange(string text)
    {
        static bool IsNumber(string digits, out long number) =>
            long.TryParse(digits, NumberStyles.None, CultureInfo.InvariantCulture, out number);

        return text.Split('.') is [var index, var first, var length]
            && IsNumber(index, out var partition) && IsNumber(first, out var from) && IsNumber(length, out var count)
            && partition <= int.MaxValue && count <= long.MaxValue - from
                ? new RecordRange((int)partition, from, from + count)
                : throw new FormatException("ranges must be PARTITION.FROM.COUNT, separated by _");
    }

    private static RecordRange[] ParseRanges(string text)
    {
        var ranges = Array.ConvertAll(text.Split('_'), ParseRange);
        return ranges.DistinctBy(static range => range.Partition).Count() == ranges.Length
            ? ranges
            : throw new FormatException("ranges must not list a partition twice");
    }

    private static FetchResponse.PartitionData[] PartitionsOf(FetchResponse response)
    {
        KafkaError.ThrowIf(response.ErrorCode);
        var partitions = response.Responses[0].Partitions;
        foreach (var data in partitions)
        {
            KafkaError.ThrowIf(data.ErrorCode, data.ErrorCode == ErrorCode.OffsetOutOfRange
                ? $"the offset was deleted from partition {data.PartitionIndex}, or has not been written yet"
                : null);
        }

        return partitions;
    }

    private async Task<WantedKey> WantedKeyAsync()
    {
        var parsed = new ParsedRecord();
        new RecordJsonReader(new RecordTimes(isRaw: true, static _ => { })).Read(request.Body, parsed);
        var key = parsed.Key ?? throw new FormatException("the body needs key or keyBase64");

        // Only a batch can hold the headers of a record, which may name the key's schema.
        var batch = new RecordBatchBuilder();
        batch.Append(0, key, null, [.. parsed.Headers]);
        using var records = new RecordReader(batch.Build());
        var decoder = new ShownFields(schemas, _topic, maxBytes, isReadable: true) { HasAllFields = true };
        var shown = new ShownField(key);
        while (schemas.IsInUse && !TryDecode())
        {
            await decoder.Awaited!.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        var text = shown.DecodedBy is null ? key.Span : JsonTokens.TextOf(shown.Bytes.GetValueOrDefault().Span);
        return new(key.ToArray(), text.ToArray(), shown.DecodedBy);

        bool TryDecode()
        {
            var reader = records.GetEnumerator();
            return reader.MoveNext() && decoder.TryDecode(reader.Current, isKey: true, out shown);
        }
    }

    // Returns the ranges that have records, of which the fetch has brought none.
    private async Task<RecordRange[]> WritePiecesAsync(
        RecordScan scan, RecordRange[] ranges, FetchResponse.PartitionData[] fetched, CancellationToken token)
    {
        var without = new List<RecordRange>();
        foreach (var (range, data) in ranges.Zip(fetched))
        {
            if (data.Records.Length == 0 && range.From < data.LastStableOffset)
            {
                without.Add(range);
            }
            else if (!scan.IsSpent)
            {
                answer.Json.WriteStartObject();
                answer.Json.WriteNumber("partition", range.Partition);
                await scan.WriteAsync(range, data, token);
                answer.Json.WriteEndObject();
            }
        }

        return [.. without];
    }

    private byte[]? FindField(FetchResponse.PartitionData data, long offset, bool isKey)
    {
        var aborted = new AbortedTransactions();
        aborted.Begin(data.AbortedTransactions);
        var bytes = data.Records.Joined();
        foreach (var (position, header) in new RecordBatches(bytes))
        {
            var batch = bytes.Slice(position, header.TotalLength);
            if (!aborted.IsSeen(header, batch) || offset < header.BaseOffset || offset > header.LastOffset)
            {
                continue;
            }

            try
            {
                using var records = RecordScan.Open(batch, maxBytes);
                foreach (var record in records)
                {
                    if (record.Offset == offset)
                    {
                        return (isKey ? record.Key : record.Value)?.ToArray();
                    }
                }
            }
            catch (RecordFormatException)
            {
                throw ConsoleException.TooLarge();
            }
        }

        return null;
    }

    private RecordRange RangeFrom(string parameter) => new(
        (int)request.Number("partition", 0, int.MaxValue), request.Number(parameter, 0, long.MaxValue), long.MaxValue);

    private async Task<KafkaReply<FetchResponse>> FetchAsync(
        KafkaClient client, RecordRange[] ranges, int shareBytes, int allBytes, CancellationToken cancellationToken)
    {
        var partitions = Array.ConvertAll(ranges, range => new FetchRequest.FetchPartition
        {
            Partition = range.Partition,
            FetchOffset = range.From,
            PartitionMaxBytes = shareBytes,
        });
        var fetch = new FetchRequest
        {
            MinBytes = 1,
            MaxBytes = allBytes,
            IsolationLevel = ReadCommitted,
            Topics = [new() { Topic = _topic, Partitions = partitions }],
        };
        var connection = await client.AnyAsync(cancellationToken);
        return await connection.AskPooledAsync<FetchRequest, FetchResponse>(
            fetch, LastVersionWithNames, cancellationToken);
    }
}
