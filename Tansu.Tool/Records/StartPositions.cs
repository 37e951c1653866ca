using Tansu.Client;
using Tansu.CommandLine;

namespace Tansu.Tool.Records;

/// <summary>Finds the offsets at which a consumer starts and stops.</summary>
internal static class StartPositions
{
    /// <summary>Finds the start offset of each partition.</summary>
    /// <param name="client">The cluster.</param>
    /// <param name="partitions">The partitions.</param>
    /// <param name="start">The wanted position.</param>
    /// <param name="cancellationToken">Cancels the operation.</param>
    /// <exception cref="KafkaClientException">A broker does not answer the look-up.</exception>
    public static async Task<Dictionary<TopicPartition, long>> FindAsync(
        KafkaClient client, IReadOnlyList<TopicPartition> partitions, StartPosition start, CancellationToken cancellationToken)
    {
        if (partitions.Count == 0)
        {
            return [];
        }

        var earliest = await OffsetsAsync(KafkaAdmin.Earliest);
        if (start.IsFromBeginning)
        {
            return earliest;
        }

        var latest = await OffsetsAsync(KafkaAdmin.Latest);
        var found = start switch
        {
            StartPosition.FromTime time => await OffsetsAsync(time.timestampMs),
            StartPosition.FromAgo ago => await OffsetsAsync(
                Math.Max(0, client.Options.TimeProvider.GetUtcNow().ToUnixTimeMilliseconds() - ago.milliseconds)),
            _ => latest,
        };
        var positions = new Dictionary<TopicPartition, long>();
        foreach (var partition in partitions)
        {
            var wanted = start switch
            {
                StartPosition.FromOffset from => from.offset,
                StartPosition.FromLast last => latest[partition] - last.records,
                // All records are older than the time asked for, so start at the end.
                _ => found[partition] < 0 ? latest[partition] : found[partition],
            };
            positions[partition] = Math.Max(earliest[partition], Math.Min(latest[partition], wanted));
        }

        return positions;

        Task<Dictionary<TopicPartition, long>> OffsetsAsync(long time) =>
            LookUpAsync(new KafkaAdmin(client), partitions, time, cancellationToken);
    }

    /// <summary>Finds the offset of each partition before which a consumer stops.</summary>
    /// <exception cref="KafkaClientException">A broker does not answer the look-up.</exception>
    public static async Task<Dictionary<TopicPartition, long>> FindEndsAsync(
        KafkaClient client,
        IReadOnlyList<TopicPartition> partitions,
        StartPosition until,
        bool isReadCommitted,
        CancellationToken cancellationToken)
    {
        // An end behind an open transaction would make the consumer wait for it.
        var ends = await FindAsync(client, partitions, until, cancellationToken);
        var admin = new KafkaAdmin(client) { IsReadCommitted = isReadCommitted };
        foreach (var (partition, latest) in await LookUpAsync(admin, partitions, KafkaAdmin.Latest, cancellationToken))
        {
            ends[partition] = Math.Min(ends[partition], latest);
        }

        return ends;
    }

    /// <summary>Looks up the same kind of offset for all partitions.</summary>
    /// <exception cref="KafkaClientException">A broker does not answer the look-up.</exception>
    public static async Task<Dictionary<TopicPartition, long>> LookUpAsync(
        KafkaAdmin admin, IReadOnlyList<TopicPartition> partitions, long time, CancellationToken cancellationToken)
    {
        var offsets = new Dictionary<TopicPartition, long>();
        foreach (var (partition, (offset, error)) in await admin.ListOffsetsAsync(partitions, time, cancellationToken))
        {
            offsets[partition] = error is null
                ? offset
                : throw new KafkaClientException(
                    error with { Message = $"topic {partition.Topic}, partition {partition.Partition}: {error.Message}" });
        }

        return offsets;
    }

    /// <summary>Finds the offsets that a group has committed, and the wanted position where it has none.</summary>
    /// <exception cref="KafkaClientException">A broker does not answer the look-up.</exception>
    public static async Task<(Dictionary<TopicPartition, long> All, TopicPartition[] Uncommitted)> FindInGroupAsync(
        KafkaClient client, string group, IReadOnlyList<TopicPartition> partitions, StartPosition start, CancellationToken cancellationToken)
    {
        var committed = await new KafkaAdmin(client).CommittedOffsetsAsync(group, cancellationToken);
        var others = partitions.Where(partition => !committed.ContainsKey(partition)).ToArray();
        var positions = await FindAsync(client, others, start, cancellationToken);
        foreach (var partition in partitions.Where(committed.ContainsKey))
        {
            positions[partition] = committed[partition].Offset;
        }

        return (positions, others);
    }
}
