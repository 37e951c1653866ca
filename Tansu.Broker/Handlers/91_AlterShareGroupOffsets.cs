using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Broker.Shares;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>AlterShareGroupOffsets (API key 91, KIP-932). Creates the group if it does not exist.</summary>
internal sealed class AlterShareGroupOffsetsHandler(GroupAccess groups, TopicAccess topics)
    : Handler<AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse>
{
    public override async ValueTask<AlterShareGroupOffsetsResponse?> HandleAsync(
        RequestContext context,
        AlterShareGroupOffsetsRequest request)
    {
        var (shard, denied) = groups.FindGroup(context, Operation.Read, request.GroupId);
        if (shard is null || request.GroupId.Length == 0)
        {
            return new AlterShareGroupOffsetsResponse { ErrorCode = shard is null ? denied : ErrorCode.InvalidGroupId };
        }

        await topics.CatchUpCatalogForAsync(request.Topics.SelectMany(
            static topic => topic.Partitions, static (topic, partition) => (topic.TopicName, partition.PartitionIndex)));
        var offsets = new List<(ShareOffset Offset, string Text)>();
        var responses = Array.ConvertAll(request.Topics, topic => Judge(context, topic, offsets));
        var command = GroupCommand.NewAskShare(ShareCommand.NewSetOffsets([.. offsets.Select(static one => one.Offset)]));
        var begunAtMs = groups.NowMs;
        var (reply, error) = await ShareRequests.AskAsync(
            request.GroupId, () => shard.Groups.AskAsync(request.GroupId, command, groups.Settings.CoordinatorTimeout));
        if (reply is null)
        {
            return new AlterShareGroupOffsetsResponse { ErrorCode = error.Code, ErrorMessage = error.Message };
        }

        await groups.AuditAsync(
            context,
            "reset offsets",
            offsets.Count > 0 ? [(request.GroupId, string.Join(", ", offsets.Select(static one => one.Text)))] : [],
            begunAtMs);
        return new AlterShareGroupOffsetsResponse { Responses = responses };
    }

    private AlterShareGroupOffsetsResponse.Response Judge(
        RequestContext context, AlterShareGroupOffsetsRequest.Topic wanted, List<(ShareOffset, string)> offsets)
    {
        var (topic, error) = topics.FindTopic(context, Operation.Read, wanted.TopicName);
        return new AlterShareGroupOffsetsResponse.Response
        {
            TopicName = wanted.TopicName,
            TopicId = topic?.Id.Value ?? Guid.Empty,
            Partitions = Array.ConvertAll(wanted.Partitions, partition =>
            {
                var (index, offset) = (partition.PartitionIndex, partition.StartOffset);
                var code = topic is null ? error
                    : !topic.Has(index) ? ErrorCode.UnknownTopicOrPartition
                    : offset < 0 ? ErrorCode.InvalidRequest
                    : ErrorCode.None;
                if (code == ErrorCode.None)
                {
                    offsets.Add((new ShareOffset(new TopicPartition(topic!.Id, index), offset), $"{topic.Name}-{index} to {offset}"));
                }

                return new AlterShareGroupOffsetsResponse.Partition
                {
                    PartitionIndex = index,
                    ErrorCode = code,
                    ErrorMessage = ShareRequests.Explain(code),
                };
            }),
        };
    }
}
