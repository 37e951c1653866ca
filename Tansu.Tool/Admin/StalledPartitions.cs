using Tansu.Client;
using Tansu.Codec.Records;
using Tansu.Tool.Terminal;
using static Tansu.Tool.Terminal.ValueText;

namespace Tansu.Tool.Admin;

/// <summary>Reports a group's stalled partitions on standard error, since scripts parse the tables.</summary>
internal sealed class StalledPartitions(KafkaClient client, CommandOutput output)
{
    /// <summary>A partition without a readable record takes the whole timeout, so only this many are tried.</summary>
    private const int MaxMisses = 3;

    private static readonly TimeSpan ReadTimeout = TimeSpan.FromSeconds(3);

    /// <summary>Confirms the suspected stalls in which a record from before the first sample is unread.</summary>
    public async Task ConfirmAsync(DescribedGroup group, CancellationToken cancellationToken)
    {
        var misses = 0;
        foreach (var suspect in group.Suspects.TakeWhile(_ => misses < MaxMisses))
        {
            if (await FindRecordAsync(suspect, cancellationToken) < suspect.End)
            {
                group.Confirm(suspect);
            }
            else
            {
                misses++;
            }
        }
    }

    /// <summary>Lists the partitions, and on request the commands that read and skip the first one's record.</summary>
    public async Task ReportAsync(DescribedGroup group, bool withCommands, CancellationToken cancellationToken)
    {
        if (group.Stalled is not [var oldest, ..] stalled)
        {
            return;
        }

        var places = Array.ConvertAll(stalled, static one => $"{one.Partition.Topic}:{one.Partition.Partition}");
        output.Notice($"group {group.Id} is stalled in {Listed(places)}");
        if (withCommands && oldest.IsOvertaken)
        {
            output.Notice($"its first uncommitted record in {places[0]} has been deleted, so it cannot be skipped "
                + "alone. A reset also drops the other deleted records that the consumer has fetched");
        }
        else if (withCommands && await FindRecordAsync(oldest, cancellationToken) is { } offset)
        {
            var (topic, partition) = oldest.Partition;
            output.Notice("a consumer that is only slow, or busy with a long batch, looks the same, and a skip would "
                + "make it repeat that batch. Skip only if its log shows that it fails on the record");
            output.Notice("to read the first uncommitted record: "
                + $"tansu cat consume -t {ShellWord(topic)} -p {partition} -o {offset} -n 1 --details");
            output.Notice("to skip it: tansu group reset-offsets "
                + $"{ShellWord(group.Id)} -t {ShellWord(topic)}:{partition} --to-offset {offset + 1} --rejoin");
        }
    }

    // Transaction markers, aborted records and compaction gaps may lie between the committed offset and the record.
    private async Task<long?> FindRecordAsync(GroupOffset stalled, CancellationToken cancellationToken)
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(ReadTimeout);
        var from = new Dictionary<TopicPartition, long> { [stalled.Partition] = stalled.Next ?? 0 };
        var fetcher = new RecordFetcher(client, new() { MaxPartitionBytes = 64 * 1024 }, from);
        try
        {
            await foreach (var fetched in fetcher.ReadAsync(deadline.Token))
            {
                using (fetched)
                {
                    if (fetched.Batches.Select(FirstOffsetOf).FirstOrDefault(static one => one >= 0) is { } offset)
                    {
                        return offset;
                    }
                }
            }
        }
        catch (Exception failure) when (
            failure is KafkaClientException or RecordFormatException or OperationCanceledException)
        {
            // The advice is optional, and a user who cannot read the topic cannot follow it.
        }

        return null;
    }

    private static long? FirstOffsetOf(FetchedBatch batch)
    {
        using var records = new RecordReader(batch.Bytes);
        foreach (var record in records)
        {
            if (record.Offset >= batch.FromOffset)
            {
                return record.Offset;
            }
        }

        return null;
    }
}
