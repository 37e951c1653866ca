using System.Globalization;
using Tansu.Client;
using Tansu.Codec.Records;

namespace Tansu.Tool.Mirror;

/// <summary>A new batch, with its number of records and the source's offset after the last of them.</summary>
internal sealed record PackedBatch(MirroredPartition Partition, byte[] Bytes, int Count, long SourceEnd);

/// <summary>
/// Packs the records of a fetch into batches that Kafka takes: without holes, and with the same codec.
/// </summary>
internal sealed class RecordPacker
{
    private readonly List<List<PackedBatch>> _requests = [];
    private RecordBatchBuilder _writer = new();
    private MirroredPartition? _partition;
    private int _nextRequest;
    private long _sourceEnd;

    /// <summary>Adds the records of a batch. The batches of a partition must follow each other.</summary>
    public void Add(MirroredPartition partition, FetchedBatch batch)
    {
        if (partition != _partition || batch.Header.Codec != _writer.Codec)
        {
            Seal();
            _writer = new() { Codec = batch.Header.Codec };
            _nextRequest = partition == _partition ? _nextRequest : 0;
            _partition = partition;
        }

        // Leave room, because compression makes random bytes longer.
        var allowed = int.TryParse(partition.Topic.AtTarget("max.message.bytes"), CultureInfo.InvariantCulture, out var bytes) ? bytes : int.MaxValue;
        var maxBytes = Math.Min(allowed, RecordBatchLimits.DefaultMaxBatchBytes) * 3 / 4;
        RecordSum.ForEach(batch, record =>
        {
            var headers = record.Headers.ToArray();
            var most = RecordBatchBuilder.MostBytesOf(record.Key?.Length ?? 0, record.Value?.Length ?? 0, headers);
            if (_writer.TotalBytes + most > maxBytes)
            {
                Seal();
            }

            _writer.Append(record.TimestampMs, record.Key, record.Value, headers);
            _sourceEnd = record.Offset + 1;
        });
    }

    /// <summary>Returns the batches of each request in turn. A request has at most one for a partition.</summary>
    public List<List<PackedBatch>> Finish()
    {
        Seal();
        return _requests;
    }

    private void Seal()
    {
        if (_writer.RecordCount == 0)
        {
            return;
        }

        if (_nextRequest == _requests.Count)
        {
            _requests.Add([]);
        }

        _requests[_nextRequest++].Add(new PackedBatch(_partition!, _writer.Build(), _writer.RecordCount, _sourceEnd));
        _writer.Reset();
    }
}
