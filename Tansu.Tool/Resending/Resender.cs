using System.Runtime.InteropServices;
using System.Text.Json;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Codec.Records;
using Tansu.CommandLine;
using Tansu.Tool.Records;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Resending;

/// <summary>Writes one batch to each of some partitions, and clears <c>IsLost</c> of each acknowledged one.</summary>
/// <exception cref="KafkaClientException">Any batch has failed.</exception>
internal delegate Task BatchWriter(string topic, ProducerBatch[] batches);

/// <summary>A topic that gets records, and their numbers.</summary>
internal sealed record ResendTarget(string Topic, int PartitionCount, int BatchBytes, KeyPartitioner Keys)
{
    private TopicPartition? _last;

    public long Planned { get; set; }

    public long Resent { get; set; }

    /// <summary>The remarks about the partitions of keys.</summary>
    public string[] Notes => Keys.Note is { } note ? [note] : [];

    /// <summary>Returns a partition. Records in a row usually have the same one, and so share the object.</summary>
    public TopicPartition At(int partition) => _last?.Partition == partition ? _last : _last = new(Topic, partition);
}

/// <summary>
/// Resends records for the command line and the console. A step is acknowledged before the next one begins, so only
/// the last step can leave gaps between the sent records.
/// </summary>
internal sealed class Resender(KafkaClient client, BatchWriter write, Func<string, int, KeyPartitioner> partitionerOf)
{
    /// <summary>Half of the default `max.message.bytes`.</summary>
    private const int MaxBatchBytes = 512 * 1024;

    /// <summary>The gaps of a step must fit on a command line.</summary>
    private const int MaxStepRecords = 5000;

    private const int MaxReportedRejections = 4;
    private const int MaxListedRejections = 100;

    private readonly SortedDictionary<string, ResendTarget> _targets = new(StringComparer.Ordinal);
    private readonly List<(int Partition, long Offset, string Reason)> _rejected = [];
    private readonly Stack<ProducerBatch> _spareBatches = [];
    private ResendTarget? _lastTarget;
    private int _listed;

    /// <summary>Whether rejected records are skipped, and so are no failure.</summary>
    public bool SkipsRejected { get; init; }

    public IEnumerable<ResendTarget> Targets => _targets.Values;

    /// <summary>The number of acknowledged records.</summary>
    public long Resent => Targets.Sum(static target => target.Resent);

    /// <summary>The records of a failed step that may have been written. A retry writes them again.</summary>
    public long PossibleDuplicates { get; private set; }

    /// <summary>The number of records that cannot be sent. Any of them stops a caller that does not skip.</summary>
    public int RejectedCount => _rejected.Count;

    /// <summary>Counts records for the preview, and checks that their targets exist. No topic is created.</summary>
    /// <exception cref="KafkaClientException">A target is missing or hidden, or follows another hash.</exception>
    public async Task PlanAsync(IReadOnlyList<RecordCopy> records, CancellationToken cancellationToken)
    {
        KeepRejections(records);
        foreach (var record in records.Where(static record => !record.IsRejected))
        {
            var topic = record.Topic;
            if (FindTarget(topic) is not { } target)
            {
                var all = await new TypedNames(client, TextWriter.Null).PartitionsAsync([topic], [], cancellationToken);
                var limits = await TopicLimits.ReadAsync(client, topic, cancellationToken);
                var keys = partitionerOf(topic, all.Count);
                target = new(topic, all.Count, Math.Min(MaxBatchBytes, limits.MaxMessageBytes / 2), keys);
                _targets.Add(topic, target);
            }

            if (!target.Keys.IsChecked)
            {
                await PartitionOfAsync(record, target, cancellationToken);
            }

            target.Planned++;
        }
    }

    /// <summary>Takes as many planned records off the queue as fit one batch per partition, and sends them.</summary>
    /// <exception cref="KafkaClientException">The step has failed, perhaps in part.</exception>
    public async Task SendStepAsync(Queue<RecordCopy> unsent)
    {
        var records = await TakeStepAsync(unsent);
        var step = new ResendStep(records, write, _spareBatches, client.Options.TimeProvider)
        {
            SkipsRejected = SkipsRejected,
        };
        try
        {
            await step.RunAsync();
        }
        finally
        {
            PossibleDuplicates = step.InDoubt;
            KeepRejections(records);
            records.ForEach(record => FindTarget(record.Topic)!.Resent += record.IsSent ? 1 : 0);
        }
    }

    /// <summary>The offsets of the rejected records.</summary>
    public UnsentOffsets RejectedOffsets() =>
        new(_rejected.ConvertAll(static one => new ResendRange(one.Partition, one.Offset, one.Offset + 1)));

    /// <summary>Reports the first rejected records as failures, or lists the newly skipped ones.</summary>
    public void ReportRejections(CommandOutput output)
    {
        if (SkipsRejected)
        {
            while (_listed < _rejected.Count)
            {
                var (partition, offset, reason) = _rejected[_listed++];
                output.Notice($"skipping offset {offset} of partition {partition}: {reason}");
            }

            return;
        }

        foreach (var (partition, offset, reason) in _rejected.Take(MaxReportedRejections))
        {
            output.Fail($"offset {offset} of partition {partition} cannot be resent: {reason}");
        }

        if (_rejected.Count > MaxReportedRejections)
        {
            var further = _rejected.Skip(MaxReportedRejections).Select(static one => $"{one.Partition}:{one.Offset}");
            output.Fail($"in all, {_rejected.Count} records cannot be resent; the next are "
                + string.Join(", ", further.Take(MaxListedRejections)));
        }
    }

    /// <summary>Writes the numbers for programs, as the properties of a JSON object.</summary>
    public void WriteJson(Utf8JsonWriter json)
    {
        json.WriteNumber("resent", Resent);
        json.WriteNumber("possibleDuplicates", PossibleDuplicates);
        json.WriteObjects("targets", Targets, target =>
        {
            json.WriteString("topic", target.Topic);
            json.WriteNumber("records", target.Planned);
            json.WriteStrings("notes", target.Notes);
        });
        json.WriteObjects("rejected", _rejected, one =>
        {
            json.WriteNumber("partition", one.Partition);
            json.WriteNumber("offset", one.Offset);
            json.WriteString("reason", one.Reason);
        });
    }

    private static async ValueTask<int> PartitionOfAsync(
        RecordCopy record, ResendTarget target, CancellationToken token) =>
        record.PartitionAmong(target.PartitionCount)
        ?? await target.Keys.PartitionOfAsync(record.Key.GetValueOrDefault(), token);

    private ResendTarget? FindTarget(string topic) =>
        _lastTarget?.Topic == topic ? _lastTarget : _lastTarget = _targets.GetValueOrDefault(topic);

    private void KeepRejections(IEnumerable<RecordCopy> records) => _rejected.AddRange(
        from one in records where one.IsRejected select (one.SourcePartition, one.Offset, one.Rejection!));

    private async Task<List<RecordCopy>> TakeStepAsync(Queue<RecordCopy> unsent)
    {
        var records = new List<RecordCopy>(Math.Min(unsent.Count, MaxStepRecords));
        var sizes = new Dictionary<TopicPartition, long>();
        while (records.Count < MaxStepRecords && unsent.TryPeek(out var record))
        {
            var target = FindTarget(record.Topic) ?? throw new KafkaClientException(
                new KafkaError(ErrorCode.InvalidTopicException, $"topic {record.Topic} was not in the preview"));
            record.Target = target.At(await PartitionOfAsync(record, target, CancellationToken.None));
            ref var bytes = ref CollectionsMarshal.GetValueRefOrAddDefault(sizes, record.Target, out var hasOthers);
            bytes += record.MostBytes;
            if (hasOthers && RecordBatchHeader.Length + bytes > target.BatchBytes)
            {
                break;
            }

            records.Add(unsent.Dequeue());
        }

        return records;
    }
}
