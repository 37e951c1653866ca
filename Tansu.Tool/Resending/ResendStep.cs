using Tansu.Client;
using Tansu.Codec;

namespace Tansu.Tool.Resending;

/// <summary>
/// Sends records that fit one batch per target partition. A broker rejects a whole batch for one bad record, so further
/// rounds find that record and send the others.
/// </summary>
/// <param name="records">The records in the order of their source, with their target partitions.</param>
/// <param name="write">Writes the batches of a topic.</param>
/// <param name="spare">Written batches of earlier steps, whose memory is used again.</param>
/// <param name="clock">The source of the new timestamps.</param>
internal sealed class ResendStep(
    List<RecordCopy> records, BatchWriter write, Stack<ProducerBatch> spare, TimeProvider clock)
{
    /// <summary>The rounds after which a step with a known rejection stops looking for more.</summary>
    private const int MaxRounds = 32;

    /// <summary>A broker may report only a batch's first invalid record, so later batches are small.</summary>
    private const int RecordsWhileSkipping = 64;

    private const int MaxSpareBatches = 8;

    /// <summary>The most records in a partition's next batch, while halving it finds the rejected one.</summary>
    private readonly Dictionary<TopicPartition, int> _limits = [];

    /// <summary>Whether all other records are sent after a rejection, even those with the same key.</summary>
    public bool SkipsRejected { get; init; }

    /// <summary>The number of records whose outcome is unknown.</summary>
    public long InDoubt { get; private set; }

    /// <summary>Marks the records as sent or rejected. After a rejection, some may be neither.</summary>
    /// <exception cref="KafkaClientException">The step has failed for another reason, perhaps in part.</exception>
    public async Task RunAsync()
    {
        var maxRounds = SkipsRejected ? int.MaxValue : MaxRounds;
        for (var round = 0; round < maxRounds || !records.Exists(static one => one.IsRejected); round++)
        {
            var sendable = SkipsRejected ? records.Where(static one => !one.IsSent && !one.IsRejected) : Sendable();
            Lane[] lanes = [.. sendable.GroupBy(static one => one.Target).Select(LaneOf)];
            if (lanes.Length == 0)
            {
                return;
            }

            await SendAsync(lanes);
        }
    }

    private static bool IsRejected(ProducerBatch batch) => batch is
    {
        IsLost: true,
        Result.ErrorCode: ErrorCode.InvalidRecord or ErrorCode.MessageTooLarge or ErrorCode.RecordListTooLarge,
    };

    // After a rejection, only fill the gaps before the last sent record, so that few ranges remain. A record waits if
    // an earlier one with its key was rejected.
    private IEnumerable<RecordCopy> Sendable()
    {
        var end = Math.Max(
            records.Find(static one => one.IsRejected)?.Offset ?? long.MaxValue,
            records.FindLast(static one => one.IsSent)?.Offset ?? 0);
        var blocked = new HashSet<(string Topic, string Key)>();
        foreach (var record in records.Where(one => !one.IsSent && one.Offset < end))
        {
            var key = record.Key is { } bytes && (record.IsRejected || blocked.Count > 0)
                ? Convert.ToBase64String(bytes.Span)
                : null;
            if (record.IsRejected && key is not null)
            {
                blocked.Add((record.Topic, key));
            }
            else if (!record.IsRejected && (key is null || !blocked.Contains((record.Topic, key))))
            {
                yield return record;
            }
        }
    }

    private Lane LaneOf(IGrouping<TopicPartition, RecordCopy> sendable)
    {
        RecordCopy[] taken = [.. sendable.Take(_limits.GetValueOrDefault(sendable.Key, int.MaxValue))];
        var batch = spare.TryPop(out var used) && used.Writer.Codec == taken[0].Codec ? used : new(taken[0].Codec);
        batch.Reset();
        batch.Partition = sendable.Key.Partition;
        batch.IsLost = true;
        var nowMs = clock.GetUtcNow().ToUnixTimeMilliseconds();
        foreach (var record in taken)
        {
            batch.Writer.Append(nowMs, record.Key, record.Value, record.Headers);
        }

        return new(sendable.Key, taken, batch);
    }

    private async Task SendAsync(Lane[] lanes)
    {
        try
        {
            foreach (var ofTopic in lanes.GroupBy(static lane => lane.Target.Topic, static lane => lane.Batch))
            {
                await write(ofTopic.Key, [.. ofTopic]);
            }

            foreach (var lane in lanes.Take(MaxSpareBatches - spare.Count))
            {
                spare.Push(lane.Batch);
            }
        }
        catch (KafkaClientException)
        {
            InDoubt = lanes.Where(static lane => lane.Batch is { IsLost: true, IsInDoubt: true })
                .Sum(static lane => lane.Records.Length);
            var rejected = Array.FindAll(lanes, static lane => IsRejected(lane.Batch));
            if (InDoubt > 0 || rejected.Length == 0)
            {
                throw;
            }

            // Any other failure of this round returns in the next one.
            Array.ForEach(rejected, FindRejected);
        }
        finally
        {
            foreach (var lane in lanes.Where(static lane => !lane.Batch.IsLost))
            {
                Array.ForEach(lane.Records, static record => record.IsSent = true);
            }
        }
    }

    // Brokers name invalid records (KIP-467), but not those that are too large.
    private void FindRejected(Lane lane)
    {
        var result = lane.Batch.Result!;
        string Rejection(string? message) =>
            $"topic {lane.Target.Topic} rejected it: {KafkaError.Of(result.ErrorCode, message ?? result.ErrorMessage)}";

        _limits.Remove(lane.Target);
        var named = Array.FindAll(result.RecordErrors, error => (uint)error.BatchIndex < lane.Records.Length);
        if (named.Length > 0)
        {
            Array.ForEach(named, one => lane.Records[one.BatchIndex].Rejection = Rejection(one.BatchIndexErrorMessage));
            if (SkipsRejected)
            {
                _limits[lane.Target] = RecordsWhileSkipping;
            }
        }
        else if (lane.Records is [var only])
        {
            only.Rejection = Rejection(null);
        }
        else
        {
            _limits[lane.Target] = lane.Records.Length / 2;
        }
    }

    /// <summary>The batch of one round for one partition.</summary>
    private sealed record Lane(TopicPartition Target, RecordCopy[] Records, ProducerBatch Batch);
}
