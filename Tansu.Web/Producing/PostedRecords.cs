using System.Buffers;
using System.Text.Json;
using System.Text.Unicode;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;
using Tansu.Tool.Terminal;
using Tansu.Web.Http;

namespace Tansu.Web.Producing;

/// <summary>The records of one post: a batch for each partition, and each record's place in its batch.</summary>
/// <param name="partitionCount">The number of the topic's partitions.</param>
/// <param name="timestampMs">The timestamp of all records.</param>
internal sealed class PostedRecords(int partitionCount, long timestampMs)
{
    /// <summary>The most bytes of a stored record in the response.</summary>
    private const int OffsetBytes = 88;

    private readonly Dictionary<int, RecordBatchBuilder> _batches = [];
    private readonly List<(int Partition, int Index)> _places = [];

    /// <summary>The partition of records without a key, which share one batch.</summary>
    private readonly int _anyPartition = Random.Shared.Next(partitionCount);

    /// <summary>The number of records.</summary>
    public int Count => _places.Count;

    /// <summary>Adds a record. Without a partition, its key chooses one as in Kafka's Java client.</summary>
    public void Add(
        int? partition,
        ReadOnlyMemory<byte>? key,
        ReadOnlyMemory<byte>? value,
        ReadOnlySpan<RecordHeader> headers = default)
    {
        var chosen = partition ?? (key is { } some ? Murmur2.PartitionOf(some.Span, partitionCount) : _anyPartition);
        if (!_batches.TryGetValue(chosen, out var batch))
        {
            batch = new RecordBatchBuilder();
            _batches.Add(chosen, batch);
        }

        _places.Add((chosen, batch.RecordCount));
        batch.Append(timestampMs, key, value, headers);
    }

    /// <summary>Hands over the batches, so that they take no memory here during the commit.</summary>
    public ProduceRequest.PartitionProduceData[] TakeBatches()
    {
        var partitions = new ProduceRequest.PartitionProduceData[_batches.Count];
        var count = 0;
        foreach (var (index, batch) in _batches)
        {
            var bytes = batch.Seal(batch.ProducerId, batch.ProducerEpoch, batch.BaseSequence, isTransactional: false);
            partitions[count++] = new() { Index = index, Records = new RecordBytes(bytes) };
        }

        _batches.Clear();
        return partitions;
    }

    /// <summary>Makes the response, which is 200 only if all records are durable.</summary>
    public HttpAnswer AnswerTo(ProduceResponse.PartitionProduceResponse[] partitions)
    {
        var results = partitions.ToDictionary(static result => result.Index);
        if (Array.TrueForAll(partitions, static result => result.ErrorCode == ErrorCode.None))
        {
            return new("200 OK", WriteStored(results)) { ContentType = PostError.ContentType };
        }

        // A retry cannot fix an invalid record, so that error is reported before an outage.
        var failed = partitions
            .Where(static result => result.ErrorCode != ErrorCode.None)
            .MinBy(static result => PostError.Of(result.ErrorCode, null).Status)!;
        var error = PostError.Of(failed.ErrorCode, failed.ErrorMessage);
        if (failed.RecordErrors is [var first, ..])
        {
            var position = _places.IndexOf((failed.Index, first.BatchIndex));
            error = error with { Message = $"Record {position} is invalid: {first.BatchIndexErrorMessage}" };
        }

        return error.ToAnswer(json => WriteMixed(json, results));
    }

    // Utf8JsonWriter would take longer for this than parsing and storing the records.
    private byte[] WriteStored(Dictionary<int, ProduceResponse.PartitionProduceResponse> results)
    {
        var head = "{\"key_schema_id\":null,\"value_schema_id\":null,\"offsets\":["u8;
        var buffer = ArrayPool<byte>.Shared.Rent(head.Length + (Count * OffsetBytes));
        head.CopyTo(buffer);
        var length = head.Length;
        foreach (var (partition, index) in _places)
        {
            var offset = results[partition].BaseOffset + index;
            Utf8.TryWrite(
                buffer.AsSpan(length),
                $"{{\"partition\":{partition},\"offset\":{offset},\"error_code\":null,\"error\":null}},",
                out var written);
            length += written;
        }

        byte[] body = [.. buffer.AsSpan(0, length - 1), .. "]}"u8];
        ArrayPool<byte>.Shared.Return(buffer);
        return body;
    }

    private void WriteMixed(Utf8JsonWriter json, Dictionary<int, ProduceResponse.PartitionProduceResponse> results)
    {
        json.WriteStartArray("offsets");
        foreach (var (partition, index) in _places)
        {
            var result = results[partition];
            var isStored = result.ErrorCode == ErrorCode.None;
            json.WriteStartObject();
            json.WriteNumberOrNull("partition", isStored ? partition : null);
            json.WriteNumberOrNull("offset", isStored ? result.BaseOffset + index : null);
            json.WriteNumberOrNull("error_code", isStored ? null : PostError.Of(result.ErrorCode, null).RecordCode);
            json.WriteString("error", isStored ? null : result.ErrorCode.KafkaName());
            json.WriteEndObject();
        }

        json.WriteEndArray();
    }
}
