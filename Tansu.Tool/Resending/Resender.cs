using System.Text.Json;
using Tansu.Client;
using Tansu.Codec;
using Tansu.Tool.Records;
using Tansu.Tool.Terminal;

namespace Tansu.Tool.Resending;

/// <summary>Writes one batch to each of some partitions, and clears <c>IsLost</c> of each acknowledged one.</summary>
/// <exception cref="KafkaClientException">Any batch has failed.</exception>
internal delegate Task BatchWriter(string topic, ProducerBatch[] batches);

/// <summary>A topic that gets records, and their numbers.</summary>
internal sealed record ResendTarget(string Topic, int PartitionCount, int BatchBytes)
{
    public long Planned { get; set; }

    public long Resent { get; set; }
}

/// <summary>
/// Resends records for the command line and the console. A step is acknowledged before the next one begins, so a single
/// offset says how far a source partition has got.
/// </summary>
internal sealed class Resender(KafkaClient client, BatchWriter write)
{
    /// <summary>Half of the default `max.message.bytes`.</summary>
    private const int MaxBatchBytes = 512 * 1024;

    private readonly SortedDictionary<string, ResendTarget> _targets = new(StringComparer.Ordinal);

    public IEnumerable<ResendTarget> Targets => _targets.Values;

    /// <summary>The number of acknowledged records.</summary>
    public long Resent => Targets.Sum(static target => target.Resent);

    /// <summary>The records of a failed step that were or may have been written. A retry writes them again.</summary>
    public long PossibleDuplicates { get; private set; }

    /// <summary>Counts records for the preview, and checks that their targets exist. No topic is created.</summary>
    /// <exception cref="KafkaClientException">A target does not exist, or the user may not see it.</exception>
    public async Task PlanAsync(IEnumerable<RecordCopy> records, CancellationToken cancellationToken)
    {
        foreach (var topic in records.Select(static record => record.Topic))
        {
            if (!_targets.TryGetValue(topic, out var target))
            {
                var all = await new TypedNames(client, TextWriter.Null).PartitionsAsync([topic], [], cancellationToken);
                var limits = await TopicLimits.ReadAsync(client, topic, cancellationToken);
                target = new(topic, all.Count, Math.Min(MaxBatchBytes, limits.MaxMessageBytes / 2));
                _targets.Add(topic, target);
            }

            target.Planned++;
        }
    }

    /// <summary>Sends as many planned records as fit one batch per partition, and takes them off the queue.</summary>
    /// <returns>The source offset after the last of them.</returns>
    /// <exception cref="KafkaClientException">The step has failed, perhaps in part.</exception>
    public async Task<long> SendStepAsync(Queue<RecordCopy> records)
    {
        var batches = new Dictionary<TopicPartition, ProducerBatch>();
        var next = Fill(batches, records);
        try
        {
            foreach (var ofTopic in batches.GroupBy(static one => one.Key.Topic, static one => one.Value))
            {
                await write(ofTopic.Key, [.. ofTopic]);
            }

            return next;
        }
        catch (KafkaClientException)
        {
            PossibleDuplicates = batches.Values.Sum(
                static batch => batch.IsLost && !batch.IsInDoubt ? 0 : batch.Writer.RecordCount);
            throw;
        }
        finally
        {
            foreach (var (partition, batch) in batches.Where(static one => !one.Value.IsLost))
            {
                _targets[partition.Topic].Resent += batch.Writer.RecordCount;
            }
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
        });
    }

    private long Fill(Dictionary<TopicPartition, ProducerBatch> batches, Queue<RecordCopy> records)
    {
        var nowMs = client.Options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds();
        var next = records.Peek().Offset;
        while (records.TryPeek(out var record))
        {
            var target = _targets.GetValueOrDefault(record.Topic) ?? throw new KafkaClientException(
                new KafkaError(ErrorCode.InvalidTopicException, $"topic {record.Topic} was not in the preview"));
            var partition = new TopicPartition(target.Topic, record.PartitionAmong(target.PartitionCount));
            if (!batches.TryGetValue(partition, out var batch))
            {
                batch = new ProducerBatch(record.Codec) { Partition = partition.Partition, IsLost = true };
                batches.Add(partition, batch);
            }
            else if (batch.Writer.TotalBytes + record.MostBytes > target.BatchBytes)
            {
                break;
            }

            batch.Writer.Append(nowMs, record.Key, record.Value, record.Headers);
            next = records.Dequeue().Offset + 1;
        }

        return next;
    }
}
