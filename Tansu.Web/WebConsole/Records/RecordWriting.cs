using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;
using Tansu.CommandLine;
using Tansu.Engine.Work;
using Tansu.Tool.Records;
using Tansu.Tool.Resending;
using Tansu.Tool.Terminal;
using Tansu.Web.Http;

namespace Tansu.Web.WebConsole;

/// <summary>Writes records for the console. A request is never repeated, so it needs no producer id.</summary>
internal sealed class RecordWriting(
    LocalConnection connection, HttpRequest request, JsonAnswer answer, ConsoleAudit audit, int maxBytes)
{
    private const short LastVersionWithNames = 12;

    private readonly KafkaClient _client = connection.Client;

    /// <summary>Writes the record in the request's body, and answers its partition and offset.</summary>
    public async Task WriteAsync(ConsoleSchemas schemas, CancellationToken cancellationToken)
    {
        var topic = request.Required("topic");
        var record = new ParsedRecord();
        var reader = new RecordJsonReader(new RecordTimes(isRaw: true, static _ => { }));
        reader.Read(request.Body, record);
        if (record.Key is not null && !reader.HasValue)
        {
            throw new FormatException("the record has a key but no value: write \"value\":null for a tombstone");
        }

        async Task<ReadOnlyMemory<byte>?> EncodeAsync(string part, ReadOnlyMemory<byte>? field)
        {
            var subject = request.Parameter(part + "Subject");
            var id = (int)request.Number(part + "SchemaId", 1, int.MaxValue, fallback: 0);
            if (field is not { } text || (subject is null && id == 0))
            {
                return field;
            }

            return await schemas.EncodeAsync(topic, isKey: part == "key", subject, id, text);
        }

        record.Key = await EncodeAsync("key", record.Key);
        record.Value = await EncodeAsync("value", record.Value);
        if (record is { Key: not null, Value: null } && request.Parameter("keySubject") is { } keySubject
            && await schemas.AmbiguityOfAsync(keySubject) is { } reason
            && (await TopicLimits.ReadAsync(_client, topic, cancellationToken)).MayBeCompacted)
        {
            throw new ConsoleException(ConsoleException.Conflict, $"the tombstone could miss its key, since {reason}; "
                + "search for the key and choose \"Delete this key\", or use `tansu cat delete`");
        }

        var (partition, note) = await PlaceAsync(topic, record, cancellationToken);
        var timestampMs = record.TimestampMs != ParsedRecord.NotGiven
            ? record.TimestampMs
            : _client.Options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds();
        var batch = new ProducerBatch(CompressionCodec.None) { Partition = partition };
        batch.Writer.Append(timestampMs, record.Key, record.Value, [.. record.Headers]);
        await ProduceAsync(topic, [batch], cancellationToken);
        if (record.Value is null)
        {
            await audit.RecordAsync("produce tombstone", topic, $"partition {partition}, offset {batch.BaseOffset}");
        }

        answer.Json.WriteNumber("partition", partition);
        answer.Json.WriteNumber("offset", batch.BaseOffset);
        if (note is not null)
        {
            answer.Json.WriteString("note", note);
        }
    }

    /// <summary>Counts the matches in a piece of a partition by target topic, and for POST resends them.</summary>
    public async Task ResendAsync(RecordPieces pieces, CancellationToken token)
    {
        var executes = request.Method == "POST";
        var piece = new List<RecordCopy>();
        var end = await pieces.CopyAsync(_client, piece, token);
        var resender = new Resender(
            _client,
            (topic, batches) => connection.RunApartAsync(() => ProduceAsync(topic, batches, token)),
            PartitionerOf);
        await resender.PlanAsync(piece, token);
        var output = answer.AsOutput();
        try
        {
            // A single step keeps the request within its timeout.
            if (executes && resender.RejectedCount == 0)
            {
                await resender.SendStepAsync(new(piece));
            }
        }
        catch (KafkaClientException failure)
        {
            output.Fail(failure.Message);
        }

        resender.ReportRejections(output);
        var partition = (int)request.Number("partition", 0, int.MaxValue);
        var first = piece.Count > 0 ? piece[0].Offset : end;
        foreach (var target in resender.Targets.Where(static target => target.Resent > 0))
        {
            var details = $"{target.Resent} from {request.Required("topic")}:{partition}, starting at offset {first}";
            await audit.RecordAsync("resend records", target.Topic, details);
        }

        resender.WriteJson(answer.Json);
        WritePosition(piece, new(partition, first, request.Number("to", 0, long.MaxValue)), end);
    }

    // A single offset cannot describe gaps between sent records, so `next` is then null.
    private void WritePosition(List<RecordCopy> piece, ResendRange asked, long pieceEnd)
    {
        var unsent = request.Method == "POST" ? piece.Find(static record => !record.IsSent) : null;
        var hasGaps = piece.Exists(record => record.IsSent && record.Offset > unsent?.Offset);
        answer.Json.WriteNumberOrNull("next", hasGaps ? null : unsent?.Offset ?? pieceEnd);
        var remaining = new UnsentOffsets([asked]);
        remaining.Remove(piece, static record => record.IsSent);
        answer.Json.WriteObjects("remaining", remaining.Ranges, range =>
        {
            answer.Json.WriteNumber("from", range.StartOffset);
            answer.Json.WriteNumber("to", range.EndOffset);
        });
    }

    private async Task<(int Partition, string? Note)> PlaceAsync(
        string topic, ParsedRecord record, CancellationToken token)
    {
        var count = (await _client.MetadataAsync([topic], token)).Topic(topic).Partitions.Length;
        if (record.Partition != ParsedRecord.NotGiven)
        {
            return (record.Partition, null);
        }

        var keys = PartitionerOf(topic, count);
        return (record.Key is { } key ? await keys.PartitionOfAsync(key, token) : Random.Shared.Next(count), keys.Note);
    }

    private KeyPartitioner PartitionerOf(string topic, int count) => request.Parameter("partitioner") is { } name
        ? new(_client, topic, count, KeyHash.Named(name), checks: false)
        : new(_client, topic, count, KeyHash.Java, checks: true)
        {
            MaxBatchBytes = maxBytes,
            RunCheck = CheckAsync,
            RunFetch = connection.RunApartAsync,
        };

    private async Task CheckAsync(Func<Task> check)
    {
        try
        {
            await connection.RunApartAsync(check);
        }
        catch (Exception failure) when (failure is KafkaClientException or ConsoleException)
        {
            throw new ConsoleException(ConsoleException.Conflict, failure is ConsoleException
                ? "the topic's newest records are too large to sample: specify the partitioner with their hash"
                : failure.Message.Replace("--partitioner", "the partitioner", StringComparison.Ordinal));
        }
    }

    private async Task ProduceAsync(string topic, ProducerBatch[] batches, CancellationToken cancellationToken)
    {
        var partitions = Array.ConvertAll(batches, static batch => new ProduceRequest.PartitionProduceData
        {
            Index = batch.Partition,
            Records = new RecordBytes(batch.Writer.Build()),
        });
        var produce = new ProduceRequest
        {
            Acks = ProducerOptions.AllReplicas,
            TimeoutMs = (int)_client.Options.Timeout.TotalMilliseconds,
            TopicData = [new() { Name = topic, PartitionData = partitions }],
        };
        var broker = await _client.AnyAsync(cancellationToken);
        Workspace.BeginChange();
        Array.ForEach(batches, static batch => batch.IsInDoubt = true);
        var response = await broker.AskAsync<ProduceRequest, ProduceResponse>(
            produce, LastVersionWithNames, cancellationToken);
        var results = response.Responses[0].PartitionResponses.ToDictionary(static result => result.Index);
        foreach (var batch in batches)
        {
            batch.Result = results[batch.Partition];
            var code = batch.Result.ErrorCode;
            batch.IsLost = code != ErrorCode.None;
            batch.IsInDoubt = KafkaError.IsRetriable(code) || code == ErrorCode.UnknownServerError;
            batch.BaseOffset = batch.Result.BaseOffset;
        }

        if (KafkaError.First(results.Values, static one => KafkaError.Of(one.ErrorCode, one.ErrorMessage)) is { } error)
        {
            throw new KafkaClientException(
                error with { Message = $"writing to topic {topic} failed: {error.Message}" });
        }
    }
}
