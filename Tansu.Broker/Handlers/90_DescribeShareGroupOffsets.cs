using Tansu.Broker.Access;
using Tansu.Broker.Requests;
using Tansu.Codec;
using Tansu.Codec.Messages;
using Tansu.Domain;

namespace Tansu.Broker.Handlers;

/// <summary>DescribeShareGroupOffsets (API key 90, KIP-932). Version 1 brought the lag (KIP-1226).</summary>
internal sealed class DescribeShareGroupOffsetsHandler(GroupAccess groups, TopicAccess topics)
    : Handler<DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse>
{
    public override async ValueTask<DescribeShareGroupOffsetsResponse?> HandleAsync(
        RequestContext context,
        DescribeShareGroupOffsetsRequest request)
    {
        var error = await groups.CatchUpCoordinatorsAsync(request.Groups.Select(static group => group.GroupId));
        await topics.RenewCatalogAsync();
        await groups.Messages.HoldResponseAsync(
            context,
            request.Groups.Select(group => Wanted(context, group).Sum(static topic => (long)topic.Partitions.Length * MessageBudget.ItemBytes)));
        await topics.CatchUpAsync(request.Groups.SelectMany(group => Wanted(context, group))
            .SelectMany(static topic => topic.Partitions, static (topic, index) => (topic.TopicName, index)));
        return new DescribeShareGroupOffsetsResponse
        {
            Groups = Array.ConvertAll(request.Groups, group =>
            {
                var code = groups.FindGroup(context, Operation.Describe, group.GroupId) is (null, var denied) ? denied
                    : group.GroupId.Length == 0 ? ErrorCode.InvalidGroupId
                    : error;
                return new DescribeShareGroupOffsetsResponse.Group
                {
                    GroupId = group.GroupId,
                    ErrorCode = code,
                    Topics = code != ErrorCode.None
                        ? []
                        : [.. Wanted(context, group).Select(topic => Describe(context, ShareOf(context, group.GroupId), topic))],
                };
            }),
        };
    }

    private ShareGroup ShareOf(RequestContext context, string groupId) =>
        ShareState.ofGroup(groups.FindGroup(context, Operation.Describe, groupId).Shard?.Groups.Find(groupId) ?? GroupModule.initial);

    /// <summary>The partitions that the request names, or else all of the group that the client may see.</summary>
    private DescribeShareGroupOffsetsRequest.Topic[] Wanted(
        RequestContext context, DescribeShareGroupOffsetsRequest.Group asked) =>
        asked.Topics ?? (
            from share in new[] { ShareOf(context, asked.GroupId) }
            from known in share.Progress
            let topic = topics.FindTopic(context, Operation.Describe, byId: true, known.Key, name: null).Topic
            where topic is not null
            select new DescribeShareGroupOffsetsRequest.Topic
            {
                TopicName = topic.Name,
                Partitions =
                [
                    .. ShareState.progressIn(new(topic.Name, topic.Id.Value, topic.PartitionCount), share).Keys,
                ],
            }).ToArray();

    private DescribeShareGroupOffsetsResponse.Topic Describe(RequestContext context, ShareGroup share, DescribeShareGroupOffsetsRequest.Topic wanted)
    {
        var (topic, error) = topics.FindTopic(context, Operation.Describe, wanted.TopicName);
        var known = topic is null
            ? null
            : ShareState.progressIn(new(topic.Name, topic.Id.Value, topic.PartitionCount), share);
        return new DescribeShareGroupOffsetsResponse.Topic
        {
            TopicName = wanted.TopicName,
            TopicId = topic?.Id.Value ?? Guid.Empty,
            Partitions = Array.ConvertAll(wanted.Partitions, index =>
            {
                // As in Kafka, a topic that does not exist has no offsets and no error.
                var answer = new DescribeShareGroupOffsetsResponse.Partition
                {
                    PartitionIndex = index,
                    StartOffset = Absent.Offset,
                    ErrorCode = error == ErrorCode.TopicAuthorizationFailed ? error : ErrorCode.None,
                };
                if (topic is not null && topic.Has(index) && known!.TryGetValue(index, out var progress))
                {
                    var log = topics.ShardOf(topic, index).Partition(new TopicPartition(topic.Id, index));
                    answer.StartOffset = Math.Max(progress.ShareStartOffset, log.LogStartOffset);
                    answer.Lag = SharePartitionModule.lag(log.LogStartOffset, log.HighWatermark, progress);
                }

                return answer;
            }),
        };
    }
}
