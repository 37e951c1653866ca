using Tansu.Client;
using Tansu.Codec.Text;
using Tansu.CommandLine;

namespace Tansu.Tool.Records;

/// <summary>Finds the open transactions that hide records from a read_committed consumer.</summary>
/// <param name="client">The cluster.</param>
/// <param name="partitions">The partitions that the consumer reads.</param>
/// <param name="until">The position before which the consumer stops.</param>
internal sealed class HeldBackRecords(KafkaClient client, IReadOnlyList<TopicPartition> partitions, StartPosition until)
{
    private const int MaxNamedIds = 5;

    private readonly Dictionary<TopicPartition, long> _toldAt = [];
    private Dictionary<TopicPartition, long>? _heldBefore;

    /// <summary>
    /// Returns a note for each topic with such records. Later calls tell only of new transactions that were open at the
    /// call before, because short ones are the normal course.
    /// </summary>
    public async Task<List<string>> NotesAsync(CancellationToken cancellationToken)
    {
        var counts = new SortedDictionary<string, long>(StringComparer.Ordinal);
        var held = new HashSet<TopicPartition>();
        try
        {
            // Ask for the ends first, so that records which arrive in between do not count.
            var ends = until.IsFromEnd
                ? await StartPositions.LookUpAsync(new(client), partitions, KafkaAdmin.Latest, cancellationToken)
                : await StartPositions.FindAsync(client, partitions, until, cancellationToken);
            var stable = await StartPositions.LookUpAsync(
                new(client) { IsReadCommitted = true }, partitions, KafkaAdmin.Latest, cancellationToken);
            var heldNow = new Dictionary<TopicPartition, long>();
            foreach (var partition in partitions.Where(partition => stable[partition] < ends[partition]))
            {
                var offset = heldNow[partition] = stable[partition];
                if ((_heldBefore is null || _heldBefore.GetValueOrDefault(partition, -1) == offset)
                    && _toldAt.GetValueOrDefault(partition, -1) != offset)
                {
                    _toldAt[partition] = offset;
                    held.Add(partition);
                    counts[partition.Topic] = counts.GetValueOrDefault(partition.Topic) + ends[partition] - offset;
                }
            }

            _heldBefore = heldNow;
        }
        catch (KafkaClientException)
        {
            // Reading the records reports the failure, if it lasts.
            return [];
        }

        var notes = new List<string>();
        var owners = held.Count == 0 ? [] : await OwnersAsync(client, held, cancellationToken);
        foreach (var (topic, count) in counts)
        {
            var cause = owners.GetValueOrDefault(topic) switch
            {
                null => "an open transaction holds",
                [var id] => $"the open transaction of '{id}' holds",
                var ids => $"the open transactions of '{string.Join("', '", ids.Take(MaxNamedIds))}'{(ids.Count > MaxNamedIds ? " and others" : "")} hold",
            };
            notes.Add(ControlCharacters.EscapeLine(
                $"note: topic {topic}: {cause} back {count} {(count == 1 ? "record" : "records")}; "
                + "see --isolation read_uncommitted, and `tansu transaction list`"));
        }

        return notes;
    }

    /// <summary>Finds the transactional ids with an open transaction in these partitions, by topic.</summary>
    public static async Task<Dictionary<string, List<string>>> OwnersAsync(
        KafkaClient client, HashSet<TopicPartition> held, CancellationToken cancellationToken)
    {
        var owners = new Dictionary<string, List<string>>(StringComparer.Ordinal);
        try
        {
            var open = await new KafkaAdmin(client).ListTransactionsAsync(["Ongoing", "PrepareCommit", "PrepareAbort"], cancellationToken);
            foreach (var transaction in open)
            {
                foreach (var topic in transaction.Topics)
                {
                    if (Array.Exists(topic.Partitions, partition => held.Contains(new(topic.Topic, partition))))
                    {
                        owners.TryAdd(topic.Topic, []);
                        owners[topic.Topic].Add(transaction.TransactionalId);
                    }
                }
            }
        }
        catch (KafkaClientException)
        {
            // Kafka lists transactions only from version 3.0 on. The number of records is still worth a note.
        }

        return owners;
    }
}
