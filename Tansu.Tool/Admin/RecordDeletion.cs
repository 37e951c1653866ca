using Tansu.Client;
using Tansu.Codec;
using Tansu.CommandLine;
using Tansu.Tool.Terminal;
using static Tansu.Tool.Terminal.ValueText;

namespace Tansu.Tool.Admin;

/// <summary>Runs `tansu topic delete-records`: finds the new first offsets, and deletes only with `execute`.</summary>
internal sealed class RecordDeletion(KafkaClient client, CommandOutput output)
{
    private readonly PositionLookup _lookup = new(client);

    /// <summary>Runs the task. No record is deleted unless every partition has the position.</summary>
    /// <exception cref="KafkaClientException">The task failed completely.</exception>
    public async Task RunAsync(TopicTask.DeleteRecordsBefore task, CancellationToken cancellationToken)
    {
        var partitions = await _lookup.PartitionsOfAsync(task.topics, cancellationToken);
        var earliest = await _lookup.OffsetsAsync(partitions, KafkaAdmin.Earliest, cancellationToken);
        var latest = await _lookup.OffsetsAsync(partitions, KafkaAdmin.Latest, cancellationToken);
        var found = _lookup.TimeOf(task.target) is { } time ? await _lookup.OffsetsAsync(partitions, time, cancellationToken) : latest;
        var kept = new Dictionary<TopicPartition, long>();
        foreach (var partition in partitions)
        {
            kept[partition] = Math.Max(earliest[partition], task.target switch
            {
                // Take no nearest offset, or a digit too many would delete everything.
                ResetTarget.ToOffset to when to.offset > latest[partition] => throw new KafkaClientException(
                    new KafkaError(ErrorCode.OffsetOutOfRange, $"{NameOf(partition)} ends at offset {latest[partition]}")),
                ResetTarget.ToOffset to => to.offset,
                _ => found[partition] < 0 ? latest[partition] : found[partition],
            });
        }

        var outcomes = task.execute
            ? await new KafkaAdmin(client).DeleteRecordsAsync(kept, cancellationToken)
            : Array.ConvertAll<TopicPartition, Outcome<TopicPartition>>([.. partitions], partition => new(partition, null));
        var table = new TextTable("TOPIC", "PARTITION", "EARLIEST", "NEW", "LATEST");
        foreach (var (partition, error) in outcomes)
        {
            if (error is null)
            {
                table.Add(partition.Topic, Number(partition.Partition), Number(earliest[partition]), Number(kept[partition]), Number(latest[partition]));
            }
            else
            {
                output.Fail($"{NameOf(partition)}: {error}");
            }
        }

        output.Table(table);
        if (!task.execute)
        {
            output.EndPlan(
                "Nothing was deleted. To apply, rerun with --execute.", kept.Any(one => one.Value > earliest[one.Key]));
        }

        output.Document(json =>
        {
            json.WriteBoolean("executed", task.execute);
            json.WriteObjects("partitions", outcomes, outcome =>
            {
                json.WriteString("topic", outcome.Key.Topic);
                json.WriteNumber("partition", outcome.Key.Partition);
                json.WriteNumber("earliest", earliest[outcome.Key]);
                json.WriteNumber("new", kept[outcome.Key]);
                json.WriteNumber("latest", latest[outcome.Key]);
                json.WriteError(outcome.Error);
            });
        });
    }

    private static string NameOf(TopicPartition partition) => $"topic {partition.Topic}, partition {partition.Partition}";
}
