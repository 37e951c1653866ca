using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;
using Tansu.Engine;
using Tansu.Engine.Groups;
using Tansu.Log;

namespace Tansu.Broker.Handlers;

/// <summary>
/// DeleteRecords (API key 21, KIP-107) moves log start offsets forward. An offset of -1 stands for the high watermark.
/// Version 2 is flexible.
/// </summary>
internal sealed class DeleteRecordsHandler(TopicAccess broker) : Handler<DeleteRecordsRequest, DeleteRecordsResponse>
{
    private const long NoLowWatermark = -1;

    public override async ValueTask<DeleteRecordsResponse?> HandleAsync(
        RequestContext context,
        DeleteRecordsRequest request)
    {
        await broker.CatchUpCatalogForAsync(
            from topic in request.Topics
            from partition in topic.Partitions
            select (topic.Name, partition.PartitionIndex));
        var perShard = new Dictionary<ClusterShard, List<(RecordsToDelete Wanted, DeleteRecordsResponse.DeleteRecordsPartitionResult Result)>>();
        var topics = Array.ConvertAll(request.Topics, topic => Plan(context, topic, perShard));
        var timeout = broker.AdminTimeout(request.TimeoutMs);
        var asked = perShard.SelectMany(static part => part.Value, static (part, item) =>
            (item.Result, item.Wanted.BeforeOffset, Start: part.Key.Partition(item.Wanted.Partition).LogStartOffset)).ToDictionary(static one => one.Result);
        var begunAtMs = broker.NowMs;
        await Task.WhenAll(perShard.Select(part => DeleteAsync(part.Key, part.Value, timeout)));
        await broker.AuditAsync(
            context,
            "delete records",
            from topic in topics
            let changes = string.Join(", ", topic.Partitions.Select(ChangeOf).OfType<string>())
            where changes.Length > 0
            select (topic.Name, changes),
            begunAtMs);
        return new DeleteRecordsResponse { Topics = topics };

        // A client chooses its timeout, and a deletion may be committed after it.
        string? ChangeOf(DeleteRecordsResponse.DeleteRecordsPartitionResult one) => one.ErrorCode switch
        {
            ErrorCode.None when one.LowWatermark > asked[one].Start => $"partition {one.PartitionIndex} before {one.LowWatermark}",
            ErrorCode.RequestTimedOut => $"partition {one.PartitionIndex} perhaps before {asked[one].BeforeOffset} (timed out)",
            _ => null,
        };
    }

    private DeleteRecordsResponse.DeleteRecordsTopicResult Plan(
        RequestContext context,
        DeleteRecordsRequest.DeleteRecordsTopic wanted,
        Dictionary<ClusterShard, List<(RecordsToDelete Wanted, DeleteRecordsResponse.DeleteRecordsPartitionResult Result)>> perShard)
    {
        var (topic, error) = broker.FindTopic(context, Operation.Delete, wanted.Name);
        var partitions = new DeleteRecordsResponse.DeleteRecordsPartitionResult[wanted.Partitions.Length];
        for (var index = 0; index < partitions.Length; index++)
        {
            var partition = wanted.Partitions[index];
            partitions[index] = new DeleteRecordsResponse.DeleteRecordsPartitionResult
            {
                PartitionIndex = partition.PartitionIndex,
                LowWatermark = NoLowWatermark,
                ErrorCode = topic is null ? error
                    : !topic.Has(partition.PartitionIndex) ? ErrorCode.UnknownTopicOrPartition
                    : InternalTopics.IsInternal(topic.Name) ? ErrorCode.InvalidTopicException

                    // A topic that is only compacted keeps the last record of each key, so Kafka also refuses this.
                    : !broker.ConfigsOf(topic).DeletesRecords ? ErrorCode.PolicyViolation
                    : ErrorCode.None,
            };
            if (topic is null || partitions[index].ErrorCode != ErrorCode.None)
            {
                continue;
            }

            var shard = broker.ShardOf(topic, partition.PartitionIndex);
            if (!perShard.TryGetValue(shard, out var part))
            {
                perShard.Add(shard, part = []);
            }

            part.Add((new RecordsToDelete(new TopicPartition(topic.Id, partition.PartitionIndex), partition.Offset), partitions[index]));
        }

        return new DeleteRecordsResponse.DeleteRecordsTopicResult { Name = wanted.Name, Partitions = partitions };
    }

    private static async Task DeleteAsync(
        ClusterShard shard,
        List<(RecordsToDelete Wanted, DeleteRecordsResponse.DeleteRecordsPartitionResult Result)> part,
        TimeSpan timeout)
    {
        try
        {
            var command = ShardCommand.NewDeleteRecords([.. part.Select(static item => item.Wanted)]);
            var deleted = (ShardReply.RecordsDeleted)await shard.Replica.SubmitAsync(command, Payload.None, timeout);
            for (var index = 0; index < part.Count; index++)
            {
                var reply = deleted.replies[index];
                if (reply.IsLogStartsAt)
                {
                    part[index].Result.LowWatermark = reply.logStartOffset;
                }
                else
                {
                    part[index].Result.ErrorCode = Errors.Of(reply.refusal!);
                }
            }
        }
        catch (Exception failure) when (Errors.Of(failure, ApiFamily.Records) is var (error, _))
        {
            part.ForEach(item => item.Result.ErrorCode = error);
        }
    }
}
