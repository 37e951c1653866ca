using Tansu.Adapters.Threads;
using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Codec.Records;
using Tansu.Domain;
using Tansu.Engine.Groups;
using Tansu.Log;

namespace Tansu.Broker.Producing;

/// <summary>A Produce request of `tansu mirror`, whose batches keep their offsets (docs/decisions/0014).</summary>
internal sealed class CopyPlan(RecordAccess broker, RequestContext context, bool byId, TimeSpan timeout)
{
    /// <summary>The most runs in a request, since each run becomes an event.</summary>
    private const int MaxRuns = 4 * CopiedBatches.MaxPartitions;

    private int _partitionCount;
    private int _runCount;

    /// <summary>Submits a command for each valid partition before it returns, and then waits for the replies.</summary>
    public async Task<ProduceResponse> AppendAsync(ProduceRequest request)
    {
        var denied = broker.Check(context, Operation.Alter, ResourceType.Cluster, name: null);
        var pending = new List<Task>();
        var response = new ProduceResponse();
        using (ThisThread.PostponeLoops())
        {
            response.Responses = Array.ConvertAll(request.TopicData, data => SubmitTopic(data, denied, pending));
        }

        await Task.WhenAll(pending);
        return response;
    }

    private ProduceResponse.TopicProduceResponse SubmitTopic(ProduceRequest.TopicProduceData data, ErrorCode denied, List<Task> pending)
    {
        var (topic, error) = broker.FindTopic(context, Operation.Write, byId, data.TopicId, data.Name);
        var answers = Array.ConvertAll(data.PartitionData, partition =>
        {
            var answer = new ProduceResponse.PartitionProduceResponse
            {
                Index = partition.Index,
                BaseOffset = -1,
                LogAppendTimeMs = -1,
                LogStartOffset = -1,
                ErrorCode = denied != ErrorCode.None ? denied
                    : topic is null ? error
                    : InternalTopics.IsInternal(topic.Name) ? ErrorCode.InvalidTopicException
                    : !topic.Has(partition.Index) ? ErrorCode.UnknownTopicOrPartition
                    : ++_partitionCount > CopiedBatches.MaxPartitions ? ErrorCode.RecordListTooLarge
                    : ErrorCode.None,
            };

            // Without any bytes the client only asks whether this broker takes copies.
            if (answer.ErrorCode == ErrorCode.None && partition.Records.Length > 0)
            {
                pending.Add(AppendAsync(topic!, partition.Records.Joined(), answer));
            }

            return answer;
        });
        return new ProduceResponse.TopicProduceResponse { Name = data.Name, TopicId = data.TopicId, PartitionResponses = answers };
    }

    private async Task AppendAsync(Topic topic, ReadOnlyMemory<byte> records, ProduceResponse.PartitionProduceResponse answer)
    {
        var runs = new List<CopiedRun>();
        answer.ErrorCode = records.Length < CopiedBatches.PrefixBytes ? ErrorCode.InvalidRecord : FindRuns(records[CopiedBatches.PrefixBytes..], runs);
        if (answer.ErrorCode != ErrorCode.None)
        {
            return;
        }

        var (expectedEndOffset, logStartOffset) = CopiedBatches.ReadPrefix(records.Span);
        var copy = new CopyToAppend(new TopicPartition(topic.Id, answer.Index), expectedEndOffset, logStartOffset, [.. runs]);
        try
        {
            var shard = broker.ShardOf(topic, answer.Index);
            if (broker.DataStore?.Judge(shard) is { } full)
            {
                (answer.ErrorCode, answer.ErrorMessage) = (ErrorCode.KafkaStorageError, full.Message);
                return;
            }

            var judged = await shard.Replica.SubmitAsync(ShardCommand.NewAppendCopy(copy), PayloadOf(copy, records), timeout);
            var reply = ((ShardReply.BatchesJudged)judged).replies[0];
            if (reply.IsAppended && await broker.WasDeletedBeforeAppendAsync(shard, topic.Id, timeout))
            {
                answer.ErrorCode = Errors.Of(Refusal.UnknownTopicId);
            }
            else if (reply.IsAppended)
            {
                (answer.BaseOffset, answer.LogStartOffset) = (reply.baseOffset, reply.logStartOffset);
            }
            else
            {
                (answer.ErrorCode, answer.ErrorMessage) = (Errors.Of(reply.refusal!), Errors.Describe(reply.refusal!));
            }
        }
        catch (Exception failure) when (Errors.Of(failure, ApiFamily.Records) is { } known)
        {
            // The outcome may be unknown, so the store may still read the batches in this request's frame.
            context.AbandonFrame();
            (answer.ErrorCode, answer.ErrorMessage) = known;
        }
    }

    /// <summary>Validates the batches, and joins neighbours to runs of at most a chunk's size.</summary>
    private ErrorCode FindRuns(ReadOnlyMemory<byte> bytes, List<CopiedRun> runs)
    {
        var maxRunBytes = CompactionLimits.Default.MaxChunkBytes;
        var batches = new RecordBatches(bytes).GetEnumerator();
        while (batches.MoveNext())
        {
            var (position, header) = batches.Current;
            if (CopiedBatches.Validate(bytes.Span.Slice(position, header.TotalLength), header) is var outcome and not RecordBatchOutcome.Valid)
            {
                return Errors.Of(outcome);
            }

            if (runs is [.., var run]
                && run.RunOffset + run.OffsetCount == header.BaseOffset
                && header.LastOffset - run.RunOffset < int.MaxValue
                && run.RunBytes + header.TotalLength <= maxRunBytes)
            {
                runs[^1] = new CopiedRun(
                    run.RunOffset, run.OffsetCount + header.LastOffsetDelta + 1, run.RunBytes + header.TotalLength, Math.Max(run.NewestMs, header.MaxTimestamp));
            }
            else if (++_runCount <= MaxRuns)
            {
                runs.Add(new CopiedRun(header.BaseOffset, header.LastOffsetDelta + 1, header.TotalLength, header.MaxTimestamp));
            }
            else
            {
                return ErrorCode.RecordListTooLarge;
            }
        }

        return batches.ConsumedBytes == bytes.Length ? ErrorCode.None : ErrorCode.InvalidRecord;
    }

    private static Payload PayloadOf(CopyToAppend copy, ReadOnlyMemory<byte> records)
    {
        var slices = new ReadOnlyMemory<byte>[copy.Runs.Length];
        var groups = new int[slices.Length];
        var position = CopiedBatches.PrefixBytes;
        for (var index = 0; index < slices.Length; index++)
        {
            slices[index] = records.Slice(position, copy.Runs[index].RunBytes);
            groups[index] = CompactionPlan.placeInPayload(copy.CopiedTo);
            position += slices[index].Length;
        }

        return new Payload(slices, groups);
    }
}
