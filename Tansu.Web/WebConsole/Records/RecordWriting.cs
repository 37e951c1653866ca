using System.Text.Json;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;
using Tansu.Tool.Records;
using Tansu.Web.Http;

namespace Tansu.Web.WebConsole;

/// <summary>Writes one record for the console. The request is never repeated, so it needs no producer id.</summary>
internal static class RecordWriting
{
    private const short LastVersionWithNames = 12;

    /// <summary>Writes the record in the request's body, and answers its partition and offset.</summary>
    public static async Task WriteAsync(
        KafkaClient client, HttpRequest request, Utf8JsonWriter json, ConsoleSchemas schemas, CancellationToken cancellationToken)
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
        var batch = new RecordBatchBuilder();
        batch.Append(timestampMs, record.Key, record.Value, [.. record.Headers]);
        var produce = new ProduceRequest
        {
            Acks = ProducerOptions.AllReplicas,
            TimeoutMs = (int)client.Options.Timeout.TotalMilliseconds,
            TopicData = [new() { Name = topic, PartitionData = [new() { Index = partition, Records = new RecordBytes(batch.Build()) }] }],
        };
        var connection = await client.AnyAsync(cancellationToken);
        var response = await connection.AskAsync<ProduceRequest, ProduceResponse>(produce, LastVersionWithNames, cancellationToken);
        var written = response.Responses[0].PartitionResponses[0];
        KafkaError.ThrowIf(written.ErrorCode, written.ErrorMessage);
        json.WriteNumber("partition", partition);
        json.WriteNumber("offset", written.BaseOffset);
    }
}
