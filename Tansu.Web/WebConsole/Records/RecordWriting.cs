using System.Text.Json;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;
using Tansu.Engine.Work;
using Tansu.Tool.Records;
using Tansu.Tool.Resending;
using Tansu.Web.Http;

namespace Tansu.Web.WebConsole;

/// <summary>Writes records for the console. A request is never repeated, so it needs no producer id.</summary>
internal static class RecordWriting
{
    private const short LastVersionWithNames = 12;

    /// <summary>Writes the record in the request's body, and answers its partition and offset.</summary>
    public static async Task WriteAsync(
        KafkaClient client,
        HttpRequest request,
        Utf8JsonWriter json,
        ConsoleSchemas schemas,
        ConsoleAudit audit,
        CancellationToken cancellationToken)
    {
        var topic = request.Required("topic");
        var record = new ParsedRecord();
        new RecordJsonReader(new RecordTimes(isRaw: true, static _ => { })).Read(request.Body, record);
        async Task<ReadOnlyMemory<byte>?> EncodeAsync(string parameter, ReadOnlyMemory<byte>? field, bool isKey)
        {
            if (field is not { } text || request.Parameter(parameter) is not { } subject)
            {
                return field;
            }

            return await schemas.EncodeAsync(subject, text, isFramed: schemas.UnframedSubjectOf(topic, isKey) is null);
        }

        record.Key = await EncodeAsync("keySubject", record.Key, isKey: true);
        record.Value = await EncodeAsync("valueSubject", record.Value, isKey: false);
        var count = (await client.MetadataAsync([topic], cancellationToken)).Topic(topic).Partitions.Length;
        var partition = record.Partition != ParsedRecord.NotGiven ? record.Partition
            : record.Key is { } key ? Murmur2.PartitionOf(key.Span, count)
            : Random.Shared.Next(count);
        var timestampMs = record.TimestampMs != ParsedRecord.NotGiven ? record.TimestampMs : client.Options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds();
        var batch = new ProducerBatch(CompressionCodec.None) { Partition = partition };
        batch.Writer.Append(timestampMs, record.Key, record.Value, [.. record.Headers]);
        await ProduceAsync(client, topic, [batch], cancellationToken);
        if (record.Value is null)
        {
            await audit.RecordAsync("produce tombstone", topic, $"partition {partition}, offset {batch.BaseOffset}");
        }

        json.WriteNumber("partition", partition);
        json.WriteNumber("offset", batch.BaseOffset);
    }

    /// <summary>Counts the matches in a piece of a partition by target topic, and for POST resends them.</summary>
    public static async Task ResendAsync(
        KafkaClient client,
        HttpRequest request,
        JsonAnswer answer,
        RecordPieces pieces,
        ConsoleAudit audit,
        CancellationToken cancellationToken)
    {
        var unsent = new Queue<RecordCopy>();
        var end = await pieces.CopyAsync(client, unsent, cancellationToken);
        var resender =
            new Resender(client, (topic, batches) => ProduceAsync(client, topic, batches, cancellationToken));
        await resender.PlanAsync(unsent, cancellationToken);
        var first = unsent.TryPeek(out var record) ? record.Offset : end;
        var next = first;
        try
        {
            // A single step keeps the request within its timeout.
            var sentTo = request.Method == "POST" && unsent.Count > 0 ? await resender.SendStepAsync(unsent) : end;
            next = unsent.Count > 0 ? sentTo : end;
        }
        catch (KafkaClientException failure)
        {
            answer.AsOutput().Fail(failure.Message);
        }

        var source = $"{request.Required("topic")}:{request.Number("partition", 0, int.MaxValue)}";
        foreach (var target in resender.Targets.Where(static target => target.Resent > 0))
        {
            await audit.RecordAsync(
                "resend records", target.Topic, $"{target.Resent} from {source}, starting at offset {first}");
        }

        resender.WriteJson(answer.Json);
        answer.Json.WriteNumber("next", next);
    }

    private static async Task ProduceAsync(
        KafkaClient client, string topic, ProducerBatch[] batches, CancellationToken cancellationToken)
    {
        var partitions = Array.ConvertAll(batches, static batch => new ProduceRequest.PartitionProduceData
        {
            Index = batch.Partition,
            Records = new RecordBytes(batch.Writer.Build()),
        });
        var produce = new ProduceRequest
        {
            Acks = ProducerOptions.AllReplicas,
            TimeoutMs = (int)client.Options.Timeout.TotalMilliseconds,
            TopicData = [new() { Name = topic, PartitionData = partitions }],
        };
        var connection = await client.AnyAsync(cancellationToken);
        Workspace.BeginChange();
        Array.ForEach(batches, static batch => batch.IsInDoubt = true);
        var response = await connection.AskAsync<ProduceRequest, ProduceResponse>(produce, LastVersionWithNames, cancellationToken);
        var results = response.Responses[0].PartitionResponses.ToDictionary(static result => result.Index);
        foreach (var batch in batches)
        {
            var code = results[batch.Partition].ErrorCode;
            batch.IsLost = code != ErrorCode.None;
            batch.IsInDoubt = KafkaError.IsRetriable(code) || code == ErrorCode.UnknownServerError;
            batch.BaseOffset = results[batch.Partition].BaseOffset;
        }

        if (KafkaError.First(results.Values, static one => KafkaError.Of(one.ErrorCode, one.ErrorMessage)) is { } error)
        {
            throw new KafkaClientException(
                error with { Message = $"writing to topic {topic} failed: {error.Message}" });
        }
    }
}
